package controller

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/liveness"
)

// ClusterView is the input for replica placement: the sets and the state of the nodes. Its methods decide which nodes should hold
// the replicas of each set.
type ClusterView struct {
	Sets  []api.Set
	Nodes []NodeView  // all nodes of the cluster, in ascending order
	Lost  []api.SetID // these sets cannot change their members, so no other set waits for them
	// Balance enables spreading replicas over all nodes and replacing nodes that have been unreachable for long. If it is false,
	// replicas move only off draining nodes.
	Balance     bool
	Now         int64     // Unix milliseconds
	Next        api.SetID // number for the next new set; 0 if no numbers are left
	CreatingSet bool      // a new set is being created
	// ReplicationFactor is how many replicas a data set should have; 0 means api.DefaultReplicas.
	ReplicationFactor int
	Liveness          liveness.View
}

// NodeView is the state of one node, as far as placement needs it.
type NodeView struct {
	Node        api.NodeID
	Up          bool // the node responds now
	ReplaceDue  bool // unreachable for cluster.replace_after or longer; see shouldReplace
	Draining    bool
	DrainTarget api.NodeID // the node that receives its replicas; 0 selects the node with the fewest
	Force       bool       // the drain removes a replica even if no other node can take it
	Unavailable bool       // unreachable for so long that it gets no new replicas
	Zone        string     // its failure domain; empty if it shares a zone with no other node

	DownFor time.Duration // 0 if it is up

	Directory uint64 // id of its data directory; 0 if unknown
	Keyless   bool   // the cluster encrypts its files, and this node must not get plaintext; see api.EncryptionMode.MayStore

	Full      bool                 // its disk is full, or its disk usage is unknown
	FreeBytes uint64               // bytes that can be written before its disk is full
	Stored    map[api.SetID]uint64 // size in bytes of each of its replicas
	Leads     map[api.SetID]uint64 // for each set that it leads, the messages per second that it stores, delivers and deletes

	Incomplete []api.SetID // sets whose replica on this node lacks messages
}

// Move changes the replicas of a set from Current to Wanted. If Current is nil, the move creates the set.
type Move struct {
	Set             api.SetID
	Current, Wanted []api.NodeID
	Why             string
}

// NextMove returns the next move to start, or nil if there is nothing to do or a change is in progress. It may also return a move
// that cancels the change in progress. Only one change runs at a time in the cluster, because filling a new replica takes disk and
// network bandwidth from the others. But a change that waits for missing messages does not delay the repair of other sets.
func (s *ClusterView) NextMove() *Move {
	changing, copying := false, false
	for i := range s.Sets {
		if set := &s.Sets[i]; set.Wanted != nil {
			if m := s.cancelMove(set); m != nil {
				return m
			}
			changing, copying = true, copying || !(s.awaitsMessages(set) || slices.Contains(s.Lost, set.ID))
		}
	}
	if copying {
		return nil
	}
	for i := range s.Sets {
		if m := s.repairMove(&s.Sets[i]); m != nil && s.Sets[i].Wanted == nil && !slices.Contains(s.Lost, m.Set) {
			return m
		}
	}
	if changing || !s.Balance || s.CreatingSet || slices.ContainsFunc(s.Nodes, func(p NodeView) bool { return !p.Up }) {
		return nil
	}
	if m := s.newSetMove(); m != nil {
		return m
	}
	for i := range s.Sets {
		if m := s.zoneSpreadMove(&s.Sets[i]); m != nil {
			return m
		}
	}
	if m := s.diskBalanceMove(); m != nil {
		return m
	}
	return s.balanceMove()
}

// awaitsMessages reports whether a wanted replica lacks messages while a node that may have them is down. The set's
// change can then last until an operator acts.
func (s *ClusterView) awaitsMessages(set *api.Set) bool {
	incomplete := func(id api.NodeID) bool { return slices.Contains(s.node(id).Incomplete, set.ID) }
	return s.up(set.Replicas) < len(set.Replicas) && slices.ContainsFunc(set.Wanted, incomplete)
}

// Plan returns the sequence of moves that the controller would make if nothing else changed, and the view after those moves.
func (s *ClusterView) Plan() (moves []Move, next *ClusterView) {
	next = s.clone()
	for i, set := range s.Sets { // first let the changes in progress end
		if s.reversedByDrain(&set) {
			next.Sets[i].Wanted = nil
		} else if set.Wanted != nil && !slices.Contains(s.Lost, set.ID) {
			next.applyMove(&Move{Set: set.ID, Current: set.Replicas, Wanted: set.Wanted})
		}
	}
	for len(moves) < (len(s.Sets)+len(s.Nodes))*len(s.Nodes) {
		m := next.NextMove()
		if m == nil {
			m = next.LeaderMove()
		}
		if m == nil {
			break
		}
		moves = append(moves, *m)
		next.applyMove(m)
	}
	return moves, next
}

// clone returns a copy that applyMove may modify.
func (s *ClusterView) clone() *ClusterView {
	c := *s
	c.Sets, c.Nodes = slices.Clone(s.Sets), slices.Clone(s.Nodes)
	return &c
}

func (s *ClusterView) node(id api.NodeID) NodeView {
	if i := slices.IndexFunc(s.Nodes, func(p NodeView) bool { return p.Node == id }); i >= 0 {
		return s.Nodes[i]
	}
	return NodeView{Node: id, Draining: true} // the node was removed from the cluster
}

// cancelMove returns the move that cancels a membership change whose target node is unavailable or draining, or that a drain would
// reverse. It returns nil if the change should continue.
func (s *ClusterView) cancelMove(set *api.Set) *Move {
	for _, id := range set.Wanted {
		if p := s.node(id); !slices.Contains(set.Replicas, id) && (p.Unavailable || p.Draining) {
			return &Move{set.ID, set.Replicas, set.Replicas, fmt.Sprintf("node %d, the destination of the replica, does not answer or is being drained", id)}
		}
	}
	if s.shrinksOntoLostNode(set) {
		return &Move{set.ID, set.Replicas, set.Replicas, "a node that was to keep its replica does not answer"}
	}
	if s.reversedByDrain(set) {
		return &Move{set.ID, set.Replicas, set.Replicas, "the move is cancelled, because a node drain in progress would move the replica straight back"}
	}
	return nil
}

// reversedByDrain reports whether the change in progress takes a replica from a node that would get it back from a draining node
// afterwards. That happens when a new node is first given replicas for balance, and then replaces another node.
func (s *ClusterView) reversedByDrain(set *api.Set) bool {
	if !slices.ContainsFunc(set.Wanted, func(id api.NodeID) bool { return s.node(id).Draining }) {
		return false
	}
	then := s.clone()
	then.applyMove(&Move{Set: set.ID, Current: set.Replicas, Wanted: set.Wanted})
	next := then.repairMove(&api.Set{ID: set.ID, Replicas: set.Wanted})
	return next != nil && slices.ContainsFunc(next.Wanted, func(id api.NodeID) bool {
		return slices.Contains(set.Replicas, id) && !slices.Contains(set.Wanted, id)
	})
}

// awaitsDrainTarget reports whether the target of p's drain is still in the cluster but does not respond. The replicas then stay,
// even with Force: the operator has asked to move them, not to drop them.
func (s *ClusterView) awaitsDrainTarget(p *NodeView) bool {
	target := s.node(p.DrainTarget)
	return p.DrainTarget != 0 && !target.Up && !target.Draining
}

// repairMove returns a move that replaces the set's replicas on draining or lost nodes, and gives the set the wanted number. It
// returns nil if no such move is needed or possible.
func (s *ClusterView) repairMove(set *api.Set) *Move {
	wanted, why := s.withoutSurplusReplicas(set), ""
	if len(wanted) < len(set.Replicas) {
		why = fmt.Sprintf("the set needs only %d replicas", len(wanted))
	}
	for i := 0; i < len(wanted); i++ {
		p := s.node(wanted[i])
		if lost := s.shouldReplace(&p) && s.hasMajority(set.Replicas); !p.Draining && !lost {
			continue
		}
		why = fmt.Sprintf("node %d is being drained", p.Node)
		if !p.Draining {
			why = fmt.Sprintf("node %d has been unreachable for longer than cluster.replace_after", p.Node)
		}
		others := slices.Delete(slices.Clone(wanted), i, i+1)
		if next, ok := s.replacementFor(set, p, others); ok {
			wanted[i] = next
			if p.DrainTarget != 0 && p.DrainTarget != next {
				why += fmt.Sprintf("; node %d cannot take this replica, or already has one of this set", p.DrainTarget)
			}
		} else if p.Draining && p.Force && !s.awaitsDrainTarget(&p) && len(others) > 0 && (!p.Up || s.up(others) == len(others)) && !s.blockedByDiskSpace(set, others) {
			wanted = others
			i--
		}
	}
	if grown := s.withMissingReplicas(set, wanted); len(grown) > len(wanted) {
		wanted, why = grown, cmp.Or(why, fmt.Sprintf("the cluster now has enough nodes to give this set %d replicas", len(grown)))
	}
	if slices.Equal(wanted, set.Replicas) || !s.hasMajority(wanted) { // without a live majority, the set could neither make progress nor undo the change
		return nil
	}
	return &Move{set.ID, set.Replicas, wanted, why}
}

// usableNodes returns the number of nodes that may hold replicas.
func (s *ClusterView) usableNodes() int {
	return count(s.Nodes, func(p NodeView) bool { return !p.Draining && !s.shouldReplace(&p) })
}

// up returns how many of the nodes respond.
func (s *ClusterView) up(nodes []api.NodeID) int {
	return count(nodes, func(id api.NodeID) bool { return s.node(id).Up })
}

// replacementFor chooses the node that takes over p's replica of the set. It prefers p's drain target.
func (s *ClusterView) replacementFor(set *api.Set, p NodeView, others []api.NodeID) (api.NodeID, bool) {
	if h := s.node(p.DrainTarget); p.DrainTarget != 0 && h.Up && !h.Draining && s.fits(&h, set.ID) && !slices.Contains(others, p.DrainTarget) {
		return p.DrainTarget, true
	}
	return s.bestNode(set, others, p.Node)
}

// bestNode chooses a node for a replica of the set in addition to others, excluding the node not. It prefers a zone with the fewest
// of the set's replicas, and then the node with the fewest replicas.
func (s *ClusterView) bestNode(set *api.Set, others []api.NodeID, not api.NodeID) (best api.NodeID, ok bool) {
	var least [2]int
	for _, p := range s.Nodes {
		if !p.Up || p.Draining || !s.fits(&p, set.ID) || p.Node == not || slices.Contains(others, p.Node) {
			continue
		}
		if n := [2]int{s.sameZone(p.Node, others), s.replicaCount(p.Node)}; !ok || slices.Compare(n[:], least[:]) < 0 {
			best, least, ok = p.Node, n, true
		}
	}
	return best, ok
}

// replicaCount returns the number of data sets that have a replica on the node.
func (s *ClusterView) replicaCount(id api.NodeID) int {
	return count(s.Sets, func(o api.Set) bool { return o.ID != api.ControllerSet && slices.Contains(o.Replicas, id) })
}

// balanceMove returns a move of a replica to a node that has at least two replicas fewer, or nil. It picks the pair of nodes with
// the largest difference.
func (s *ClusterView) balanceMove() (best *Move) {
	maxDiff := 1
	for _, from := range s.Nodes {
		for _, to := range s.Nodes {
			if more := s.replicaCount(from.Node) - s.replicaCount(to.Node); more > maxDiff && !to.Draining {
				if m := s.shiftMove(from.Node, &to); m != nil {
					best, maxDiff = m, more
				}
			}
		}
	}
	return best
}

// shiftMove returns a move of one replica between the two nodes that does not put more of the set's replicas into one zone, or nil.
// It prefers a set that from leads if from leads at least two sets more than to, and otherwise a set that from does not lead.
func (s *ClusterView) shiftMove(from api.NodeID, to *NodeView) (best *Move) {
	leads := s.leads(from)-s.leads(to.Node) > 1
	for i := range s.Sets {
		set := &s.Sets[i]
		at := slices.Index(set.Replicas, from)
		if set.ID == api.ControllerSet || at < 0 || slices.Contains(set.Replicas, to.Node) || !s.fits(to, set.ID) || !s.keepsDisksBalanced(set.ID, from, to) {
			continue
		}
		others := slices.Delete(slices.Clone(set.Replicas), at, at+1)
		if right := leads == (at == 0); s.sameZone(to.Node, others) <= s.sameZone(from, others) && (right || best == nil) {
			best = s.replaceReplica(set, at, to.Node, fmt.Sprintf("replicas are spread unevenly: node %d has %d replicas, and node %d has %d", from, s.replicaCount(from), to.Node, s.replicaCount(to.Node)))
			if right {
				break
			}
		}
	}
	return best
}

// replaceReplica returns the move that replaces the set's replica at index at with a replica on the node to.
func (s *ClusterView) replaceReplica(set *api.Set, at int, to api.NodeID, why string) *Move {
	wanted := slices.Clone(set.Replicas)
	wanted[at] = to
	return &Move{set.ID, set.Replicas, wanted, why}
}

// count returns the number of items that match.
func count[T any](list []T, match func(T) bool) (n int) {
	for _, item := range list {
		n += oneIf(match(item))
	}
	return n
}
