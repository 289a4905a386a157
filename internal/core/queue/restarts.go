package queue

import (
	"cmp"
	"iter"
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// The retention of a subscription's message begins again when it fails, and when it is redriven. That is a retention
// restart. A time for each message would take too much memory. So times are rounded up, and a record also covers the
// positions between its messages. Both can only keep a message longer.

// restart says that the retention of a lane's positions [lo, hi) began again at a time.
//
// Invariant: restarts are not empty and do not overlap, and those of a lane lie above its low watermark.
type restart struct {
	lane int64
	span
	at int64 // 0 only in a result of ages.pieces: these positions have no restart

	redriven bool // it also applies to the messages that are not failed
}

// restartsPerRetention is the number of different times within one retention period, and so about the number of
// restarts in the lane of an endpoint that always fails.
const restartsPerRetention = 1024

func newRestarts() *sorted.Tree[restart] {
	return sorted.NewTree(func(a, b restart) bool {
		return cmp.Or(cmp.Compare(a.lane, b.lane), cmp.Compare(a.hi, b.hi)) < 0
	})
}

// weight counts the restarts. a may be nil.
func (a *ages) weight() int {
	if a == nil || a.restarts == nil {
		return 0
	}
	return sorted.AsTree(a.restarts).Len()
}

// restartFrom returns the lane's first restart that has a position at or after seq. a may be nil.
func (a *ages) restartFrom(lane int64, seq uint64) (r restart, found bool) {
	if a.weight() > 0 {
		sorted.AsTree(a.restarts).Ascend(restart{lane: lane, hi: seq + 1}, func(next restart) bool {
			r, found = next, next.lane == lane
			return false
		})
	}
	return r, found
}

// restartBelow returns the lane's last restart that ends at or before seq.
func (a *ages) restartBelow(lane int64, seq uint64) (r restart, found bool) {
	sorted.AsTree(a.restarts).Descend(restart{lane: lane, hi: seq}, func(previous restart) bool {
		r, found = previous, previous.lane == lane
		return false
	})
	return r, found
}

// pieces divides the positions [lo, hi) of a lane into their restarts and the gaps between them. The caller may change
// the restarts up to the end of the piece that it was given.
func (a *ages) pieces(lane int64, lo, hi uint64) iter.Seq[restart] {
	return func(yield func(restart) bool) {
		for lo < hi {
			piece := restart{lane: lane, lo: lo, hi: hi}
			switch r, found := a.restartFrom(lane, lo); {
			case !found:
			case r.lo > lo:
				piece.hi = min(hi, r.lo)
			default:
				piece.hi = min(hi, r.hi)
				piece.at = r.at
				piece.redriven = r.redriven
			}
			if !yield(piece) {
				return
			}
			lo = piece.hi
		}
	}
}

// cut removes the positions [lo, hi) of a lane from the restarts. a may be nil.
func (a *ages) cut(lane int64, lo, hi uint64) {
	for {
		r, found := a.restartFrom(lane, lo)
		if !found || r.lo >= hi || lo >= hi {
			return
		}
		tree := sorted.AsTree(a.restarts)
		tree.Delete(r)
		if r.lo < lo {
			tree.Set(restart{lane, span{r.lo, lo}, r.at, r.redriven})
		}
		if hi < r.hi {
			tree.Set(restart{lane, span{hi, r.hi}, r.at, r.redriven})
		}
	}
}

// restartRetention makes the retention of messages begin now, if the shard records ages.
func (s *Shard) restartRetention(lane int64, p span, redriven bool) {
	a := s.ages
	if a == nil {
		return
	}
	if a.restarts == nil {
		a.restarts = newRestarts()
	}
	step := max(s.attributes.Value().MsgRetention.Milliseconds()/restartsPerRetention, 1)
	r := restart{lane, p, (s.now/step + 1) * step, redriven}
	a.cut(lane, p.lo, p.hi)
	tree := sorted.AsTree(a.restarts)
	for {
		previous, found := a.restartBelow(lane, r.lo)
		// Without failed messages, what the cut has left below r would only keep the others from joining.
		isRemainder := found && previous.hi == r.lo && !s.failed.within(lane, previous.span)
		if !found || (previous.at != r.at && !isRemainder) {
			break
		}
		tree.Delete(previous)
		r.lo = previous.lo
		r.redriven = r.redriven || previous.redriven
	}
	if next, found := a.restartFrom(lane, r.hi); found && next.at == r.at {
		r.hi = next.hi // Set replaces it
		r.redriven = r.redriven || next.redriven
	}
	tree.Set(r)
}

// RestartedAt returns when a redrive restarted the retention of a message that is not failed, or 0. The time may be
// slightly in the future.
func (s *Shard) RestartedAt(at command.LaneSeq) int64 {
	if r, found := s.ages.restartFrom(at.Lane, at.Seq); found && r.lo <= at.Seq && r.redriven {
		return r.at
	}
	return 0
}

// PendingAfterRestart returns a lane's cursor. If a redrive has moved the cursor back, it returns the first pending
// position behind those messages, or the tail.
func (s *Shard) PendingAfterRestart(l *LaneInfo) uint64 {
	r, found := s.ages.restartFrom(l.Lane, l.Cursor)
	if !found || r.lo > l.Cursor || !r.redriven {
		return l.Cursor
	}
	if skip := s.findLane(l.Lane).skip(); skip.has(r.hi) {
		return skip.firstFrom(r.hi).hi
	}
	return r.hi
}

// retentionEnded is the failure of a message that has waited for its endpoint throughout its retention.
var retentionEnded = command.Fail{Reason: api.DiscardUndeliverable, Cause: "the retention ended before the delivery"}

// isDelivering reports whether a subscription has messages that were given to its endpoint, and not accepted yet.
func (s *Shard) isDelivering() bool {
	return s.failed != nil || s.flights.len() > 0 || s.returned.n > 0
}

// expireFailed expires the lane's failed messages below low whose retention began at or before the time before, and
// ends those restarts for all other messages too. If a message failed before the shard recorded ages, its retention
// restarts now.
func (s *Shard) expireFailed(l *lane, low uint64, before int64) {
	for piece := range s.ages.pieces(l.id, l.low, low) {
		switch {
		case piece.at == 0 && s.failed.within(l.id, piece.span):
			s.restartRetention(l.id, s.failed.bounds(l.id, piece.span), false)
		case piece.at != 0 && piece.at <= before:
			s.removeFailed(api.Span{Lane: l.id, Seq: piece.lo, N: piece.hi - piece.lo}, event.Expired)
			s.ages.cut(l.id, piece.lo, piece.hi)
		}
	}
}

// firstRedriven returns the position of the lane's first message below limit that is not failed and may have been
// redriven, or limit. Expiry waits there, so the later messages are kept until that one has left or its retention has
// ended. oldest is the position of the first message that is not failed, if that is below first.
func (s *Shard) firstRedriven(l *lane, limit uint64) (first, oldest uint64) {
	first, oldest = limit, limit
	see := func(p span) {
		if p.lo >= first {
			return
		}
		oldest = min(oldest, p.lo)
		for piece := range s.ages.pieces(l.id, p.lo, min(p.hi, first)) {
			if piece.redriven {
				first = piece.lo
				return
			}
		}
	}
	see(span{l.cursor, l.tail})
	if l.live > 0 && l.oldest < limit {
		s.eachLive(l, s.flightsOf, see)
	}
	return first, oldest
}

// Restarts describes how the restarts of a lane keep a watermark from taking effect.
type Restarts struct {
	Any       bool   // one is below the watermark
	Earliest  int64  // the earliest time among those that have not ended
	Reach     uint64 // the watermark, or the position of a redriven message at which expiry waits
	Unchanged bool   // the watermark would change nothing
}

// RestartsBelow is for the leader that is about to raise a lane's low watermark, with Expire.FailedBefore.
func (s *Shard) RestartsBelow(lane int64, low uint64, before int64) Restarts {
	result := Restarts{Earliest: math.MaxInt64, Reach: low}
	if r, found := s.ages.restartFrom(lane, 0); !found || r.lo >= low {
		return result
	}
	l := s.findLane(lane)
	if l == nil {
		return result
	}
	result.Any = true
	changes := false
	for piece := range s.ages.pieces(lane, l.low, low) {
		switch {
		case piece.at == 0:
			changes = changes || s.failed.within(lane, piece.span)
		case piece.at <= before:
			changes = true
		default:
			result.Earliest = min(result.Earliest, piece.at)
		}
	}
	first, oldest := s.firstRedriven(l, low)
	result.Reach = first
	result.Unchanged = !changes && oldest >= first && l.low >= min(first, s.failed.first(lane))
	return result
}

// appendRestarts appends the restarts to a snapshot:
//
//	n, n × (lane - previous, lo, hi - lo, at, redriven)
func (a *ages) appendRestarts(b []byte) []byte {
	b = appendNumbers(b, uint64(a.weight()))
	if a.restarts == nil {
		return b
	}
	lane := int64(0)
	sorted.AsTree(a.restarts).Scan(func(r restart) bool {
		b = appendBool(appendNumbers(b, uint64(r.lane-lane), r.lo, r.hi-r.lo, uint64(r.at)), r.redriven)
		lane = r.lane
		return true
	})
	return b
}

func (a *ages) readRestarts(in *codec.Reader) {
	var last restart
	for n := in.Count(5); n > 0; n-- {
		r := restart{lane: last.lane + int64(in.UpTo(math.MaxInt64)), lo: sum(in, 0)}
		r.hi = sum(in, r.lo)
		r.at = in.Int()
		r.redriven = in.Bool()
		ascends := r.lane > last.lane || (r.lane == last.lane && r.lo >= last.hi)
		if !ascends || r.hi <= r.lo || r.at <= 0 {
			in.Fail()
			return
		}
		if a.restarts == nil {
			a.restarts = newRestarts()
		}
		sorted.AsTree(a.restarts).Load(r)
		last = r
	}
}
