package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// generateFirstKey is the cure for a missing or weak first key.
const generateFirstKey = "generate one with: cmq cluster secret /etc/cmq/access.key, copy that file to all nodes, " +
	"and set auth.secret_key_file: /etc/cmq/access.key"

// CheckFirstKey returns an error of type Problems if a new cluster must not begin with the configured access key. An
// existing cluster ignores that key, so the error must not stop a node that has data or joins a cluster.
func (c *Config) CheckFirstKey() error {
	setting, text := c.whyFirstKeyIsRefused()
	if text == "" {
		return nil
	}
	return Problems{{Source: c.secretAt, Key: setting, Text: text}}
}

// whyFirstKeyIsRefused returns the setting that gives the key, and its problem. Both are empty if it has none.
func (c *Config) whyFirstKeyIsRefused() (setting, text string) {
	weakness := secret.AccessKeyWeakness(c.Auth.SecretKey)
	if weakness == "" || c.Auth.SecretKey == "" || c.Cluster.Join {
		return "", ""
	}
	text = weakness + ", so a new cluster cannot begin with it; "
	if path := c.Auth.SecretKeyFile; path != "" {
		return "auth.secret_key_file", fmt.Sprintf("has a key that %sremove that file, generate it again with: "+
			"cmq cluster secret %s, and copy it to all nodes", text, path)
	}
	return "auth.secret_key", text + generateFirstKey + " in its place"
}

// firstKey refuses a weak key if the node is certain to create a cluster. An empty node with peers may have lost its
// disk, so only its bootstrap can decide.
func (v *validator) firstKey(id *datadir.Identity) {
	setting, text := v.c.whyFirstKeyIsRefused()
	if text != "" && !id.Member() && len(v.c.Cluster.Nodes) <= 1 {
		v.report(setting, "%s", text)
	}
}

// isSecret reports whether a value in the configuration file is a secret.
func (l *loader) isSecret(name, value string) bool {
	secretKey := slices.ContainsFunc(l.keys, func(k Key) bool { return k.Name == name && k.Secret })
	urlKey := name == "push.sms_url" || name == "trace.otlp_endpoint"
	return (secretKey && value != "") || (urlKey && api.HasCredentials(value))
}

// secretFiles returns the files with a secret that a node reads. Validate checks those of the cluster secret and the
// storage keys. Files with tokens are left out, because the platform that renews them chooses their mode.
func (c *Config) secretFiles() []File {
	files := []File{
		{"auth.secret_key_file", c.Auth.SecretKeyFile},
		{"tls.key_file", c.TLS.KeyFile},
		{"peer.key_file", c.Peer.KeyFile},
		{"trace.otlp_authorization_file", c.Trace.OTLPAuthorizationFile},
		{"push.smtp_password_file", c.Push.SMTPPasswordFile},
		{"push.sms_authorization_file", c.Push.SMSAuthorizationFile},
	}
	for _, issuer := range c.Auth.Issuers {
		files = append(files, File{"auth.issuers", issuer.ClientSecretFile})
	}
	return files
}

// inlineSecret is a secret that is written in the configuration file.
type inlineSecret struct {
	File
	at string // the file and the line; the setting's value may come from another source
}

// privateFiles refuses secrets that other users can read. inline has those in the configuration file.
func (v *validator) privateFiles(files []File, inline []inlineSecret, dataDirs ...string) {
	for _, file := range files {
		if err := secret.CheckPrivate(file.Path, dataDirs...); err != nil {
			v.report(file.Setting, "%v", err)
		}
	}
	if len(inline) == 0 {
		return
	}
	if err := secret.CheckPrivate(inline[0].Path, dataDirs...); err != nil {
		v.problems = append(v.problems, Problem{inline[0].at, inline[0].Setting, "is a secret, but " + err.Error()})
	}
}

// unusableKeyFile reports the error from reading the cluster secret or the storage keys. A node with data is told to
// put a missing file back. mayBeNew says that the node may never have had the file.
func (v *validator) unusableKeyFile(file File, err error, mayBeNew bool) {
	id, _ := v.c.identity() // the start reports an unreadable identity
	_, statErr := os.Stat(file.Path)
	if !id.Member() || !errors.Is(statErr, fs.ErrNotExist) {
		v.report(file.Setting, "%v", err)
		return
	}
	text := file.Path + " does not exist; put the file back, from your copy or from another node, " +
		"because a new one cannot decrypt what the old one has encrypted"
	if mayBeNew || !id.Private {
		text += ". Only if there has never been such a file, create it with: cmq cluster secret " + file.Path
	}
	v.report(file.Setting, "%s", text)
}

// StartProblems returns the reasons why an agent must not start with a valid configuration.
func (a *Agent) StartProblems() Problems {
	v := new(validator)
	v.privateFiles([]File{{"secret_key_file", a.SecretKeyFile}, {"client_key", a.ClientKey}}, a.inline)
	return v.problems
}
