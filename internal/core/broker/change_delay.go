package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
)

// changeDelay applies a ChangeDelay. It does not depend on the feature level in force, so a copy or mirror applies it as its owner did.
func (b *Broker) changeDelay(s *shard, op *command.Op, c *api.ChangeDelay, out *Output) *api.Error {
	if len(c.Positions) == 0 {
		return api.ErrParameters
	}
	first := command.LaneSeq(c.Positions[0])
	switch {
	case c.Due && op.N == 0:
		s.ReleaseHeld(first)
	case !c.Due && !s.IsDelayed(first):
		return api.ErrNotDelayed
	case c.Cancel && !c.Due:
		s.Cancel(first, c.FreeGroup)
	case op.N == 0:
		return s.RescheduleInGroup(first, c.Delay.Milliseconds())
	default:
		b.requeue(s, op, c, out)
	}
	return nil
}

// requeue gives the operation's messages new positions in place of their old ones. It skips the messages that have left meanwhile.
func (b *Broker) requeue(s *shard, op *command.Op, c *api.ChangeDelay, out *Output) {
	for i, at := range c.Positions {
		to, ok := s.Requeue(command.LaneSeq(at), op.KeysAt(i).Group, c.Delay.Milliseconds())
		if !ok {
			continue
		}
		s.adopts = true
		slot := op.First + uint16(i)
		b.put(event.Requeued, 0, Placed{
			Shard: op.Shard, Lane: to.Lane, Seq: to.Seq, Slot: slot, N: 1, Time: b.now(s, 0), id: b.batch.OriginalID(slot), due: api.DueTimeOf(to.Lane),
		}, out)
	}
}

// NeedsIDEntries reports whether the message index must find these messages by their ids: they are delayed, or have been stored again
// and may be. A copy gets its messages before it knows their delays.
func (p *Placed) NeedsIDEntries() bool {
	return p.Index == 0 && (p.due != 0 || p.Time != 0 && p.Lane != 0)
}

// NextHeld returns when the first delayed message of a shard becomes due that must then join its group, or 0 if there is none.
func (b *Broker) NextHeld(id api.ShardID) int64 {
	if s := b.shards[id]; s != nil {
		return s.ownership.toSetTime(s.NextHeld())
	}
	return 0
}

// HeldDue returns up to limit messages of a shard that are due by now and must join their groups, the earliest first.
func (b *Broker) HeldDue(id api.ShardID, now int64, limit uint64) []api.Span {
	if s := b.shards[id]; s != nil {
		return s.HeldDue(b.now(s, now), limit)
	}
	return nil
}

// LastDelayedLane returns a lane of the shard after which no message is delayed, or 0 if none is.
func (b *Broker) LastDelayedLane(id api.ShardID) int64 {
	s := b.shards[id]
	if s.ownership != nil && s.ownership.role == Seeding { // its delays are not known yet
		return api.PreparedLane
	}
	return s.LastDelayedLane()
}
