package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/queue"
)

func (b *Broker) send(s *shard, op *command.Op, c *api.Send, r *Result, out *Output) {
	if len(c.Numbers) > 0 && !s.allNew(c) {
		r.Err = api.ErrNotJoinable
		return
	}
	if c.Session.ID != 0 && len(c.Numbers) == 0 && b.repeated(s, c.Session, r) {
		b.recallStored(s, op, r, out)
		return
	}
	if c.RepeatOnly {
		r.Err = s.rejectRequest(c.Session)
		return
	}
	if room := s.Room(op.N); c.Joined && 0 < room && room < op.N {
		op = new(*op)
		op.N = room
	}
	if s.placesByKey(op) {
		r.Err = b.placeKeyed(s, op, c, r, out)
	} else {
		r.Err = b.placeSent(s, op, c, out)
	}
	if r.Err != nil {
		return
	}
	if c.Session.ID != 0 {
		b.recordSend(s, op, c)
	}
	r.FirstSlot, r.N = op.First, op.N
	b.recordNewestID(s.ownership, op)
}

// placeSent gives positions to all messages of a send, or to none if the shard has no room for all.
func (b *Broker) placeSent(s *shard, op *command.Op, c *api.Send, out *Output) *api.Error {
	if len(c.Delays) > 0 && s.Room(op.N) < op.N {
		return api.ErrHeapFull
	}
	n := op.N // messages that get their positions together
	if len(c.Delays) > 0 {
		n = 1
	}
	for i := range max(1, len(c.Delays)) {
		lane, seq, err := s.Send(b.now(s, 0), c.DelayOf(i).Milliseconds(), n)
		if err != nil {
			return err
		}
		b.put(event.Sent, 0, Placed{Shard: op.Shard, Lane: lane, Seq: seq, Slot: op.First + uint16(i), N: n, due: lane}, out)
	}
	return nil
}

// firstID returns the id of the first message that an operation stores.
func (b *Broker) firstID(op *command.Op) api.MsgID {
	if op.N == 0 {
		return api.NewMsgID(b.set, b.index, op.First)
	}
	return b.idOf(op.First)
}

// idOf returns the id of the message in a slot. Ids come from this set's log position, except at a copy or mirror, where the
// messages carry their original ids.
func (b *Broker) idOf(slot uint16) api.MsgID {
	if b.following != nil {
		return b.batch.OriginalID(slot)
	}
	return api.NewMsgID(b.set, b.index, slot)
}

// repeated fills in r and returns true if a session's send must not be stored: it is a duplicate, or the shard cannot tell whether
// it is.
func (b *Broker) repeated(s *shard, of api.Session, r *Result) bool {
	answer, known, err := s.LookupRequest(of)
	if known && answer == (queue.Sent{}) { // see rejectRequest
		err = ErrSessionEnded
	}
	r.Err = err
	r.Set, r.Index, r.FirstSlot, r.N = answer.Set, answer.Index, answer.Slot, answer.N
	return known || err != nil
}
