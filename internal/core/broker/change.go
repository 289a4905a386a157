package broker

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// Change holds the operations that one log entry applied to a placement unit, as a batch for the unit's copy or mirror. The batch
// has the unit's own time, and every message in it carries its id.
type Change struct {
	Data  []byte // nil: the entry did not change the unit
	Slots int
	Err   error // set if one of the messages is damaged
}

// changeBuilder builds the Change for one unit.
type changeBuilder struct {
	command.Builder
	unit     api.ShardID
	borrowed int // messages in a shared batch
	err      error
}

// changeBuilders has one builder for each of several units.
type changeBuilders struct {
	byUnit map[api.ShardID]*changeBuilder
	all    []*changeBuilder // the same builders, in the order in which they were added
}

// builderOf returns the builder of a unit, and first adds it to builders if necessary.
func (b *Broker) builderOf(builders *changeBuilders, unit api.ShardID) *changeBuilder {
	c := builders.byUnit[unit]
	if c == nil {
		c = &changeBuilder{unit: unit}
		c.Reset(command.Header{Level: b.level.ForReplication()})
		if builders.byUnit == nil {
			builders.byUnit = make(map[api.ShardID]*changeBuilder)
		}
		builders.byUnit[unit] = c
		builders.all = append(builders.all, c)
	}
	return c
}

// unitPart is the part of an operation that the copy or mirror of one unit must apply.
type unitPart struct {
	unit    api.ShardID
	op      command.Op
	indexes []uint16 // of its messages in the whole operation
}

// ExtractChanges returns the changes that a batch made to the wanted units. The batch must be the one just applied, and out its
// output.
func (b *Broker) ExtractChanges(batch *command.Batch, out *Output, wanted func(api.ShardID) bool) map[api.ShardID]Change {
	var builders changeBuilders
	var messages []command.Stored
	var parts []unitPart
	var op command.Op
	for i, ops := 0, batch.Ops(); ops.Next(&op); i++ {
		parts = b.appendParts(parts[:0], &op, &out.Results[i], wanted)
		for _, part := range parts {
			c := b.builderOf(&builders, part.unit)
			messages, c.err = b.appendWithIDs(messages[:0], batch, op.First, part.indexes, c.err)
			if c.err == nil {
				c.AddStored(part.op, messages)
			}
		}
	}
	changes := make(map[api.ShardID]Change, len(builders.all))
	for _, c := range builders.all {
		changes[c.unit] = Change{c.Finish(b.TimeOf(c.unit, b.time)), c.Slots(), c.err}
	}
	return changes
}

// appendParts appends the parts of an applied operation that are for wanted units.
func (b *Broker) appendParts(list []unitPart, op *command.Op, r *Result, wanted func(api.ShardID) bool) []unitPart {
	if r.Shipped != 0 && wanted(r.Shipped) {
		list = append(list, unitPart{r.Shipped, *op, slotsOf(op.N)})
	}
	for _, unit := range b.unitsOf(op.Call, r) {
		if wanted(unit) {
			own, indexes := b.sharesOf(unit, op.Call.(*api.Spread), r)
			part := command.Op{Call: own, By: op.By, Keys: selectKeys(op, indexes)}
			list = append(list, unitPart{unit, part, indexes})
		}
	}
	return list
}

// appendWithIDs appends the messages in the slots first+slots[i], each with its id. It does nothing if err is already set.
func (b *Broker) appendWithIDs(list []command.Stored, batch *command.Batch, first uint16, slots []uint16, err error) ([]command.Stored, error) {
	for i := 0; i < len(slots) && err == nil; i++ {
		var m command.Stored
		m, err = batch.Message(first + slots[i])
		list = append(list, m.WithID(api.NewMsgID(b.set, b.index, first+slots[i])))
	}
	return list, err
}

func slotsOf(n int) []uint16 {
	slots := make([]uint16, n)
	for i := range slots {
		slots[i] = uint16(i)
	}
	return slots
}

// unitsOf lists the units that received shares of a Spread and must pass them to a copy or mirror.
func (b *Broker) unitsOf(call api.Call, r *Result) (list []api.ShardID) {
	for _, i := range r.ShippedShares {
		if t := b.ownershipOf(call.(*api.Spread).Shares[i].Shard); t != nil {
			list = append(list, t.id)
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// sharesOf returns a Spread with only the shares for one unit, and the indexes of their messages in the original Spread.
func (b *Broker) sharesOf(unit api.ShardID, all *api.Spread, r *Result) (own *api.Spread, places []uint16) {
	own = &api.Spread{Delay: all.Delay}
	renumbered := make(map[uint16]uint16)
	for _, i := range r.ShippedShares {
		share := all.Shares[i]
		if t := b.ownershipOf(share.Shard); t == nil || t.id != unit {
			continue
		}
		share.Indexes = nil
		for _, place := range all.Shares[i].Indexes {
			if _, has := renumbered[place]; !has {
				renumbered[place], places = uint16(len(places)), append(places, place)
			}
			share.Indexes = append(share.Indexes, renumbered[place])
		}
		own.Shares = append(own.Shares, share)
	}
	return own, places
}
