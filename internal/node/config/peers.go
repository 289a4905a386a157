package config

import (
	"context"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cluster/contact"
	"github.com/opencmq/cmq/internal/cluster/peers"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/encryption"
)

// HasPeerCredentials reports whether the node has a secret or a certificate with which it can prove that it belongs to
// the cluster. A node without them runs alone.
func (c *Config) HasPeerCredentials() bool {
	return c.Cluster.SecretFile != "" || c.Peer.CertFile != ""
}

func (v *validator) peerTLS() {
	const rule = "is %q, but nodes always use TLS with each other; "
	switch mode := v.c.Peer.TLS; {
	case mode == "" || mode == "require":
	case !v.c.HasPeerCredentials():
		v.report("peer.tls", rule+"remove the setting", mode)
	case mode == "off":
		v.report("peer.tls", rule+`write "peer.tls: require". In a running cluster of release 0.9.0, first set it to `+
			"auto on all nodes and reload them", mode)
	default:
		v.report("peer.tls", rule+`write "peer.tls: require"`, mode)
	}
}

func (v *validator) peerCredentials(id *datadir.Identity) {
	if v.c.listsPeers() && !v.c.HasPeerCredentials() {
		v.report("cluster.secret_file", "is not set, but cluster.nodes lists other nodes. %s",
			peers.AdviceWithoutCredentials(id))
	}
}

func (c *Config) listsPeers() bool {
	return slices.ContainsFunc(c.Cluster.Nodes, func(p Peer) bool { return p.ID != c.Node.ID })
}

// DataProblems continues StartProblems with the rules that must read the metadata in the data directory.
func (c *Config) DataProblems() Problems {
	if c.HasPeerCredentials() || c.listsPeers() {
		return nil
	}
	v := validator{c: c}
	id, _ := c.identity() // the start reports an unreadable identity
	if others := c.storedPeers(&id); len(others) > 0 {
		v.report("cluster.secret_file", "is not set, but the data in %s names %s. %s",
			c.DataDir, nameNodes(others), peers.AdviceWithoutCredentials(&id))
	}
	return v.problems
}

// CheckPeersAreReady returns an error if this node has credentials, but its cluster was created without any, and some
// members have never used theirs. After a start, this node would refuse those members.
func (c *Config) CheckPeersAreReady() error {
	id, _ := c.identity() // the start reports an unreadable identity
	if !c.HasPeerCredentials() || id.Private {
		return nil
	}
	plain := slices.DeleteFunc(c.storedPeers(&id), func(o api.NodeID) bool { return !id.MayLackCredentials(o) })
	if len(plain) == 0 {
		return nil
	}
	cure := "Give the other nodes the same cluster.secret_file"
	if c.Peer.TLS == "off" {
		cure = `Replace "peer.tls: off" by "peer.tls: auto" on every node`
	}
	return Problems{{Text: fmt.Sprintf("this node refuses nodes without the cluster secret, and has never used it "+
		"with %s. %s. %s", nameNodes(plain), cure, peers.AdviceBeforeUpgrade)}}
}

// nameNodes returns "node 2" or "nodes 2, 3".
func nameNodes(ids []api.NodeID) string {
	if len(ids) == 1 {
		return "node " + api.JoinIDs(ids)
	}
	return "nodes " + api.JoinIDs(ids)
}

// storedPeers returns the other nodes that the data directory names. It runs no key command.
func (c *Config) storedPeers(id *datadir.Identity) []api.NodeID {
	if !id.Member() {
		return nil
	}
	keys, err := secret.Source{File: c.Storage.KeyFile}.Read(context.Background(), c.DataDir)
	if err != nil { // Validate reports it
		return nil
	}
	fsys, err := encryption.Unlock(vfs.OS(), keys, c.DataDir)
	if err != nil { // the node judges its data when it has the keys
		return nil
	}
	return peers.StoredPeers(id, contact.ReadDiskCopy(fsys, c.DataDir, id.ID))
}
