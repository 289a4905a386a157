package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/queue"
)

// prepare stores prepared messages. Their bodies are stored like those of a send. They have no positions yet, so the state keeps the
// location and size that a commit needs.
func (b *Broker) prepare(s *shard, batch *command.Batch, op *command.Op, c *api.Prepare, r *Result, out *Output) {
	b.sizes = b.sizes[:0]
	for i := range op.N {
		b.sizes = append(b.sizes, b.preparedBytes(batch, op.First+uint16(i), 1))
	}
	first, now := b.firstID(op), b.now(s, 0)
	r.Err = s.Prepare(now, first, b.sizes, c.Interval.Milliseconds(), c.Origin)
	if r.Err != nil {
		return
	}
	r.FirstSlot, r.N = op.First, op.N
	b.recordNewestID(s.ownership, op)
	if s.meter != nil {
		s.meter.Prepare(uint64(b.preparedBytes(batch, op.First, op.N)))
	}
	for i := 0; i < op.N && b.following != nil; i++ {
		id := first + api.MsgID(i)
		s.SetLocation(queue.PreparedMessage{ID: id, Index: b.index, Slot: op.First + uint16(i), Bytes: b.sizes[i], Sent: now})
		b.relocated(op.Shard, PreparedLane, uint64(id), id, out)
	}
}

// preparedBytes returns the size with which n prepared messages from a slot on count when they are committed.
func (b *Broker) preparedBytes(batch *command.Batch, slot uint16, n int) uint32 {
	if b.level < api.FeatureMeteredPrepares {
		return batch.BodyBytes(slot, n)
	}
	return batch.MeteredBytes(slot, n)
}

// decide commits or rolls back prepared messages. Each message gets its own result. A committed message gets a position that refers
// to the entry in which it was prepared.
func (b *Broker) decide(s *shard, id api.ShardID, c *api.Decide, r *Result, out *Output) {
	at := len(out.errors)
	for _, d := range c.Decisions {
		seq, h, err := s.Decide(b.now(s, 0), d.ID, d.Commit, c.Remember)
		if err == nil && d.Commit {
			b.put(event.Committed, 0, Placed{Shard: id, Seq: seq, Index: h.Index, Slot: h.Slot, N: 1, Bytes: h.Bytes, id: h.ID}, out)
		}
		out.errors = append(out.errors, err)
	}
	r.Errors = out.errors[at:len(out.errors):len(out.errors)]
}
