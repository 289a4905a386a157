package controller

import (
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// The cluster has as many data sets as nodes, so that each node can lead one set. When nodes are added, the controller creates more
// sets, which receive new queues. Sets are not removed when nodes leave.

// setCreationTimeout is the time after which the creation of a set is aborted. A node with enough disk space needs only a moment to
// create its replica.
const setCreationTimeout = 10 * time.Minute

// newSetMove returns a move that creates a data set if there are fewer data sets than nodes, and otherwise nil.
func (s *ClusterView) newSetMove() *Move {
	sets, nodes := len(s.Sets)-1, s.NodesInUse()
	if s.Next == 0 || sets >= nodes || nodes < api.DefaultReplicas {
		return nil
	}
	m := &Move{Set: s.Next, Why: fmt.Sprintf("the cluster has %d nodes that are not being drained, but only %d replica sets for queues", nodes, sets)}
	replicas := s.factor()
	if nodes < replicas {
		replicas = api.DefaultReplicas
	}
	for range replicas {
		id, ok := s.bestNode(&api.Set{}, m.Wanted, 0)
		if !ok {
			return nil
		}
		m.Wanted = append(m.Wanted, id)
	}
	if s.sharesZoneAvoidably(m.Wanted) {
		return nil
	}
	leader := slices.MinFunc(m.Wanted, func(a, b api.NodeID) int { return s.leads(a) - s.leads(b) })
	first := slices.Index(m.Wanted, leader) // the member that leads the fewest sets becomes the preferred leader
	m.Wanted[0], m.Wanted[first] = m.Wanted[first], m.Wanted[0]
	return m
}

// sharesZoneAvoidably reports whether one zone has at least two of the nodes more than another zone, whose other nodes
// cannot take a replica at the moment. New replicas can wait for those nodes, so that the set survives the loss of a zone.
func (s *ClusterView) sharesZoneAvoidably(nodes []api.NodeID) bool {
	most := 0
	for _, id := range nodes {
		most = max(most, s.sameZone(id, nodes))
	}
	return slices.ContainsFunc(s.Nodes, func(p NodeView) bool {
		return !p.Draining && p.Zone != "" && !slices.Contains(nodes, p.Node) && s.sameZone(p.Node, nodes)+1 < most
	})
}

// Incarnations returns the nodes together with their current data directories.
func (s *ClusterView) Incarnations(nodes []api.NodeID) (list []meta.NodeIncarnation) {
	for _, id := range nodes {
		list = append(list, meta.NodeIncarnation{Node: id, Directory: s.node(id).Directory})
	}
	return list
}

// leads returns the number of data sets that the node will lead.
func (s *ClusterView) leads(id api.NodeID) int {
	return count(s.Sets, func(o api.Set) bool { return o.ID != api.ControllerSet && s.leader(&o) == id })
}

// AbortReason returns the reason why the creation of the pending set cannot complete, or "" if it still can.
func (s *ClusterView) AbortReason(m *meta.PendingSet) string {
	for _, member := range m.Members {
		switch p := s.node(member.Node); {
		case p.Unavailable || p.Draining:
			return fmt.Sprintf("node %d does not answer or is being drained", member.Node)
		case p.Directory != 0 && p.Directory != member.Directory:
			return fmt.Sprintf("the disk of node %d was replaced", member.Node)
		}
	}
	if s.Now-m.Since > setCreationTimeout.Milliseconds() {
		return "creating the set took too long"
	}
	return ""
}
