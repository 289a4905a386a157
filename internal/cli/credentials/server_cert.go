package credentials

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/base/bom"
	"github.com/opencmq/cmq/internal/base/certchain"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/localfile"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

// appleMaxDays is the longest lifetime of a server certificate that macOS and iOS accept, also from a private CA.
const appleMaxDays = 825

// ServerRequest describes the certificate that clients see. It renews the one in the directory, if there is one.
type ServerRequest struct {
	Names []string  // host names and addresses
	Only  bool      // drop the other names of the old certificate
	Notes io.Writer // gets the names and the expiry of the new certificate
}

// Server issues the certificate that clients see. server.pem also gets the CA's certificate, so that the nodes know
// when the CA expires.
func (c *Generator) Server(r ServerRequest) (err error) {
	if _, err := c.validity(); err != nil {
		return err
	}
	if len(r.Names) > 0 {
		r.Names, err = ParseHosts(r.Names)
		if err != nil {
			return err
		}
	} else if r.Only || !localfile.Exists(c.Path("server.pem")) {
		return exit.Usagef("HOST is missing; give the host names and addresses at which clients reach the nodes")
	}
	a, err := c.loadAuthority()
	if err != nil {
		return err
	}
	return localfile.WithLock(c.Path("server.pem"), func() error { return c.renewServer(a, r) })
}

// renewServer needs the lock of server.pem, so that concurrent runs lose no name.
func (c *Generator) renewServer(a *peerauth.Authority, r ServerRequest) error {
	old, err := c.oldServer()
	if err != nil && !r.Only {
		return fmt.Errorf("cannot read the old certificate: %w; to replace it, give all names with --only", err)
	}
	var hosts []string
	if old != nil && !r.Only {
		hosts = certchain.Names(old)
	}
	for _, host := range r.Names {
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	if len(hosts) == 0 {
		return exit.Usagef("HOST is missing, and %s has no names", c.Path("server.pem"))
	}
	// The lifetime that clients check begins before now, and includes its last second.
	cert, key, err := a.IssueServer(hosts, time.Duration(c.Days)*day-peerauth.Backdated-time.Second)
	if err != nil {
		return err
	}
	cert = append(cert, a.Chain()...)
	if err := c.install("server", cert, key); err != nil {
		return err
	}
	_, err = io.WriteString(r.Notes, describeServer(certchain.Parse(cert), r))
	return err
}

// oldServer returns the certificate in server.pem, or nil if that file does not exist.
func (c *Generator) oldServer() (*x509.Certificate, error) {
	text, err := bom.ReadFile(c.Path("server.pem"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	chain := certchain.Parse(text)
	if len(chain) == 0 {
		return nil, fmt.Errorf("%s contains no certificate", c.Path("server.pem"))
	}
	return chain[0], nil
}

// describeServer returns the notes about a new certificate.
func describeServer(chain []*x509.Certificate, r ServerRequest) string {
	leaf := chain[0]
	names := certchain.Names(leaf)
	for i, name := range names {
		if !slices.Contains(r.Names, name) {
			names[i] += " (kept)"
		}
	}
	first := certchain.FirstToExpire(leaf, chain)
	text := fmt.Sprintf("names: %s\nvalid until %s", strings.Join(names, ", "), first.NotAfter.Format(time.RFC3339))
	if first != leaf {
		text += ", when its CA expires"
	}
	if leaf.NotAfter.Sub(leaf.NotBefore) >= appleMaxDays*day {
		text += fmt.Sprintf("\nIf Safari or other programs that use Apple's TLS will connect, add --days %d.",
			appleMaxDays)
	}
	return text + "\n"
}
