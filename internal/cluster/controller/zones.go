package controller

import (
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// A zone is a failure domain, such as a rack, a room or a data center. A set with replicas in three zones survives the loss of any
// one zone, if five replicas are spread as 2, 2 and 1.

// minNodesToReplace is the minimum cluster size for replacing an unreachable node. With three nodes, no other node could take its
// replicas.
const minNodesToReplace = 4

// shouldReplace reports whether a node has been unreachable for so long that its replicas should move to other nodes. It is false
// while more nodes are unreachable than a set tolerates, or while the node's whole zone is unreachable. Such nodes tend to return
// together, and the remaining nodes have no room for all their replicas.
func (s *ClusterView) shouldReplace(p *NodeView) bool {
	if !s.Balance || !p.ReplaceDue || len(s.Nodes) < minNodesToReplace {
		return false
	}
	zoneAway, down := p.Zone != "", 1
	for i := range s.Nodes {
		o := &s.Nodes[i]
		replaced := o.ReplaceDue && s.replicaCount(o.Node) == 0 // it may keep one of five replicas of set 0
		if !o.Up && o.Node != p.Node && s.holds(o.Node) && !replaced {
			down++
		}
		zoneAway = zoneAway && !(o.Up && o.Zone == p.Zone)
	}
	return !zoneAway && 2*down < s.factor()
}

func (s *ClusterView) holds(id api.NodeID) bool {
	return slices.ContainsFunc(s.Sets, func(set api.Set) bool { return slices.Contains(set.Replicas, id) })
}

// sameZone returns how many of others are in the same zone as the node.
func (s *ClusterView) sameZone(id api.NodeID, others []api.NodeID) (n int) {
	zone := s.node(id).Zone
	for _, o := range others {
		if zone != "" && s.node(o).Zone == zone {
			n++
		}
	}
	return n
}

// majorityZone returns the zone that contains more than half of the nodes and at least two of them, or "" if there is none.
func (s *ClusterView) majorityZone(nodes []api.NodeID) string {
	for _, id := range nodes {
		if n := s.sameZone(id, nodes); n > 1 && 2*n > len(nodes) {
			return s.node(id).Zone
		}
	}
	return ""
}

// zoneSpreadMove returns a move that takes a replica out of a zone that has another replica of the set, or nil if there is no better
// zone. It moves the preferred leader only as a last resort.
func (s *ClusterView) zoneSpreadMove(set *api.Set) *Move {
	for at, from := range slices.Backward(set.Replicas) {
		others := slices.Delete(slices.Clone(set.Replicas), at, at+1)
		if to, ok := s.bestNode(set, others, from); ok && s.sameZone(to, others) < s.sameZone(from, others) {
			return s.replaceReplica(set, at, to, fmt.Sprintf("two replicas of the set are in zone %s", s.node(from).Zone))
		}
	}
	return nil
}
