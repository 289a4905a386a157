package restart

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/delivery/push/mail"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node/certs"
)

const seeLog = "; the node's log has the cause"

// ErrInstalledRefuses is an error of Config.Load: a program has replaced the running one, and would not start.
var ErrInstalledRefuses = errors.New("the installed program refuses the configuration")

func (c *Checker) check(ctx context.Context, requested bool) (problems []problem, unchecked []string) {
	next, err := c.cfg.Load()
	if err != nil {
		return append(invalidConfiguration(err), c.refreshKeys(ctx, requested)...), nil
	}
	return slices.Concat(c.checkKeys(ctx, &next, requested), c.checkIdentity(next.Identity), c.checkSecret(&next),
		c.checkCertificates(&next), c.checkGateways(&next)), next.Copies
}

func invalidConfiguration(err error) []problem {
	if errors.Is(err, ErrInstalledRefuses) {
		return []problem{{summary: ErrInstalledRefuses.Error() + "; run cmq server with --check-config", cause: err}}
	}
	summary := "the configuration is invalid"
	var named interface{ Settings() []string }
	if errors.As(err, &named) && len(named.Settings()) > 0 {
		summary += " (" + strings.Join(named.Settings(), ", ") + ")"
	} else {
		summary += ", or needs a newer program than the installed one"
	}
	return []problem{{summary: summary + seeLog, cause: err}}
}

func (c *Checker) checkIdentity(next Identity) []problem {
	if next.DataDir != c.cfg.Running.DataDir && !sameDirectory(next.DataDir, c.cfg.Running.DataDir) {
		return []problem{{summary: "data_dir no longer names the directory with the node's data"}}
	}
	next.DataDir = c.cfg.Running.DataDir
	if next != c.cfg.Running {
		return []problem{{summary: "node.id, cluster.name or site.number no longer matches the data directory"}}
	}
	if err := c.cfg.RepairIdentity(); err != nil {
		const summary = "the data directory was emptied or replaced, or identity.json could not be written again"
		return []problem{{summary: summary + seeLog, cause: err}}
	}
	return nil
}

func sameDirectory(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

func (c *Checker) checkSecret(next *Inputs) []problem {
	var ring *secret.Ring
	var err error
	switch {
	case next.hasCopy("cluster.secret_file"):
		return nil
	case next.SecretFile != "":
		ring, err = secret.Read(next.SecretFile, next.DataDir)
	case next.Certificate.Cert == "" && c.cfg.NeedsCredentials():
		return []problem{{summary: "neither cluster.secret_file nor peer.cert_file is set, but the cluster requires one"}}
	}
	if err != nil {
		return []problem{{summary: "cluster.secret_file is unreadable or malformed" + seeLog, cause: err}}
	}
	if err := c.cfg.CheckSecret(ring); err != nil {
		return []problem{{summary: "cluster.secret_file " + err.Error()}}
	}
	return nil
}

func (c *Checker) checkCertificates(next *Inputs) []problem {
	files := certs.Config{Self: next.Node, Cluster: next.Cluster, Clock: c.cfg.Clock}
	if !next.hasCopy("peer.") {
		files.Certificate = next.Certificate
	}
	if !next.hasCopy("tls.") {
		files.ClientTLS = next.ClientTLS
	}
	set, err := certs.Load(files)
	if err != nil {
		return []problem{{summary: "a certificate or its key is unreadable or invalid" + seeLog, cause: err}}
	}
	if why := set.WhyInvalid(c.cfg.Certs); why != "" { // the process would start, but nobody could connect to it
		return []problem{{summary: why}}
	}
	return nil
}

func (c *Checker) checkGateways(next *Inputs) []problem {
	var err error
	if next.Mail.Addr != "" {
		_, err = mail.New(next.Mail)
	}
	if next.SMS.URL != "" {
		err = errors.Join(err, c.cfg.CheckSMS(next.SMS))
	}
	if err != nil {
		return []problem{{summary: "the configuration of the mail server or the SMS gateway is invalid" + seeLog, cause: err}}
	}
	return nil
}
