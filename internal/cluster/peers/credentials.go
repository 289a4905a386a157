package peers

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
	"github.com/opencmq/cmq/internal/store/datadir"
)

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

// HasCredentials reports whether the node has a cluster secret or a certificate for its peers.
func (n *Network) HasCredentials() bool { return n.cfg.Secret != nil || n.cfg.Certificate != nil }

// CheckCredentials returns an error if the node has no credentials, and does not run alone. Call it when the node's
// copy of the metadata has been loaded.
func (n *Network) CheckCredentials() error {
	if n.HasCredentials() {
		return nil
	}
	id := n.cfg.Identity.Load()
	others := StoredPeers(id, n.cfg.Metadata.Table())
	switch {
	case len(others) > 0:
		return fmt.Errorf("cluster.secret_file is not set, but the data names node %s. %s",
			api.JoinIDs(others), AdviceWithoutCredentials(id))
	case len(n.cfg.Seeds) > 1 || n.cfg.Listener != nil:
		return errors.New("a node without a cluster secret or a certificate cannot have or accept other nodes")
	}
	return nil
}

// StoredPeers returns the other nodes that a data directory names, in ascending order. table is the directory's copy of
// the metadata. If that is empty, the result comes from the first members of the node's replica sets.
func StoredPeers(id *datadir.Identity, table *meta.Table) (others []api.NodeID) {
	for _, o := range table.Nodes() {
		others = append(others, o.ID)
	}
	if len(others) == 0 {
		for _, held := range id.Sets {
			others = append(others, held.Replicas...)
		}
	}
	slices.Sort(others)
	return slices.DeleteFunc(slices.Compact(others), func(o api.NodeID) bool { return o == id.Node })
}

// AdviceBeforeUpgrade says how a cluster that has run without a secret gets one on all its nodes.
const AdviceBeforeUpgrade = "Do that with release 0.9.0, which you may have to reinstall: restart one node at a " +
	"time, and upgrade when cmq cluster status shows no unencrypted links. Or stop all nodes, and start them " +
	"together with the secret and this release"

// AdviceWithoutCredentials says what to do about a node that has peers, but neither a secret nor a certificate.
func AdviceWithoutCredentials(id *datadir.Identity) string {
	const (
		rule   = "Nodes must authenticate each other. "
		create = "run cmq cluster secret /etc/cmq/cluster.secret, give that file to the user cmq on every node, " +
			`and add the line "cluster.secret_file: /etc/cmq/cluster.secret". `
	)
	switch {
	case !id.Member():
		return rule + "For a new cluster, " + create + "To join a cluster, copy the file from one of its nodes"
	case id.Private || len(id.SpokeTLS) > 0:
		return rule + "This node has done so before: set cluster.secret_file or peer.cert_file again, as on the others"
	}
	return rule + "So " + create + AdviceBeforeUpgrade +
		". If the other nodes are gone for good, only this one needs it"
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
	s := &adminapi.Peers{TLS: "require"}
	for _, d := range t.AuthFailures() {
		s.AuthFailures = append(s.AuthFailures, adminapi.AuthFailure{Node: d.Node, Why: d.Why})
	}
	if n.cfg.Certificate != nil {
		s.Begins, s.Expires = new(n.cfg.Certificate.NotBefore()), new(n.cfg.Certificate.Expires())
	}
	return s
}
