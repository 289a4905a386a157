package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/queue"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// Ownership is a set's ownership record for a placement unit, exported for tools that inspect or repair a stopped set.
type Ownership struct {
	Unit      api.ShardID
	Role      Role
	Epoch     uint64 // of the newest relocation that has reached this set; 1: none has
	Aborted   bool   // that relocation was aborted
	Layout    uint64 // epoch at which the shard was last sealed, or began to inherit
	Floor     uint64 // of a retired shard: at or above all its counters
	Sealed    bool
	HashRange api.HashRange
}

// Ownership returns the record of a placement unit, or of the unit that contains a shard.
func (b *Broker) Ownership(id api.ShardID) Ownership {
	t := b.ownershipOf(id)
	if t == nil {
		if s := b.shards[id]; s != nil {
			id = s.unit(id)
		}
		return Ownership{Unit: id, Role: b.Role(id), Epoch: 1}
	}
	return Ownership{t.id, t.role, t.epoch, t.aborted, t.layout, t.floor, t.sealed, t.hashRange}
}

// Ownerships lists the records of all placement units that the set has or remembers.
func (b *Broker) Ownerships() []Ownership {
	var all ownerships
	sorted.AsMap(&b.ownerships).Scan(func(id api.ShardID, t *ownership) bool {
		sorted.AsMap(&all).Set(id, t)
		return true
	})
	b.order.Scan(func(id api.ShardID) bool {
		sorted.AsMap(&all).Set(b.shards[id].unit(id), nil)
		return true
	})
	list := make([]Ownership, 0, sorted.AsMap(&all).Len())
	for _, unit := range sorted.AsMap(&all).Keys() {
		list = append(list, b.Ownership(unit))
	}
	return list
}

// Member describes a shard that a placement unit must have.
type Member struct {
	ID api.ShardID
	api.OpenShard
	Floor uint64 // where its counters begin if it has to be created
}

// ForceOwnership sets a unit's role to Active, HandedOver or Gone, whatever it was before. It is not a log operation: recovery calls
// it when no other replica of this state is left.
//
// An owner keeps its messages, unless it was still being seeded. Missing members are created empty.
func (b *Broker) ForceOwnership(want Ownership, members []Member, out *Output) {
	out.reset()
	t, hasOwnership := sorted.AsMap(&b.ownerships).Get(want.Unit)
	if !hasOwnership {
		t = &ownership{id: want.Unit, role: Active}
		sorted.AsMap(&b.ownerships).Set(t.id, t)
	}
	if want.Role == Gone || t.role == Seeding {
		b.vacate(t, out)
	}
	switch {
	case t.role == Following && want.Role == Active:
		b.current = currentChange{}
		b.takeOver(t, b.SumOf(t.id), out)
	case t.role == Gone:
		t.since = b.index
	case want.Role == HandedOver && t.serves():
		t.role = Shipping
		_, _ = b.handOverToCopy(t, t.epoch, out) // cannot fail in the role Shipping
	}
	resumes := t.role == HandedOver && want.Role == Active
	t.enter(want.Epoch)
	t.role, t.aborted, t.sealed, t.hashRange = want.Role, want.Aborted, want.Sealed, want.HashRange
	for i := range members {
		b.ensureMember(t, &members[i])
	}
	for _, m := range b.members(t.id) {
		m.shard.ownership = t
		m.shard.DivideLimit(t.hashRange.Count)
		if resumes {
			b.resume(m.id, m.shard)
		}
	}
}

// ensureMember creates a shard of a unit, or updates its attributes if they are older than m's.
func (b *Broker) ensureMember(t *ownership, m *Member) {
	if s := b.shards[m.ID]; s != nil {
		b.adjust(m.ID, s, (*api.SetShard)(&m.OpenShard))
		return
	}
	if m.ID != t.id {
		b.clearTombstone(m.ID)
	}
	b.insert(m.ID, &shard{Shard: queue.NewAtFloor(m.ID.Ordinal(), m.Attributes, m.Floor), version: m.Version, sub: newSubscriber(m.Subscriber), saved: b.writers})
}
