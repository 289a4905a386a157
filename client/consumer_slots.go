package client

import (
	"math"
	"time"
)

// slots counts how many more messages a Consumer may hold, and how many of them it may ask for at once. A message has
// a slot from its receive until its delete is sent, or its other result is reported.
type slots struct {
	usual int // Concurrency plus Prefetch
	extra int // by how much the prefetch has grown; 0 unless there is a backlog
	free  int // of usual plus extra; negative after the prefetch has shrunk

	asked     int // slots that receives in flight have taken
	polling   int // those of them whose receives may wait for a message; at most usual
	processed int // free slots whose messages were processed during the backlog
	replacing int // such slots that receives in flight have taken

	repeated exposure // messages that are not on their first delivery; the limit is usual
	last     exposure // those of them that are on their last; see Consumer.maxLastDeliveries

	returning int // slots of messages that are being released; no receive begins until it is 0
	bytes     int // of the messages in all slots

	// paused is set from the release of the waiting messages until a handler is free. No receive begins meanwhile.
	paused bool

	// window is the limit for replacing. It is 0 unless the latest receive has shown a backlog.
	window int

	// took estimates the round trip of a receive, from the latest one that has returned messages; 0: there was none.
	took time.Duration
}

// exposure limits how many messages of some kind a crash can meet. Any message that a receive in flight has asked for
// may be of that kind. The limit applies only while the Consumer holds such a message, because only then can the
// message that has crashed it before do so again.
type exposure struct{ held, limit int }

// room returns how many more messages may be asked for. It is negative if too many are.
func (e exposure) room(asked int) int {
	if e.held == 0 {
		return math.MaxInt
	}
	return e.limit - e.held - asked
}

// claim is the slots of one receive.
type claim struct {
	n, replacing int
	waits        bool // the receive is a long poll
}

// room returns how many slots a receive may take now.
func (s *slots) room() int {
	if s.paused || s.returning > 0 {
		return 0
	}
	return max(min(s.free, s.repeated.room(s.asked), s.last.room(s.asked)), 0)
}

// exposesTooMany reports whether an exposure is above its limit. No handler begins meanwhile. That ends without a wait
// for new messages, because admit and room leave space for the long polls.
func (s *slots) exposesTooMany() bool { return min(s.repeated.room(s.asked), s.last.room(s.asked)) < 0 }

// count adds n to the exposures that a message belongs to.
func (s *slots) count(d *delivery, n int) {
	if d.repeated() {
		s.repeated.held += n
	}
	if d.last {
		s.last.held += n
	}
}

// replaceable returns the number of processed messages that a receive may replace now.
func (s *slots) replaceable() int { return max(min(s.processed, s.window-s.replacing, s.room()), 0) }

// take takes up to fresh free slots, and more to replace processed messages. The total is at most limit. A receive
// with fresh slots is a long poll, unless the long polls would then have more than the usual slots.
func (s *slots) take(fresh, limit int) claim {
	n := min(fresh+s.replaceable(), s.room(), limit)
	c := claim{n: n, replacing: max(n-fresh, 0), waits: fresh > 0 && s.polling+n <= s.usual}
	s.free -= n
	s.asked += n
	if c.waits {
		s.polling += n
	}
	s.replacing += c.replacing
	s.processed = max(min(s.processed-c.replacing, s.free), 0)
	return c
}

// answered ends a claim, whose receive has returned these messages after this time.
func (s *slots) answered(c claim, some []*delivery, took time.Duration) {
	s.free += c.n - len(some)
	s.asked -= c.n
	if c.waits {
		s.polling -= c.n
	}
	s.replacing -= c.replacing
	bytes := 0
	for _, d := range some {
		bytes += d.size
	}
	s.bytes += bytes
	if len(some) > 0 {
		s.took = took
	}
	// A slow response means a full link or a busy service. More receives would only wait there, while their locks run.
	if len(some) < min(c.n, MaxBatch) || took >= maxMargin {
		s.window = 0
		s.processed = 0
		s.setExtra(0)
		return
	}
	size := bytes/len(some) + 1
	s.window = maxReplacingBytes / size
	s.setExtra(min(s.extra, s.extraForBytes(size)))
}

// extraForBytes returns the largest extra with which the messages stay within maxPrefetchBytes, if the next have this
// size.
func (s *slots) extraForBytes(size int) int {
	filled := s.usual + s.extra - s.free - s.asked
	return max(filled+(maxPrefetchBytes-s.bytes)/size-s.usual, 0)
}

// admit separates the messages that a receive has returned into those to keep and those to release. Only first
// deliveries may fill the extra slots.
func (s *slots) admit(some []*delivery) (kept, surplus []*delivery) {
	kept = some[:0]
	for _, d := range some {
		s.count(d, 1)
		if s.paused || (d.repeated() && s.repeated.room(s.polling) < 0) || (d.last && s.last.room(s.polling) < 0) {
			surplus = append(surplus, d)
		} else {
			kept = append(kept, d)
		}
	}
	return kept, surplus
}

// release frees the slot of a message, unless that was done before. A processed first delivery adds an extra slot, up
// to maxExtra, so the prefetch doubles with each round trip. A failure removes a batch of them.
func (s *slots) release(d *delivery, maxExtra int) {
	if d.slotReleased {
		return
	}
	d.slotReleased = true
	s.free++
	s.bytes -= d.size
	s.count(d, -1)
	if d.returned {
		s.returning--
	}
	switch {
	case d.err != nil:
		s.setExtra(max(s.extra-MaxBatch, 0))
	case s.window == 0:
	case !d.repeated() && s.extra < maxExtra:
		s.setExtra(s.extra + 1)
		s.processed += 2
	default:
		s.processed++
	}
}

func (s *slots) setExtra(extra int) {
	s.free += extra - s.extra
	s.extra = extra
}

// deleted records the duration of a delete. Without a backlog, the latest receive has also waited for its messages, so
// the delete is the better estimate of a round trip.
func (s *slots) deleted(took time.Duration) {
	if s.window == 0 {
		s.took = min(s.took, took)
	}
}
