package broker

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/queue"
)

// openChild creates a child shard, which is sealed until it has inherited the deduplication state of all its parents. An existing
// shard stays as it is.
func (b *Broker) openChild(t *ownership, c *api.Handover, out *Output) (api.Progress, *api.Error) {
	switch {
	case c.Topic:
		return 0, api.ErrParameters
	case t.passed(c.Epoch):
		return api.ProgressCommitted, nil
	case t.serves():
		return api.ProgressReversible, nil
	}
	b.vacate(t, out)
	*t = ownership{id: t.id, role: Active, epoch: c.Epoch, newChild: true, since: b.index, sealed: true}
	b.insert(t.id, &shard{Shard: queue.NewAtFloor(t.id.Ordinal(), c.Attributes, c.CounterFloor), version: c.Version, saved: b.writers})
	out.Arrived = append(out.Arrived, t.id)
	return api.ProgressReversible, nil
}

// seal makes a shard refuse new messages. It is the point of no return of a relocation by sealing.
//
// The deduplication state for the shard's keys no longer changes afterwards, even if the shard also becomes a child and gets other
// keys. A repeated step therefore returns the same state for them.
func (b *Broker) seal(t *ownership, epoch uint64, out *Output) (api.Progress, *api.Error) {
	s := b.shards[t.id]
	switch {
	case t.role != Active || s == nil:
		return 0, api.ErrMoved
	case t.layout != epoch:
		b.relayout(t, s, epoch, out, func(key api.DedupKey) bool { return !t.hashRange.Contains(key) })
	}
	return api.ProgressCommitted, nil
}

// relayout seals a shard for an epoch, and drops its deduplication state for the foreign keys. That state is stale, because other
// shards have owned those keys since the previous layout.
func (b *Broker) relayout(t *ownership, s *shard, epoch uint64, out *Output, foreign func(api.DedupKey) bool) {
	b.saveForSnapshot(t.id, s)
	t.enter(epoch)
	t.layout, t.sealed, t.inherited = epoch, true, 0
	s.ForgetSessions(foreign)
	s.forgetArrivals(foreign)
	out.Sealed = append(out.Sealed, t.id)
}

// DedupState returns the encoded deduplication state of a sealed shard, for its children:
//
//	set, n, n × (from, next) of arrivals, sessions as in the snapshot of a shard
func (b *Broker) DedupState(id api.ShardID) []byte {
	s := b.shards[id]
	if s == nil {
		return nil
	}
	return s.AppendSessions(appendArrivals(binary.AppendUvarint(nil, uint64(b.set)), s.arrivalList()))
}

// inherit gives a child shard the part of one parent's deduplication state that lies in the child's hash range. The child becomes
// active only when it has inherited from all parents, so it recognizes every repeated request that a parent has stored.
func (b *Broker) inherit(t *ownership, c *api.Handover, out *Output) (api.Progress, *api.Error) {
	s := b.shards[t.id]
	switch {
	case t.role != Active || s == nil:
		return 0, api.ErrMoved
	case t.layout != c.Epoch && !t.sealed:
		return 0, api.ErrParameters // an active shard is one of the parents, and all parents are sealed first
	case t.layout != c.Epoch:
		b.relayout(t, s, c.Epoch, out, func(api.DedupKey) bool { return true })
	}
	if bit := uint32(1) << c.ParentRange.Index; t.inherited&bit == 0 {
		b.saveForSnapshot(t.id, s)
		if !s.inherit(c.DedupState, func(key api.DedupKey) bool { return c.ParentRange.Contains(key) && c.ChildRange.Contains(key) }) {
			return 0, api.ErrParameters
		}
		t.inherited |= bit
	}
	if bits.OnesCount32(t.inherited) < int(c.ParentRange.Count) {
		return api.ProgressReversible, nil
	}
	t.sealed, t.hashRange = false, c.ChildRange
	s.DivideLimit(c.ChildRange.Count)
	return api.ProgressCommitted, nil
}

// inherit merges the entries of an encoded deduplication state for which mine is true. If the state cannot be decoded, it returns
// false and changes nothing.
func (s *shard) inherit(dedupState []byte, mine func(api.DedupKey) bool) bool {
	r := codec.NewReader(dedupState)
	from, arrivals := api.SetID(r.UpTo(uint64(api.MaxSetID))), readArrivals(&r)
	s.InheritSessions(&r, from, mine)
	if r.Bad() {
		return false
	}
	for _, a := range arrivals {
		if mine(a.from.DedupKey()) {
			s.arrived(a.from, a.next)
		}
	}
	return true
}

func (s *shard) forgetArrivals(foreign func(api.DedupKey) bool) {
	if s.arrivals != nil {
		*s.arrivals = slices.DeleteFunc(*s.arrivals, func(a arrival) bool { return foreign(a.from.DedupKey()) })
	}
}

// retire drops a drained shard. If the shard is not drained, retire aborts the relocation, so that a delayed repetition of the step
// cannot succeed later.
func (b *Broker) retire(t *ownership, epoch uint64, out *Output) api.Progress {
	if !b.Drained(t.id) {
		return t.abort(epoch)
	}
	t.enter(epoch)
	s := b.shards[t.id]
	t.floor = s.HighestCounter()
	b.vacate(t, out)
	if b.level >= featureLastingCounts {
		t.discards = s.discards
	}
	return api.ProgressCommitted
}
