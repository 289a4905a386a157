package config

import (
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/push/mail"
	"github.com/opencmq/cmq/internal/delivery/push/sms"
	"github.com/opencmq/cmq/internal/frontend/tlsconn"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node/restart"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

// NextStart loads the configuration as a new process would.
func (src Sources) NextStart() (restart.Inputs, error) {
	// DataProblems is left out, because the running node knows its peers without reading its files.
	c, err := load(src, func(c *Config) Problems { return append(c.Validate(), c.StartProblems()...) })
	next := c.StartInputs()
	next.Copies = src.credentials(&c)
	var problems Problems
	if !errors.As(err, &problems) {
		return next, err
	}
	// The copy of a new credential does not exist before the next start.
	problems = slices.DeleteFunc(problems, func(p Problem) bool { return slices.Contains(next.Copies, p.Key) })
	if len(problems) == 0 {
		return next, nil
	}
	return next, problems
}

// credentials returns the settings whose files are in the directory to which systemd copies a service's credentials.
func (src Sources) credentials(c *Config) (settings []string) {
	for _, variable := range src.Environ {
		dir, found := strings.CutPrefix(variable, "CREDENTIALS_DIRECTORY=")
		if !found || dir == "" {
			continue
		}
		for _, file := range append(c.Files(), File{"--config", src.File}) {
			if file.Path != "" && secret.Within(file.Path, dir) {
				settings = append(settings, file.Setting)
			}
		}
	}
	return settings
}

// File is a file that a setting names.
type File struct{ Setting, Path string }

// Files returns the files that a node reads at its start.
func (c *Config) Files() (files []File) {
	for _, k := range Keys() {
		value := reflect.ValueOf(c).Elem().FieldByIndex(k.field)
		if strings.HasSuffix(k.Name, fileSuffix) && !value.IsZero() {
			files = append(files, File{k.Name, value.String()})
		}
	}
	return files
}

// StartInputs returns the parts of a valid configuration that can still make a start fail.
func (c *Config) StartInputs() restart.Inputs {
	return restart.Inputs{
		Node: api.NodeID(c.Node.ID), Cluster: c.Cluster.Name, SiteNumber: c.Site.Number, DataDir: c.DataDir,
		StorageKeys: c.Storage.KeySource(),
		SecretFile:  c.Cluster.SecretFile,
		Certificate: peerauth.Files{Cert: c.Peer.CertFile, Key: c.Peer.KeyFile, CA: c.Peer.CAFile},
		ClientTLS:   tlsconn.Files{Cert: c.TLS.CertFile, Key: c.TLS.KeyFile, ClientCA: c.TLS.ClientCAFile},
		Mail:        c.MailServer(),
		SMS:         c.SMSGateway(),
	}
}

// MailServer returns the settings of the SMTP server.
func (c *Config) MailServer() mail.Server {
	p := &c.Push
	return mail.Server{Addr: p.SMTPAddr, From: p.SMTPFrom, User: p.SMTPUser, Password: p.SMTPPassword, TLS: p.SMTPTLS}
}

// SMSGateway returns the settings of the SMS gateway.
func (c *Config) SMSGateway() sms.Gateway {
	p := &c.Push
	return sms.Gateway{URL: p.SMSURL, Body: p.SMSBody, ContentType: p.SMSContentType, Authorization: p.SMSAuthorization}
}

// Settings returns the sorted names of the settings that have problems. It quotes nothing from the sources.
func (ps Problems) Settings() (names []string) {
	for _, p := range ps {
		if _, known := classes[p.Key]; known {
			names = append(names, p.Key)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
