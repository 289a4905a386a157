package broker

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/queue"
)

// A topic keeps its timed sessions in its deduplication shard. Only a stored request changes a timed session, so a
// repeated or refused publish needs no shard, and is nothing that a copy or mirror must apply.

// answersRepeat fills in r and returns true if a publish must not be stored; see repeated. It reads no subscription,
// because a repeat gets the first result whatever has become of them.
func (b *Broker) answersRepeat(op *command.Op, c *api.Publish, r *Result, out *Output) bool {
	s := b.shards[dedupShardOf(op.Shard)]
	if !c.Session.Timed() || s == nil || !b.repeated(s, c.Session, r) {
		return false
	}
	if c.Deduplicates() {
		b.recallStored(s, op, r, out)
	}
	if first, _, _ := s.LookupRequest(c.Session); r.Err == nil && first.Unmatched != "" {
		b.recallUnmatched(first, r, out)
	}
	return true
}

// recallUnmatched is reportDiscarded for a repeated publish.
func (b *Broker) recallUnmatched(first queue.Sent, r *Result, out *Output) {
	if r.Stored == nil {
		at := len(out.stored)
		for i := range first.N {
			id := api.NewMsgID(cmp.Or(first.Set, b.set), first.Index, first.Slot+uint16(i))
			out.stored = append(out.stored, Stored{ID: id})
		}
		r.Stored = out.stored[at:len(out.stored):len(out.stored)]
	}
	for i := range min(len(r.Stored), 8*len(first.Unmatched)) {
		if first.Unmatched[i/8]>>(i%8)&1 != 0 {
			r.Stored[i] = Stored{}
		}
	}
}

// recordPublish remembers an accepted publish in its session. It may add a shard to the topic, so it comes after all
// other uses of the filters' results.
func (b *Broker) recordPublish(op *command.Op, c *api.Publish, out *Output) {
	if !c.Session.Timed() {
		return
	}
	sent := b.sentAt(op.First, op.N)
	if c.ReportUnmatched && len(b.discarded) > 0 {
		bits := make([]byte, (op.N+7)/8)
		for _, slot := range b.discarded {
			i := slot - op.First
			bits[i/8] |= 1 << (i % 8)
		}
		sent.Unmatched = string(bits)
	}
	id, s := b.openDedupShard(op.Shard)
	b.touch(id, s, out, func() { s.RecordRequest(c.Session, sent) })
}

// sentAt returns the result of a request whose n messages begin at a slot of the current batch.
func (b *Broker) sentAt(slot uint16, n int) queue.Sent {
	if b.following == nil {
		return queue.Sent{Index: b.index, Slot: slot, N: n}
	}
	id := api.NewMsgID(b.set, b.index, slot)
	if n > 0 {
		id = b.idOf(slot)
	}
	return queue.Sent{Set: id.Set(), Index: id.Index(), Slot: id.Slot(), N: n}
}

// recordSend remembers the stored messages of a send in its session.
func (b *Broker) recordSend(s *shard, op *command.Op, c *api.Send) {
	if len(c.Numbers) == 0 {
		s.RecordRequest(c.Session, b.sentAt(op.First, op.N))
		return
	}
	for i := range op.N {
		s.RecordRequest(c.Request(i), b.sentAt(op.First+uint16(i), 1))
	}
}

// allNew reports whether the requests of a joined send differ, and the shard has certainly stored none of them.
func (s *shard) allNew(c *api.Send) bool {
	for i := range c.Numbers {
		if _, known, err := s.LookupRequest(c.Request(i)); known || err != nil {
			return false
		}
	}
	numbers := slices.Clone(c.Numbers)
	slices.Sort(numbers)
	return len(slices.Compact(numbers)) == len(c.Numbers)
}
