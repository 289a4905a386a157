package config

import (
	"fmt"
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
	text := c.whyFirstKeyIsRefused()
	if text == "" {
		return nil
	}
	return Problems{{Source: c.secretAt, Key: "auth.secret_key", Text: text}}
}

func (c *Config) whyFirstKeyIsRefused() string {
	weakness := secret.AccessKeyWeakness(c.Auth.SecretKey)
	if weakness == "" || c.Auth.SecretKey == "" || c.Cluster.Join {
		return ""
	}
	return fmt.Sprintf("%s, so a new cluster cannot begin with it; %s in its place", weakness, generateFirstKey)
}

// firstKey refuses a weak key if the node is certain to create a cluster. An empty node with peers may have lost its
// disk, so only its bootstrap can decide.
func (v *validator) firstKey(id *datadir.Identity) {
	text := v.c.whyFirstKeyIsRefused()
	if text != "" && !id.Member() && len(v.c.Cluster.Nodes) <= 1 {
		v.report("auth.secret_key", "%s", text)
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

// privateFiles refuses secrets that other users can read. inline has those in the configuration file.
func (v *validator) privateFiles(files, inline []File) {
	for _, file := range files {
		if err := secret.CheckPrivate(file.Path); err != nil {
			v.report(file.Setting, "%v", err)
		}
	}
	if len(inline) == 0 {
		return
	}
	if err := secret.CheckPrivate(inline[0].Path); err != nil {
		v.report(inline[0].Setting, "is a secret, but %v", err)
	}
}

// StartProblems returns the reasons why an agent must not start with a valid configuration.
func (a *Agent) StartProblems() Problems {
	v := new(validator)
	v.privateFiles([]File{{"secret_key_file", a.SecretKeyFile}, {"client_key", a.ClientKey}}, a.inline)
	return v.problems
}
