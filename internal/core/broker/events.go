package broker

import (
	"cmp"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

// eventsOf returns the list that collects the events which a caller causes in a shard, or nil if they are not traced.
func (b *Broker) eventsOf(id api.ShardID, by api.Caller, out *Output) *event.List {
	if b.level < featureTracing || id.Internal() || b.following != nil || b.IsHistory(id) {
		return nil
	}
	out.events.Shard, out.events.Epoch, out.events.By = id, b.ownershipOf(id).eventEpoch(), by
	return &out.events
}

// eventEpoch returns the Epoch for a unit's events. Both sets of a move have the same relocation epoch, so the result orders the
// source before the target. t may be nil.
func (t *ownership) eventEpoch() uint64 {
	switch {
	case t == nil:
		return 0
	case t.role == Shipping:
		return 2*t.epoch - 1
	}
	return 2 * t.epoch
}

// put reports that messages have received positions, and emits an event of the kind how. from is their source shard, if any.
func (b *Broker) put(how event.Kind, from api.ShardID, p Placed, out *Output) {
	if p.N == 0 {
		return
	}
	b.countStored(&p)
	p.Now = b.TimeOf(p.Shard, b.time)
	if b.following != nil {
		b.placeCopies(p, out)
		return
	}
	out.Placed = append(out.Placed, p)
	events := b.eventsOf(p.Shard, b.caller, out)
	e := event.Event{Kind: how, Lane: p.Lane, Seq: p.Seq, N: uint64(p.N), ID: api.NewMsgID(b.set, b.index, p.Slot), Other: from}
	switch {
	case events == nil:
	case p.Index != 0:
		e.ID = cmp.Or(p.id, api.NewMsgID(b.set, p.Index, p.Slot))
		events.Add(e)
	case how == event.Arrived: // each message has its own original id
		e.Until = p.due
		for i := range p.N {
			e.Seq, e.N, e.ID = p.Seq+uint64(i), 1, b.batch.OriginalID(p.Slot+uint16(i))
			if api.DueTimeOf(p.Lane) != 0 && b.Level() >= featureArrivalSlots {
				e.SetSlot(p.Slot + uint16(i))
			}
			events.Add(e)
		}
	default:
		e.ID, e.Until = cmp.Or(p.id, e.ID), p.due
		if how == event.Requeued && p.due != 0 { // at any level, because no release shows this event
			e.SetSlot(p.Slot)
		}
		events.Add(e)
	}
}

// convertEventTimes converts the times in the events of a shard with its own clock to the set's time.
func (t *ownership) convertEventTimes(id api.ShardID, events []event.Event) {
	if t.skew() == 0 {
		return
	}
	for i := range events {
		if events[i].Shard == id {
			events[i].Until = t.toSetTime(events[i].Until)
		}
	}
}
