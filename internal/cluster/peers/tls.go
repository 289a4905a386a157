package peers

import (
	"context"
	"net"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// peerModes maps the values of Config.TLS to transport modes.
var peerModes = map[string]transport.Mode{"auto": transport.Auto, "require": transport.Require, "off": transport.Off}

// newProver returns what authenticates this node to its peers, or nil if it has neither a secret nor a certificate.
func newProver(cfg Config) *peerauth.Authenticator {
	var ring peerauth.KeyRing
	if cfg.Secret != nil {
		ring = cfg.Secret
	}
	if ring == nil && cfg.Certificate == nil {
		return nil
	}
	return peerauth.New(ring, cfg.Certificate)
}

// warnIfOpen warns if other machines can reach the peer address, and need no credentials.
func (n *Network) warnIfOpen() {
	if n.prover == nil && n.peerAddrIsExposed() {
		n.cfg.Logger.Warn("the cluster has no secret: anyone who can reach the peer address of this node can read its access keys and messages, and change them. "+
			"Create a secret with cmq cluster secret, and give it to every node as cluster.secret_file; until then let only nodes reach that address",
			"peer", n.cfg.Listener.Addr().String())
	}
}

// HasCredentials reports whether the node has a cluster secret or a certificate with which it authenticates to its peers.
func (n *Network) HasCredentials() bool { return n.cfg.Secret != nil || n.cfg.Certificate != nil }

// peerAddrIsExposed reports whether other machines may be able to reach the peer address.
func (n *Network) peerAddrIsExposed() bool {
	host, _, err := net.SplitHostPort(n.cfg.Listener.Addr().String())
	return err != nil || !net.ParseIP(host).IsLoopback()
}

// Mode returns the TLS mode for connections with peers. Without a setting, TLS is required. The exception is a cluster that
// existed before it got a secret: it uses auto, so that its nodes can migrate one by one.
func (n *Network) Mode() transport.Mode {
	if m, given := peerModes[*n.peerTLS.Load()]; given {
		return m
	}
	if id := n.cfg.Identity.Load(); id.Member() && !id.Private {
		return transport.Auto
	}
	return transport.Require
}

// SetTLS applies a new value of Config.TLS.
func (n *Network) SetTLS(mode string) {
	n.peerTLS.Store(&mode)
	if t := n.transport.Load(); t != nil {
		t.SetTLSMode(n.Mode())
		n.notifyTLSPeersChanged()
	}
}

// notifyTLSPeersChanged is called when the list of peers known to use TLS has changed.
func (n *Network) notifyTLSPeersChanged() {
	wake.Signal(n.tlsPeersChanged)
}

// PersistTLSPeers stores which peers use TLS. This prevents a downgrade of those connections to plaintext after a restart.
func (n *Network) PersistTLSPeers(ctx context.Context) {
	for {
		select {
		case <-n.tlsPeersChanged:
		case <-ctx.Done():
			return
		}
		t := n.transport.Load()
		if err := n.saveTLSPeers(t.TLSPeers(), t.ConnectedWithoutAuth()); err != nil {
			n.cfg.Logger.Warn("could not record in the data directory which nodes use TLS", "err", err)
		}
	}
}

// saveTLSPeers stores the peers that use TLS. It also clears Identity.Private if the cluster now runs without authentication, so
// that a later secret is introduced in mode auto again. A single accidental start without the secret does not clear it.
func (n *Network) saveTLSPeers(nodes []api.NodeID, unproven bool) error {
	return n.cfg.Identity.Update(func(id *datadir.Identity) bool {
		private := id.Private && !unproven && (n.prover == nil || n.Mode() != transport.Off)
		changed := !slices.Equal(id.SpokeTLS, nodes) || private != id.Private
		id.SpokeTLS, id.Private = nodes, private
		return changed
	})
}

// AuthProblems describes the failed authentications between this node and its peers, or returns "" if there are none.
func (n *Network) AuthProblems() string {
	t := n.transport.Load()
	if t == nil {
		return ""
	}
	var why []string
	for _, d := range t.AuthFailures() {
		why = append(why, d.Why)
	}
	return strings.Join(why, "; ")
}

// State describes the security of the peer connections for operators. It returns nil if the node has no peer listener.
func (n *Network) State() *adminapi.Peers {
	t := n.transport.Load()
	if t == nil {
		return nil
	}
	s := &adminapi.Peers{Plain: []adminapi.PlainLinks{}, Open: n.peerAddrIsExposed() && (n.prover == nil || n.Mode() != transport.Require)}
	for id, links := range t.PlainLinks() {
		s.Plain = append(s.Plain, adminapi.PlainLinks{Node: id, Links: links})
	}
	for _, d := range t.AuthFailures() {
		s.AuthFailures = append(s.AuthFailures, adminapi.AuthFailure{Node: d.Node, Why: d.Why})
	}
	slices.SortFunc(s.Plain, func(a, b adminapi.PlainLinks) int { return int(a.Node) - int(b.Node) })
	if n.prover == nil {
		return s
	}
	if n.cfg.Certificate != nil {
		s.Begins, s.Expires = new(n.cfg.Certificate.NotBefore()), new(n.cfg.Certificate.Expires())
	}
	for name, mode := range peerModes {
		if mode == n.Mode() {
			s.TLS = name
		}
	}
	return s
}
