package queue

import (
	"math"
	"slices"

	"github.com/tidwall/btree"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// kept lists messages that must stay on disk although the shard's state may not need them: those that a seed has delivered to a
// mirror ahead of their state, and those of a fork point. They have no effect on the results of queue operations.
type kept struct {
	lanes    sorted.Map[int64, keptLane]
	prepared sorted.Map[api.MsgID, PreparedMessage]
}

func (k *kept) copy() *kept {
	if k == nil {
		return nil
	}
	return &kept{sorted.CopyMap(&k.lanes), sorted.CopyMap(&k.prepared)}
}

func (k *kept) findPrepared(id api.MsgID) (PreparedMessage, bool) {
	if k == nil {
		return PreparedMessage{}, false
	}
	return sorted.AsMap(&k.prepared).Get(id)
}

func (k *kept) has(at command.LaneSeq) bool {
	if k == nil {
		return false
	}
	if at.Lane == PreparedLane {
		_, found := k.findPrepared(api.MsgID(at.Seq))
		return found
	}
	positions, _ := sorted.AsMap(&k.lanes).Get(at.Lane)
	return positions.has(at.Seq)
}

func (s *Shard) makeKept() *kept {
	if s.kept == nil {
		s.kept = new(kept)
	}
	return s.kept
}

// Keep records that the n messages from seq on are stored here, and returns how many of the first of them the shard already had. The
// positions of a lane must arrive in ascending order.
func (s *Shard) Keep(due int64, seq, n uint64) (had uint64) {
	l, _ := s.Lane(due)
	old, _ := sorted.AsMap(&s.makeKept().lanes).Get(due)
	from := max(seq, l.Tail, old.last.hi)
	if from >= seq+n || seq > maxPosition-n {
		return n
	}
	sorted.AsMap(&s.kept.lanes).Set(due, old.extended(span{from, seq + n}))
	return from - seq
}

// KeepPrepared records that a prepared message is stored here, and reports whether it is new.
func (s *Shard) KeepPrepared(h PreparedMessage) bool {
	if _, had := s.locationOf(h.ID); had {
		return false
	}
	sorted.AsMap(&s.makeKept().prepared).Set(h.ID, h)
	return true
}

// locationOf finds a prepared message in the state or among the kept messages.
func (s *Shard) locationOf(id api.MsgID) (PreparedMessage, bool) {
	if h, ok := s.findPrepared(id); ok {
		return h.public(), true
	}
	return s.kept.findPrepared(id)
}

// KeepLive replaces the kept messages with the positions that Live visits now.
func (s *Shard) KeepLive() {
	k := new(kept)
	var id int64
	var positions keptLane
	finishLane := func() {
		if positions.len() > 0 {
			sorted.AsMap(&k.lanes).Load(id, positions)
		}
		positions = keptLane{}
	}
	s.Live(func(lane int64, lo, hi uint64) bool {
		if lane != id {
			finishLane()
			id = lane
		}
		positions = positions.extended(span{lo, hi})
		return true
	})
	finishLane()
	s.kept = k
}

// ReleaseKept forgets all kept messages.
func (s *Shard) ReleaseKept() { s.kept = nil }

// Stored is like Live, but includes the kept messages. It copies none of them.
func (s *Shard) Stored(yield func(lane int64, lo, hi uint64) bool) {
	if s.kept == nil {
		s.Live(yield)
		return
	}
	out := spanJoiner{yield: yield}
	next := newKeptCursor(s.kept)
	s.Live(func(lane int64, lo, hi uint64) bool {
		for ; next.valid && next.before(lane, lo) && !out.stopped; next.advance() {
			out.add(next.lane(), next.span())
		}
		out.add(lane, span{lo, hi})
		return !out.stopped
	})
	for ; next.valid && !out.stopped; next.advance() {
		out.add(next.lane(), next.span())
	}
	out.flush()
}

// Stores reports for each position whether Stored or StoredPrepared visits it. Compaction may have removed every other message. It
// scans the in-flight messages once.
func (s *Shard) Stores(at []command.LaneSeq) []bool {
	stored := make([]bool, len(at))
	for i, state := range s.States(s.now, at) {
		stored[i] = state != "" || s.isRewindable(at[i]) || s.kept.has(at[i])
	}
	return stored
}

// isRewindable reports whether a rewind can restore the message at a position after it has been deleted.
func (s *Shard) isRewindable(at command.LaneSeq) bool {
	if !s.rewindEnabled() || at.Lane == PreparedLane {
		return false
	}
	l := s.findLane(at.Lane)
	return l != nil && at.Seq >= l.floor && at.Seq < l.tail && !l.purged().has(at.Seq)
}

// StoredPrepared is like EachPrepared, but includes the kept messages and has no defined order.
func (s *Shard) StoredPrepared(yield func(PreparedMessage) bool) {
	for h := range s.EachPrepared {
		if !yield(h) {
			return
		}
	}
	if s.kept != nil {
		sorted.AsMap(&s.kept.prepared).Scan(func(_ api.MsgID, h PreparedMessage) bool { return yield(h) })
	}
}

// neededWithKept implements Needed for a shard that has kept messages.
func (s *Shard) neededWithKept(yield func(lane int64, from uint64) bool) {
	var first btree.Map[int64, uint64]
	sorted.AsMap(&s.kept.lanes).Scan(func(lane int64, of keptLane) bool {
		first.Load(lane, of.at(0).lo)
		return true
	})
	s.Lanes(func(l LaneInfo) bool {
		if from, ok := first.Get(l.Lane); l.Needed < l.Tail && (!ok || l.Needed < from) {
			first.Set(l.Lane, l.Needed)
		}
		return true
	})
	first.Scan(yield)
}

// AppendKept appends the snapshot section that is written from level 2 on:
//
//	epoch base, n, n × (lane, spans), n, n × (id, index, slot, bytes, sent)
func (s *Shard) AppendKept(b []byte) []byte {
	b = appendNumbers(b, s.epochBase)
	if s.kept == nil {
		return append(b, 0, 0)
	}
	b = appendNumbers(b, uint64(sorted.AsMap(&s.kept.lanes).Len()))
	sorted.AsMap(&s.kept.lanes).Scan(func(lane int64, of keptLane) bool {
		b = appendSpans(appendNumbers(b, uint64(lane)), spans{list: append(slices.Clip(of.earlier), of.last)})
		return true
	})
	b = appendNumbers(b, uint64(sorted.AsMap(&s.kept.prepared).Len()))
	sorted.AsMap(&s.kept.prepared).Scan(func(_ api.MsgID, h PreparedMessage) bool {
		b = appendNumbers(b, uint64(h.ID), h.Index, uint64(h.Slot), uint64(h.Bytes), uint64(h.Sent))
		return true
	})
	return b
}

// ReadKept reads what AppendKept wrote.
func (s *Shard) ReadKept(r *codec.Reader) {
	s.epochBase = r.UpTo(s.sent)
	for n := r.Count(4); n > 0; n-- {
		lane, of := r.Int(), readSpans(r, 0, maxPosition)
		if of.n == 0 {
			r.Fail()
			return
		}
		last := len(of.list) - 1
		sorted.AsMap(&s.makeKept().lanes).Set(lane, keptLane{earlier: of.list[:last], last: of.list[last]})
	}
	for n := r.Count(5); n > 0; n-- {
		h := PreparedMessage{ID: api.MsgID(r.Uvarint()), Index: r.Uvarint(), Slot: readUint16(r), Bytes: uint32(r.UpTo(math.MaxUint32)), Sent: r.Int()}
		sorted.AsMap(&s.makeKept().prepared).Set(h.ID, h)
	}
}
