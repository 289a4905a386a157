package meta

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// The membership of a set is part of that set's own Raft state. The metadata holds the desired membership, and the actual membership
// that the set's leader last reported. From these the controller knows which change is in progress, and a node knows when its
// replica is no longer needed.

// SetReplicas sets the desired replicas of a set, with the preferred leader first. Wanted may also merely reorder the current replicas.
//
// The command is refused if the current replicas differ from Expected, or if another change is in progress. A Wanted that equals the
// current replicas cancels the change in progress.
type SetReplicas struct {
	Set              api.SetID
	Expected, Wanted []api.NodeID
}

// ReportVoters is a report from the leader of a set: the set's voters as of the entry at Index.
type ReportVoters struct {
	Set      api.SetID
	Index    uint64
	Voters   []api.NodeID
	Changing bool // the set still has members other than Voters
}

// DrainNode starts or stops moving all replicas off a node.
type DrainNode struct {
	Node     api.NodeID
	Draining bool
	Target   api.NodeID // the node that receives the replicas; 0 selects the node with the fewest
	Force    bool       // remove a replica even if no other node can take it
}

// SetZone records a node's zone, a failure domain such as a room or a data center. A node reports its zone before it joins, so that
// its first replicas are placed correctly.
type SetZone struct {
	Node api.NodeID
	Zone string // empty if the node shares a zone with no other node
}

// RemoveNode removes a node that has no replicas from the cluster. Its number is never reused.
type RemoveNode struct{ Node api.NodeID }

// ReserveNodeID reserves a number for a node that is about to join, so that no other node is given the same number.
type ReserveNodeID struct{ Node api.NodeID }

// NodeState is the administrative state of a node.
type NodeState struct {
	Draining bool       // its replicas are moved away, and it gets no new ones
	Target   api.NodeID // see DrainNode
	Force    bool       // see DrainNode
	Removed  bool
	Zone     string // empty if the node shares a zone with no other node

	Storage api.NodeStorage // from featureNodeStorage on
}

func (c *SetReplicas) fields(f *form) {
	setID(f, &c.Set)
	codec.Uints(&f.Form, &c.Expected)
	codec.Uints(&f.Form, &c.Wanted)
}

func (c *ReportVoters) fields(f *form) {
	setID(f, &c.Set)
	unsigned(f, &c.Index)
	codec.Uints(&f.Form, &c.Voters)
	f.Bool(&c.Changing)
}

func (c *DrainNode) fields(f *form) {
	unsigned(f, &c.Node)
	f.Bool(&c.Draining)
	unsigned(f, &c.Target)
	f.Bool(&c.Force)
}

func (c *RemoveNode) fields(f *form) { unsigned(f, &c.Node) }

func (c *ReserveNodeID) fields(f *form) { unsigned(f, &c.Node) }

func (c *SetZone) fields(f *form) {
	unsigned(f, &c.Node)
	text(f, &c.Zone)
}

func nodeState(f *form, s *NodeState) {
	f.Bool(&s.Draining)
	unsigned(f, &s.Target)
	f.Bool(&s.Force)
	f.Bool(&s.Removed)
	text(f, &s.Zone)
}

// members encodes or decodes the membership state of a set in a snapshot, except for its current replicas.
func members(f *form, s *api.Set) {
	codec.Uints(&f.Form, &s.Wanted)
	codec.Uints(&f.Form, &s.Former)
	unsigned(f, &s.Index)
	signed(f, &s.Preference.Since)
	unsigned(f, &s.Preference.Previous)
	intField(f, &s.Preference.Reversals)
}

func (c *SetReplicas) execute(s *State) Result {
	old, ok := sortedmap.Get(s.sets, c.Set)
	if !ok || len(c.Wanted) == 0 || !s.canAllHoldReplica(c.Wanted, old) {
		return Result{Err: api.ErrParameters}
	}
	undo := slices.Equal(c.Wanted, old.Replicas)
	switch {
	case !slices.Equal(c.Expected, old.Replicas) || old.Wanted != nil && !undo:
		return Result{Err: api.ErrMembershipChanged}
	case undo && old.Wanted == nil:
		return Result{}
	}
	set := *old
	set.Former = union(old.Former, old.Wanted) // the nodes of a cancelled change may already be voters
	set.Wanted = c.Wanted
	sortedmap.Set(s.sets, set.ID, &set)
	s.changed()
	return Result{}
}

// canAllHoldReplica reports whether all nodes are known and distinct, and no draining node would get a new replica.
func (s *State) canAllHoldReplica(nodes []api.NodeID, set *api.Set) bool {
	for i, id := range nodes {
		_, known := sortedmap.Get(s.nodes, id)
		if !known || slices.Contains(nodes[:i], id) || s.StateOf(id).Draining && !slices.Contains(set.Replicas, id) {
			return false
		}
	}
	return true
}

func (c *ReportVoters) execute(s *State) Result {
	old, ok := sortedmap.Get(s.sets, c.Set)
	if !ok || len(c.Voters) == 0 {
		return Result{Err: api.ErrParameters}
	}
	if c.Index < old.Index || c.Changing || old.Wanted == nil || !sameNodes(c.Voters, old.Wanted) { // a stale report, or the change is not complete
		return Result{}
	}
	set := *old
	set.Index, set.Replicas, set.Wanted = c.Index, old.Wanted, nil
	set.Former = slices.DeleteFunc(union(old.Former, old.Replicas), func(id api.NodeID) bool { return slices.Contains(set.Replicas, id) })
	if first := set.Replicas[0]; first != old.Replicas[0] && sameNodes(set.Replicas, old.Replicas) {
		set.Preference = api.LeaderPreference{Since: s.now, Previous: old.Replicas[0]}
		if first == old.Preference.Previous {
			set.Preference.Reversals = old.Preference.Reversals + 1
		}
	}
	sortedmap.Set(s.sets, set.ID, &set)
	s.changed()
	return Result{}
}

// union are the ids of both, ascending.
func union(a, b []api.NodeID) []api.NodeID {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

func sameNodes(a, b []api.NodeID) bool { return slices.Equal(union(a, nil), union(b, nil)) }

func (c *DrainNode) execute(s *State) Result {
	if _, ok := sortedmap.Get(s.nodes, c.Node); !ok {
		return Result{Err: api.ErrParameters}
	}
	if c.Draining && !c.Force && s.isNodeNeeded(c.Node) { // the caller saw enough other nodes, but a concurrent command has drained or removed one
		return Result{Err: api.ErrMembershipChanged}
	}
	state := s.StateOf(c.Node)
	state.Draining, state.Target, state.Force = c.Draining, c.Target, c.Force
	s.setState(c.Node, state)
	return Result{}
}

// isNodeNeeded reports whether some set would have fewer replicas if this node were drained in addition to the nodes that are
// already draining. Replicas beyond the replication factor are not needed.
func (s *State) isNodeNeeded(node api.NodeID) (needed bool) {
	others := s.nodesInUse(node)
	sortedmap.Scan(s.sets, func(_ api.SetID, set *api.Set) bool {
		needed = slices.Contains(set.Replicas, node) && min(len(set.Replicas), s.ReplicationFactor()) > others
		return !needed
	})
	return needed
}

func (s *State) setState(node api.NodeID, state NodeState) {
	if s.StateOf(node) != state {
		sortedmap.Set(s.states, node, &state)
		s.changed()
	}
}

func (c *SetZone) execute(s *State) Result {
	state := s.StateOf(c.Node)
	switch {
	case c.Node == 0 || len(c.Zone) > maxString:
		return Result{Err: api.ErrParameters}
	case state.Removed:
		return Result{Err: api.ErrNodeRemoved}
	}
	state.Zone = c.Zone
	s.setState(c.Node, state)
	return Result{}
}

func (c *ReserveNodeID) execute(s *State) Result {
	switch {
	case c.Node == 0:
		return Result{Err: api.ErrParameters}
	case c.Node < s.NextNode(): // a concurrent command has taken the number
		return Result{Err: api.ErrMembershipChanged}
	}
	sortedmap.Set(s.states, c.Node, &NodeState{})
	s.changed()
	return Result{}
}

func (c *RemoveNode) execute(s *State) Result {
	if _, ok := sortedmap.Get(s.nodes, c.Node); !ok {
		return Result{Err: api.ErrParameters}
	}
	held := false
	sortedmap.Scan(s.sets, func(_ api.SetID, set *api.Set) bool {
		held = set.MayVote(c.Node)
		return !held
	})
	if held {
		return Result{Err: api.ErrMembershipChanged}
	}
	sortedmap.Delete(s.nodes, c.Node)
	sortedmap.Delete(s.encryptionKeys, c.Node)
	if sortedmap.Len(s.quotas) > 1 { // the limits of the last node that reported any stay in effect
		sortedmap.Delete(s.quotas, c.Node)
		s.recomputeQuotas()
	}
	sortedmap.Set(s.states, c.Node, &NodeState{Removed: true})
	s.changed()
	return Result{}
}

// NextNode returns a node number that has never been used or reserved in this cluster.
func (t *tables) NextNode() api.NodeID {
	known := sortedmap.MaxKey(t.nodes)
	decided := sortedmap.MaxKey(t.states)
	return max(known, decided) + 1
}

// StateOf returns the administrative state of a node.
func (t *tables) StateOf(node api.NodeID) NodeState {
	if s, ok := sortedmap.Get(t.states, node); ok {
		return *s
	}
	return NodeState{}
}

// ReplicaRemoved reports whether the node's replica of the set is no longer needed: either the set's leader has reported a
// membership without the node, or the creation of the set was aborted. After cmq recover no leader has reported yet, so old replicas
// are kept until new ones exist.
func (t *Table) ReplicaRemoved(set api.SetID, node api.NodeID) bool {
	s := t.Set(set)
	return t.Dropped(set) || s != nil && s.Index > 0 && !s.MayVote(node) && slices.Contains(s.Former, node)
}
