package meta

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// A new replica set is created in three steps. They ensure that its Raft group starts only once, and only from replicas that were
// just created for it:
//
//   1. CreateSet names the member nodes and their data directories.
//   2. Each member creates its replica and reports that with ReportReplicaCreated.
//   3. When all members have reported, the set is added to the table.
//
// If a member cannot create its replica, AbortSetCreation aborts the attempt. The number of an aborted set is never reused.

// CreateSet starts creating a set on the given nodes. The first member is the preferred leader.
type CreateSet struct{ Members []NodeIncarnation }

// NodeIncarnation is a node together with its current data directory. A node that has a different directory by now, for example
// after a disk replacement, may not create the initial replica.
type NodeIncarnation struct {
	Node      api.NodeID
	Directory uint64
}

// ReportReplicaCreated reports that a member has created its replica of the pending set.
type ReportReplicaCreated struct {
	Set    api.SetID
	Member NodeIncarnation
}

// AbortSetCreation aborts the creation of the pending set.
type AbortSetCreation struct{ Set api.SetID }

// PendingSet is a set that is being created.
type PendingSet struct {
	Set     api.SetID // 0 if no set is being created
	Since   int64     // Unix milliseconds
	Members []NodeIncarnation
	Created []api.NodeID // the members that have created their replica
}

func (c *CreateSet) fields(f *form) { incarnations(f, &c.Members) }

func (c *ReportReplicaCreated) fields(f *form) {
	setID(f, &c.Set)
	c.Member.fields(f)
}

func (c *AbortSetCreation) fields(f *form) { setID(f, &c.Set) }

func (s *NodeIncarnation) fields(f *form) {
	unsigned(f, &s.Node)
	unsigned(f, &s.Directory)
}

func incarnations(f *form, list *[]NodeIncarnation) {
	for i := range codec.List(&f.Form, list, 2) {
		(*list)[i].fields(f)
	}
}

// pendingSetFields encodes or decodes the pending set and the aborted sets in a snapshot.
func (t *tables) pendingSetFields(f *form) {
	setID(f, &t.pendingSet.Set)
	signed(f, &t.pendingSet.Since)
	incarnations(f, &t.pendingSet.Members)
	codec.Uints(&f.Form, &t.pendingSet.Created)
	codec.Uints(&f.Form, &t.abortedSets)
}

func (c *CreateSet) execute(s *State) Result {
	next := s.NextSet()
	if len(c.Members) == 0 || next == 0 {
		return Result{Err: api.ErrParameters}
	}
	for i, member := range c.Members {
		_, known := sortedmap.Get(s.nodes, member.Node)
		if !known || member.Directory == 0 || s.StateOf(member.Node).Draining || slices.ContainsFunc(c.Members[:i], func(o NodeIncarnation) bool { return o.Node == member.Node }) {
			return Result{Err: api.ErrParameters}
		}
	}
	if s.pendingSet.Set != 0 {
		return Result{Err: api.ErrMembershipChanged}
	}
	s.pendingSet = PendingSet{Set: next, Since: s.now, Members: c.Members}
	s.changed()
	return Result{}
}

func (c *ReportReplicaCreated) execute(s *State) Result {
	m := s.pendingSet
	if c.Set != m.Set || c.Set == 0 || !slices.Contains(m.Members, c.Member) {
		return Result{Err: api.ErrMembershipChanged}
	}
	if slices.Contains(m.Created, c.Member.Node) {
		return Result{}
	}
	m.Created = union(m.Created, []api.NodeID{c.Member.Node})
	s.pendingSet = m
	if len(m.Created) == len(m.Members) {
		set := &api.Set{ID: m.Set}
		for _, member := range m.Members {
			set.Replicas = append(set.Replicas, member.Node)
		}
		sortedmap.Set(s.sets, m.Set, set)
		s.pendingSet = PendingSet{}
	}
	s.changed()
	return Result{}
}

func (c *AbortSetCreation) execute(s *State) Result {
	if c.Set == 0 || c.Set != s.pendingSet.Set {
		return Result{Err: api.ErrMembershipChanged}
	}
	s.abortedSets = append(slices.Clone(s.abortedSets), c.Set)
	s.pendingSet = PendingSet{}
	s.changed()
	return Result{}
}

// NextSet returns the number for the next new set, or 0 if this site's range of set numbers is used up.
func (t *tables) NextSet() api.SetID {
	last := sortedmap.MaxKey(t.sets)
	if len(t.abortedSets) > 0 {
		last = max(last, t.abortedSets[len(t.abortedSets)-1])
	}
	if _, highest := t.Site().SetRange(); last >= highest {
		return 0
	}
	return last + 1
}

// Awaits reports whether the node is a member of the pending set and has not yet reported its replica.
func (m *PendingSet) Awaits(member NodeIncarnation) bool {
	return m.Set != 0 && slices.Contains(m.Members, member) && !slices.Contains(m.Created, member.Node)
}

// PendingSet returns the set that is being created. Its Set field is 0 if there is none.
func (t *Table) PendingSet() *PendingSet { return &t.pendingSet }

// Dropped reports whether the creation of a set was aborted. A set's absence from the table does not prove that, because the table
// may be stale.
func (t *Table) Dropped(set api.SetID) bool { return slices.Contains(t.abortedSets, set) }
