package meta

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// SetLostSets replaces the list of lost data sets. The list only directs work to other sets, so a wrong entry loses
// nothing.
type SetLostSets struct{ Sets []api.LostSet }

// AddSpare gives a standard queue a spare shard. Nothing happens if the queue has that shard.
type AddSpare struct {
	Subject
	Shard api.ShardID
	Set   api.SetID // 0, or a set of the other site: the healthy set with the fewest shards
}

// DeferPurge exists only so that logs of release 0.5.0 replay; see api.ShardAttributes.PurgedBefore.
type DeferPurge struct {
	Subject
	Queue api.QueueID
}

// purgeMargin is the number of milliseconds that release 0.5.0 subtracts from the time of a DeferPurge.
const purgeMargin = 2000

func (c *SetLostSets) fields(f *form) { lostSets(f, &c.Sets) }

func (c *AddSpare) fields(f *form) {
	c.Subject.fields(f)
	unsigned(f, &c.Shard)
	setID(f, &c.Set)
}

func (c *DeferPurge) fields(f *form) {
	c.Subject.fields(f)
	unsigned(f, &c.Queue)
}

func lostSets(f *form, list *[]api.LostSet) {
	for i := range codec.List(&f.Form, list, 3) {
		l := &(*list)[i]
		setID(f, &l.Set)
		codec.Uints(&f.Form, &l.Nodes)
		f.Bool(&l.AddsSpares)
	}
}

// LostSets lists the lost data sets. The caller must not modify the list.
func (t *tables) LostSets() []api.LostSet { return t.lostSets }

// LostSet returns the record of a set, or nil if the set is not lost.
func (t *tables) LostSet(id api.SetID) *api.LostSet {
	for i := range t.lostSets {
		if t.lostSets[i].Set == id {
			return &t.lostSets[i]
		}
	}
	return nil
}

// HasHealthySet reports whether some data set is not lost.
func (t *tables) HasHealthySet() bool { return len(t.lostSets) < sortedmap.Len(t.sets)-1 }

// HasSeparateSets reports whether a loss of nodes can stop a data set while set 0 accepts changes.
func (t *Table) HasSeparateSets() bool {
	return slices.ContainsFunc(t.Sets(), func(s *api.Set) bool { return len(s.Replicas) < len(t.Nodes()) })
}

// OnLostSet reports whether a shard depends on a lost set; see lossOf.
func (t *tables) OnLostSet(s api.Shard) bool { return t.lossOf(s) != nil }

// lossOf returns the record of the shard's set if that is lost. A shard also depends on the other sets of its
// relocation, which may have stopped at a point where none of its shards accepts messages.
func (t *tables) lossOf(s api.Shard) *api.LostSet {
	if lost := t.LostSet(s.Set); lost != nil || len(t.lostSets) == 0 {
		return lost
	}
	r, relocating := sortedmap.Get(t.relocations, s.ID.Queue())
	if !relocating || r.Stage == api.Switched {
		return nil
	}
	involved := slices.Concat(r.From, r.To)
	for _, other := range involved {
		if lost := t.LostSet(other.Set); lost != nil && slices.Contains(api.ShardIDs(involved), s.ID) {
			return lost
		}
	}
	return nil
}

func (c *SetLostSets) execute(s *State) Result {
	previous := api.ControllerSet
	for _, l := range c.Sets {
		if _, exists := sortedmap.Get(s.sets, l.Set); !exists || l.Set <= previous {
			return Result{Err: api.ErrParameters}
		}
		previous = l.Set
	}
	s.lostSets = c.Sets
	s.changed()
	return Result{}
}

// PlanSpare returns the command that gives a queue a spare shard. It returns nil if no active shard is on a lost set,
// if the queue has a healthy spare shard, or if it must wait for its set.
func (t *Table) PlanSpare(q *api.Queue, byOperator bool) *AddSpare {
	needs := slices.ContainsFunc(q.ActiveShards(), func(s api.Shard) bool {
		lost := t.lossOf(s)
		return lost != nil && (byOperator || (lost.AddsSpares && !q.Placement.Pinned))
	})
	has := slices.ContainsFunc(q.Spares(), func(s api.Shard) bool { return !t.OnLostSet(s) })
	if !needs || has || len(t.setsFor(q.Shards)) == 0 || !t.maySpare(q) || t.GetsOrderedDeadLetters(q.ID) {
		return nil
	}
	for nth := range api.SparesPerSite {
		ordinal := api.SpareOrdinal(t.Site(), nth)
		if _, used := q.FindShard(ordinal); !used {
			return &AddSpare{Owner: q.Owner, Name: q.Name, Shard: q.ID.Shard(ordinal)}
		}
	}
	return nil
}

func (t *tables) maySpare(q *api.Queue) bool {
	return q.Standard() && !q.ID.Shard(0).Internal() && t.SharedLevel() >= featureSpareShards
}

func (c *AddSpare) execute(s *State) Result {
	q, exists := sortedmap.Get(s.queues, c.Shard.Queue())
	switch {
	case !exists:
		return Result{Err: api.ErrQueueNotExist}
	case !c.Shard.IsSpare() || !s.maySpare(q):
		return Result{Err: api.ErrParameters}
	}
	s.addShard(q.ID, c.Shard, c.Set)
	return Result{}
}

// addShard adds a sealed shard to an existing queue. The queue keeps its epoch, so a relocation that waits for the lost set
// can continue later.
func (s *State) addShard(to api.QueueID, id api.ShardID, set api.SetID) {
	q, _ := sortedmap.Get(s.queues, to)
	if _, has := q.FindShard(id.Ordinal()); has || id.Queue() != to {
		return
	}
	if _, exists := sortedmap.Get(s.sets, set); !exists || set == api.ControllerSet {
		set = s.place(to, 1)[0].Set
	}
	q = new(*q)
	q.Shards = append(slices.Clone(q.Shards), api.Shard{ID: id, Set: set, Epoch: 1, Sealed: true})
	slices.SortFunc(q.Shards, func(a, b api.Shard) int { return cmp.Compare(a.ID, b.ID) })
	s.storeLayout(q)
	s.addLoad(set, 1)
	sortedmap.Set(s.tasks, id, task{Kind: OpenShard, Set: set, Version: q.Version})
	s.changed()
}

// raiseSpareFloor records the counters of a retired spare shard, so that its ordinal can be used again.
func (s *State) raiseSpareFloor(of api.QueueID, retired uint64) {
	if q, exists := sortedmap.Get(s.queues, of); exists {
		a := q.Attributes
		a.SpareFloor = max(a.SpareFloor, retired+1)
		s.updateUnseen(q, a)
	}
}

// updateUnseen is update for attributes that clients do not see. It keeps the time of the last modification.
func (s *State) updateUnseen(q *api.Queue, a api.QueueAttributes) {
	s.update(q, a).Modified = q.Modified
}

func (c *DeferPurge) execute(s *State) Result {
	q, exists := sortedmap.Get(s.queues, c.Queue)
	switch {
	case !exists:
		return Result{Err: api.ErrQueueNotExist}
	case s.SharedLevel() < featureSpareShards:
		return Result{Err: api.ErrUpgradePending}
	}
	a := q.Attributes
	a.PurgedBefore = max(a.PurgedBefore+1, s.nowTime().UnixMilli()-purgeMargin)
	s.updateUnseen(q, a)
	return Result{}
}
