package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// SharedChanges are the changes that one log entry made to units which received some of the same messages. The changes
// borrow all their messages from one batch, which has them in the order of the entry.
type SharedChanges struct {
	Messages *command.SharedBatch
	Slots    int                    // of Messages
	Changes  map[api.ShardID]Change // the Slots of a change are those that it borrows
}

// ExtractSharedChanges is ExtractChanges for only those wanted units that have received a message together with another
// wanted unit. It returns nil if there are none, or if a message is damaged; ExtractChanges then says whose it is.
func (b *Broker) ExtractSharedChanges(batch *command.Batch, out *Output, wanted func(api.ShardID) bool) *SharedChanges {
	builders := b.buildersOfSharingUnits(batch, out, wanted)
	if len(builders.all) == 0 {
		return nil
	}
	shares := func(unit api.ShardID) bool { return builders.byUnit[unit] != nil }
	var messages []command.Stored
	var parts []unitPart
	var op command.Op
	for i, ops := 0, batch.Ops(); ops.Next(&op); i++ {
		parts = b.appendParts(parts[:0], &op, &out.Results[i], shares)
		needed, slotOf := numberMessages(parts, op.N, len(messages))
		var err error
		messages, err = b.appendWithIDs(messages, batch, op.First, needed, nil)
		if err != nil {
			return nil
		}
		for _, part := range parts {
			slots := make([]uint16, len(part.indexes))
			for k, index := range part.indexes {
				slots[k] = slotOf[index]
			}
			builders.byUnit[part.unit].AddBorrowing(part.op, slots)
			builders.byUnit[part.unit].borrowed += len(slots)
		}
	}
	shared := &SharedChanges{
		Messages: command.NewSharedBatch(b.level, b.index, messages),
		Slots:    len(messages),
		Changes:  make(map[api.ShardID]Change, len(builders.all)),
	}
	for _, c := range builders.all {
		shared.Changes[c.unit] = Change{Data: c.Finish(b.TimeOf(c.unit, b.time)), Slots: c.borrowed}
	}
	return shared
}

// buildersOfSharingUnits returns an empty builder for each unit that ExtractSharedChanges covers.
func (b *Broker) buildersOfSharingUnits(
	batch *command.Batch, out *Output, wanted func(api.ShardID) bool,
) (builders changeBuilders) {
	if !out.spreadToSeveral() {
		return builders
	}
	firstUnit := make([]api.ShardID, batch.Slots) // by slot
	var op command.Op
	for i, ops := 0, batch.Ops(); ops.Next(&op); i++ {
		for _, k := range out.Results[i].ShippedShares {
			share := &op.Call.(*api.Spread).Shares[k]
			t := b.ownershipOf(share.Shard)
			if t == nil || !wanted(t.id) {
				continue
			}
			for _, index := range share.Indexes {
				switch first := &firstUnit[op.First+index]; *first {
				case 0, t.id:
					*first = t.id
				default:
					b.builderOf(&builders, *first)
					b.builderOf(&builders, t.id)
				}
			}
		}
	}
	return builders
}

// spreadToSeveral reports whether a Spread of the batch has several shares for copies or mirrors.
func (o *Output) spreadToSeveral() bool {
	for i := range o.Results {
		if len(o.Results[i].ShippedShares) > 1 {
			return true
		}
	}
	return false
}

// numberMessages returns the ascending indexes of those of an operation's n messages that the parts need. slotOf gives
// them consecutive slots from first on.
func numberMessages(parts []unitPart, n, first int) (needed, slotOf []uint16) {
	isNeeded := make([]bool, n)
	for _, part := range parts {
		for _, index := range part.indexes {
			isNeeded[index] = true
		}
	}
	slotOf = make([]uint16, n)
	for index := range uint16(n) {
		if isNeeded[index] {
			slotOf[index] = uint16(first + len(needed))
			needed = append(needed, index)
		}
	}
	return needed, slotOf
}

// HasArrivals reports whether a shard has received messages from other shards. Only then can it share a stored message
// with another placement unit.
func (b *Broker) HasArrivals(id api.ShardID) bool {
	s := b.shards[id]
	return s != nil && len(s.arrivalList()) > 0
}
