package membership

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/cluster/bootstrap"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/health"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// This file keeps a node with a new disk from creating a second cluster by accident.
//
// A cluster may have nodes that cluster.nodes does not list: the first node of a cluster that has grown lists only itself. With a
// new disk, that node looks like a new installation. The only sign of its cluster is that the other members keep trying to connect
// to it. So:
//
//   - While the disk is still there, status and doctor tell the operator to complete the list.
//   - A node listens for such connections before it creates a cluster, and creates none if there are any.
//   - If the connections come later, a node that is still a single-node cluster rejects its clients. After a restart it listens
//     again before it serves them.

const (
	// listenBeforeBootstrap is twice the longest pause between two connection attempts of a member.
	listenBeforeBootstrap = 2 * time.Second
	// maxCallers bounds the memory for callers.
	maxCallers = 64
)

// callers are the members of another cluster that have tried to connect to this node as their peer.
type callers struct {
	mu   sync.Mutex
	byID map[api.NodeID]caller

	added         chan struct{}            // capacity 1; signals a new caller
	secondCluster health.Condition[string] // see Member.SecondCluster
}

type caller struct {
	addr    string // its peer address
	stamp   uint64 // of the caller's cluster
	cluster string // the name of the caller's cluster; empty until the caller has answered a bootstrap request
}

// RecordCaller notes that a member of another cluster has tried to connect. It implements transport.Config.OtherCluster.
func (m *Member) RecordCaller(id api.NodeID, addr string, stamp uint64) {
	c := &m.callers
	c.mu.Lock()
	defer c.mu.Unlock()
	old, known := c.byID[id]
	if known && old.addr == addr && old.stamp == stamp && old.cluster != "" || !known && len(c.byID) >= maxCallers {
		return
	}
	c.byID[id] = caller{addr: addr, stamp: stamp}
	wake.Signal(c.added)
}

// formerPeers lists the callers, except those whose cluster has another name: this node may just have been given an address that one
// of their nodes had. A caller stays in the list until this node restarts, because its cluster still exists when the caller stops.
func (m *Member) formerPeers(ctx context.Context) (nodes []*api.Node) {
	c := &m.callers
	c.mu.Lock()
	all := maps.Clone(c.byID)
	c.mu.Unlock()
	for id, entry := range all {
		if entry.stamp == m.cfg.Identity.Stamp() { // the caller has joined this node's cluster
			continue
		}
		peer := &api.Node{ID: id, Peer: entry.addr}
		if entry.cluster == "" {
			if answer, err := m.askSeed(ctx, peer, bootstrap.Encode(&bootstrap.Request{From: m.bootstrapInfo()})); err == nil {
				entry.cluster = answer.Name
				c.mu.Lock()
				c.byID[id] = entry
				c.mu.Unlock()
			}
		}
		if entry.cluster == "" || entry.cluster == m.cfg.Cluster {
			nodes = append(nodes, peer)
		}
	}
	return nodes
}

// listenForCallers waits until every member of an existing cluster has had time to connect.
func (m *Member) listenForCallers(ctx context.Context) {
	if left := listenBeforeBootstrap - m.cfg.Network.ListeningFor(); left > 0 {
		clock.Wait(ctx, m.cfg.Clock, left, nil)
	}
}

// existingCluster returns the reason why this node must not create a cluster, or "" if it may.
func (m *Member) existingCluster(ctx context.Context) (why string) {
	if !m.cfg.AvoidSecondCluster {
		return ""
	}
	m.listenForCallers(ctx)
	nodes := m.formerPeers(ctx)
	if len(nodes) == 0 {
		return m.cfg.Network.AuthProblems() // there may be callers that this node cannot authenticate, because it does not have their secret
	}
	return fmt.Sprintf("the data directory is empty, but an existing cluster has this node as node %d. To rejoin that cluster, set %s and restart this node. "+
		"To create a new cluster instead, first stop the nodes of the existing cluster, then restart this node", m.cfg.Self, m.nodesSetting(nodes))
}

// rememberSecondCluster makes a node that was a second cluster before its restart reject its clients, until WatchForFirstCluster has
// checked again.
func (m *Member) rememberSecondCluster() {
	if m.cfg.Identity.Load().SecondCluster && m.cfg.AvoidSecondCluster {
		m.callers.secondCluster.Set("this node has created a second cluster, and checks whether the older cluster still runs")
	}
}

// WatchForFirstCluster makes a single-node cluster refuse its clients when it turns out to have been created by accident.
func (m *Member) WatchForFirstCluster(ctx context.Context) {
	if !m.cfg.AvoidSecondCluster {
		return
	}
	for m.listenForCallers(ctx); ctx.Err() == nil; clock.Wait(ctx, m.cfg.Clock, time.Hour, m.callers.added) {
		_, _ = m.cfg.Meta.Wait(ctx, 1) // for the first table; ctx is checked below
		var nodes []*api.Node
		if len(m.cfg.Meta.Table().Nodes()) == 1 {
			nodes = m.formerPeers(ctx)
		}
		if ctx.Err() == nil {
			m.markSecondCluster(nodes)
		}
		clock.Wait(ctx, m.cfg.Clock, maxBootstrapBackoff, nil)
	}
}

// markSecondCluster records, in memory and in the data directory, whether this node belongs to an older cluster. peers are that
// cluster's known nodes, or empty.
func (m *Member) markSecondCluster(nodes []*api.Node) {
	var why string
	if len(nodes) > 0 {
		why = fmt.Sprintf("this node has created a second cluster, and refuses clients: "+
			"it is already node %d of an older cluster with the same name. "+
			"To read the messages that it has accepted, restart it with peer.addr: off. Then rejoin the older cluster: restart it with an empty "+
			"data directory and %s. If the older cluster is obsolete, stop its nodes and restart this node", m.cfg.Self, m.nodesSetting(nodes))
	}
	if why != "" && why != m.SecondCluster() {
		m.cfg.Logger.Error(why)
	}
	m.callers.secondCluster.Set(why)
	err := m.cfg.Identity.Update(func(id *datadir.Identity) bool {
		changed := id.SecondCluster != (why != "")
		id.SecondCluster = why != ""
		return changed
	})
	if err != nil {
		m.cfg.Logger.Error("could not record in the data directory whether this node has created a second cluster", "error", err)
	}
}

// IncompleteNodeList warns if this node would not find its cluster after its disk is replaced.
func (m *Member) IncompleteNodeList(table *meta.Table) []adminapi.UnappliedSetting {
	if len(m.cfg.Seeds) > 1 || len(table.Nodes()) <= 1 {
		return nil
	}
	return []adminapi.UnappliedSetting{{
		Setting: "cluster.nodes",
		What:    "cluster.nodes lists no other node; with a new disk, this node cannot find its cluster, and may create a second cluster",
		Do:      "Set " + m.nodesSetting(table.Nodes()) + " in the configuration of this node, and restart it.",
	}}
}

// nodesSetting returns the cluster.nodes line that lists the configured nodes and the nodes in more.
func (m *Member) nodesSetting(more []*api.Node) string {
	addrs := map[api.NodeID]string{}
	for _, o := range m.cfg.Seeds {
		addrs[o.ID] = o.Peer
	}
	for _, o := range more {
		addrs[o.ID] = o.Peer
	}
	var list []string
	for _, id := range slices.Sorted(maps.Keys(addrs)) {
		list = append(list, fmt.Sprintf("%d=%s", id, addrs[id]))
	}
	return fmt.Sprintf("cluster.nodes: %q", strings.Join(list, ","))
}

// SecondCluster returns advice for the operator if this node has created a second cluster and must reject clients, or else "".
func (m *Member) SecondCluster() string { return m.callers.secondCluster.Get() }
