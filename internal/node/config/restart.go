package config

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/push/mail"
	"github.com/opencmq/cmq/internal/delivery/push/sms"
	"github.com/opencmq/cmq/internal/frontend/tlsconn"
	"github.com/opencmq/cmq/internal/node/restart"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

// NextStart loads the configuration as a new process would.
func (src Sources) NextStart() (restart.Inputs, error) {
	c, err := Load(src)
	return restart.Inputs{
		Identity: restart.Identity{
			Node: api.NodeID(c.Node.ID), Cluster: c.Cluster.Name, SiteNumber: c.Site.Number, DataDir: c.DataDir,
		},
		StorageKeys: c.Storage.KeySource(),
		SecretFile:  c.Cluster.SecretFile,
		Certificate: peerauth.Files{Cert: c.Peer.CertFile, Key: c.Peer.KeyFile, CA: c.Peer.CAFile},
		ClientTLS:   tlsconn.Files{Cert: c.TLS.CertFile, Key: c.TLS.KeyFile, ClientCA: c.TLS.ClientCAFile},
		Mail:        c.MailServer(),
		SMS:         c.SMSGateway(),
	}, err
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
