// Package certs loads a node's TLS certificates, and reloads them when their files change. Package node passes the certificates to the
// peer transport and the client listeners, which always use the newest contents.
package certs

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/frontend/tlsconn"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

// certificateCheckInterval is how often the certificate files are checked for changes.
const certificateCheckInterval = time.Minute

// The audiences of the certificates, as the log names them.
const (
	forPeers   = "other nodes"
	forClients = "clients"
)

// Config names the files of the certificates. Zero files mean that the node has no such certificate.
type Config struct {
	Self        api.NodeID
	Cluster     string
	Certificate peerauth.Files // for other nodes
	ClientTLS   tlsconn.Files  // for clients
	Clock       clock.Clock
	Logger      *slog.Logger
}

// Set holds the certificates of a node.
type Set struct {
	Peer   *peerauth.Certificate // presented to other nodes; may be nil
	Client *tlsconn.Certificate  // presented to clients; nil if client TLS is disabled

	cfg    Config
	reload chan struct{} // capacity 1; signals that the files may have changed

	mu     sync.Mutex        // held during a reload, so that an older content never replaces a newer one
	logged map[string]string // the last error for each audience
}

// Load reads the configured certificates.
func Load(cfg Config) (*Set, error) {
	s := &Set{cfg: cfg, reload: make(chan struct{}, 1), logged: map[string]string{}}
	if err := s.read(); err != nil {
		return nil, err
	}
	return s, nil
}

// Reload makes Watch check the files now.
func (s *Set) Reload() { wake.Signal(s.reload) }

// read loads the configured peer and client certificates.
func (s *Set) read() (err error) {
	if s.cfg.Certificate != (peerauth.Files{}) {
		s.Peer, err = peerauth.ReadCertificate(s.cfg.Certificate, peerauth.Name{Cluster: s.cfg.Cluster, Node: uint64(s.cfg.Self)})
		if err != nil {
			return err
		}
	}
	if s.cfg.ClientTLS != (tlsconn.Files{}) {
		s.Client, err = tlsconn.ReadCertificate(s.cfg.ClientTLS)
		if err != nil {
			return fmt.Errorf("the certificate for clients (tls.cert_file, tls.key_file, tls.client_ca_file): %w", err)
		}
	}
	return nil
}

// certificate is a certificate that can be reloaded from its files.
type certificate interface {
	Reload() (changed bool, err error)
	NotBefore() time.Time
	Expires() time.Time
}

// validityProblem returns a message if a certificate is expired or not yet valid, or else "".
func validityProblem(c certificate, now time.Time) string {
	switch {
	case c.Expires().Before(now):
		return "the certificate has expired; replace its files, which the node reloads within a minute"
	case c.NotBefore().After(now):
		return "the certificate is not valid yet; correct this machine's clock if it is behind, or replace the certificate's " +
			"files, which the node reloads within a minute"
	}
	return ""
}

// WhyInvalid describes a certificate that has expired or is not valid yet, or returns "". It ignores the certificate for
// clients if that of the running node is invalid too: a restart then loses nothing, and may be what brings a new one.
func (s *Set) WhyInvalid(running *Set) string {
	now := s.cfg.Clock.Now()
	if s.Peer != nil && validityProblem(s.Peer, now) != "" {
		return "peer.cert_file: " + validityProblem(s.Peer, now)
	}
	alreadyInvalid := running.Client != nil && validityProblem(running.Client, now) != ""
	if s.Client != nil && validityProblem(s.Client, now) != "" && !alreadyInvalid {
		return "tls.cert_file: " + validityProblem(s.Client, now)
	}
	return ""
}

// Watch reloads the certificates when their files change. If a new certificate is invalid, it logs the error and keeps
// the old certificate.
func (s *Set) Watch(ctx context.Context) {
	all := map[string]certificate{}
	if s.Peer != nil {
		all[forPeers] = s.Peer
	}
	if s.Client != nil {
		all[forClients] = s.Client
	}
	if len(all) == 0 {
		return
	}
	for audience, c := range all {
		if wrong := validityProblem(c, s.cfg.Clock.Now()); wrong != "" {
			s.cfg.Logger.Error(wrong, "for", audience, "valid_from", c.NotBefore(), "expires", c.Expires(), "clock", s.cfg.Clock.Now())
		}
	}
	tick := clock.NewTicker(s.cfg.Clock, certificateCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-s.reload:
		case <-ctx.Done():
			return
		}
		for audience, c := range all {
			s.reloadNow(audience, c)
		}
	}
}

// AdminConfig returns the TLS configuration for a new connection to the admin address. It reads the files first, because
// a backup job on this machine trusts only the certificate that they have now. Client must not be nil.
func (s *Set) AdminConfig() *tls.Config {
	s.reloadNow(forClients, s.Client)
	return s.Client.ConfigForAnyClient()
}

// reloadNow reads the files of a certificate, and logs a change or a new error.
func (s *Set) reloadNow(audience string, c certificate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed, err := c.Reload()
	switch {
	case err == nil:
		delete(s.logged, audience)
	case err.Error() != s.logged[audience]:
		s.logged[audience] = err.Error()
		s.cfg.Logger.Error("the new certificate cannot be used; the old certificate stays in use",
			"for", audience, "err", err, "old_expires", c.Expires())
	}
	if changed {
		s.cfg.Logger.Info("a new certificate was loaded", "for", audience, "expires", c.Expires())
	}
}
