package peers

import (
	"fmt"
	"maps"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// A copy of a data directory has the identity of its node, and the addresses of the real cluster. Only the configuration
// tells a trial from a node that has moved. So a node that starts at another address than the stored one dials only
// cluster.nodes, the nodes that have connected to it, and addresses that were registered after its own.
//
//   - A node that has moved registers through a configured node. The others then connect to it.
//   - Of two nodes that have moved, the first to register dials the second.
//   - A majority of copies can register their addresses too, which ends the contradiction. The identity therefore keeps
//     the earlier addresses, which still lead to the real nodes.
//
// A node at its stored address uses stored addresses, because cluster.nodes becomes outdated when other nodes move. But
// if cluster.nodes contradicts all of them, it first waits for contact with any node.

// updateWithheld decides which of the stored nodes are not dialed at their stored addresses.
func (n *Network) updateWithheld(stored []*api.Node) {
	var unconfirmed []*api.Node
	var own *api.Node
	contradictsAll := true
	for _, o := range stored {
		if o.ID == n.cfg.Self {
			own = o
			continue
		}
		reported, heard := n.Transport().PeerInfo(o.ID)
		configured := n.configuredAddr(o.ID)
		if heard || configured == "" || configured == o.Peer {
			contradictsAll = false
		}
		if heard && reported.Addr == n.beforeMove[o.ID] {
			delete(n.beforeMove, o.ID)
		}
		if o.Peer != "" && o.Peer != configured && o.Peer != reported.Addr {
			unconfirmed = append(unconfirmed, o)
		}
	}
	n.recordMove(own, unconfirmed)

	var withheld []api.NodeID
	for _, o := range unconfirmed {
		if contradictsAll || o.Peer == n.beforeMove[o.ID] {
			withheld = append(withheld, o.ID)
		}
	}
	before := n.withheld.Swap(&withheld)
	if len(withheld) > len(*before) {
		n.cfg.Logger.Warn(n.AddressProblem())
	}
}

// recordMove updates beforeMove and stores it. own is this node in the metadata, or nil.
func (n *Network) recordMove(own *api.Node, unconfirmed []*api.Node) {
	origin, recorded := n.beforeMove[n.cfg.Self]
	if n.hasMoved(own) {
		if !recorded {
			n.beforeMove[n.cfg.Self] = own.Peer
		}
		for _, o := range unconfirmed {
			n.beforeMove[o.ID] = o.Peer
		}
	} else if origin == n.Advertised().Peer { // the move was undone
		clear(n.beforeMove)
	}
	if len(n.beforeMove) == 1 { // only this node is left
		clear(n.beforeMove)
	}
	err := n.cfg.Identity.Update(func(id *datadir.Identity) bool {
		changed := !maps.Equal(id.BeforeMove, n.beforeMove)
		id.BeforeMove = maps.Clone(n.beforeMove)
		return changed
	})
	if err != nil {
		n.cfg.Logger.Warn("could not record in the data directory that this node's address has changed", "error", err)
	}
}

func (n *Network) hasMoved(own *api.Node) bool { return own != nil && own.Peer != n.Advertised().Peer }

// KnownNodes returns the configured nodes, and the stored ones unless this node may be a copy. It needs no transport.
func (n *Network) KnownNodes() []api.Node {
	nodes, table := slices.Clone(n.cfg.Seeds), n.cfg.Metadata.Table()
	if n.hasMoved(table.Node(n.cfg.Self)) || len(n.cfg.Identity.Load().BeforeMove) > 0 {
		return nodes
	}
	for _, o := range table.Nodes() {
		if o.Peer != "" && n.configuredAddr(o.ID) == "" {
			nodes = append(nodes, *o)
		}
	}
	return nodes
}

// configuredAddr returns a node's address in cluster.nodes, or "".
func (n *Network) configuredAddr(id api.NodeID) string {
	for _, seed := range n.cfg.Seeds {
		if seed.ID == id {
			return seed.Peer
		}
	}
	return ""
}

// Withholds reports whether the stored addresses of a node may lead to the cluster from which this node was copied.
// Clients and commands must not be sent there either.
func (n *Network) Withholds(id api.NodeID) bool {
	if id == n.cfg.Self {
		return n.AwaitsRegistration()
	}
	return slices.Contains(*n.withheld.Load(), id)
}

// AwaitsRegistration reports whether the other nodes have yet to accept this node's new address.
func (n *Network) AwaitsRegistration() bool {
	table := n.cfg.Metadata.Table()
	return n.hasMoved(table.Node(n.cfg.Self)) && len(table.Nodes()) > 1
}

// AddressProblem tells the operator which stored addresses are not dialed, or returns "".
func (n *Network) AddressProblem() string {
	withheld := *n.withheld.Load()
	if len(withheld) == 0 {
		return ""
	}
	return fmt.Sprintf("the data directory may be a copy, because it was last used with other addresses. So this node "+
		"does not dial the stored address of node %s. If this is the real node, and the others do not "+
		"connect by themselves, put their current addresses into cluster.nodes", api.JoinIDs(withheld))
}
