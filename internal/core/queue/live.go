package queue

import (
	"cmp"
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// Live visits the positions whose messages may still be needed: those that can be delivered, redriven, moved to the dead-letter queue or
// restored by a rewind. It visits maximal spans [lo, hi), by lane and ascending within a lane, until yield returns
// false. Any other position is gone for good. Prepared messages have no positions; EachPrepared visits them.
//
// The cost is linear in the number of lanes and of in-flight, returned and dead messages.
func (s *Shard) Live(yield func(lane int64, lo, hi uint64) bool) {
	listed := s.liveRuns()
	s.allLanes(func(l *lane) bool {
		n := 0
		for n < len(listed) && listed[n].lane <= l.id {
			n++
		}
		if n == 0 && l.holes == nil && s.failed.first(l.id) == noFailed { // a million groups must not each allocate
			lo := l.cursor
			if s.rewindEnabled() {
				lo = l.floor
			}
			return lo >= l.tail || yield(l.id, lo, l.tail)
		}
		live := s.liveOf(l, listed[:n])
		listed = listed[n:]
		for _, p := range live.list {
			if !yield(l.id, p.lo, p.hi) {
				return false
			}
		}
		return true
	})
}

// liveOf returns the positions of one lane that Live visits. listed holds the lane's in-flight, returned and dead messages.
func (s *Shard) liveOf(l *lane, listed []run) spans {
	list := make([]span, 0, len(listed)+1)
	for _, r := range listed {
		list = append(list, span{r.seq, r.seq + r.n})
	}
	used := newSpans(s.failed.spansOf(l.id, list))
	if s.rewindEnabled() {
		return union(used, l.purged().gaps(l.floor, l.tail))
	}
	return union(used, l.skip().gaps(l.cursor, l.tail))
}

// liveRuns returns the in-flight, returned and dead messages, sorted by lane.
func (s *Shard) liveRuns() []run {
	list := make([]run, 0, s.flights.len()+len(s.transfers.list()))
	s.flights.each(func(f *flight) { list = append(list, run{lane: f.lane, seq: f.seq, n: 1}) })
	s.returned.each(func(r run) { list = append(list, r) })
	for r := range s.transfers.all {
		list = append(list, r.run)
	}
	slices.SortFunc(list, func(a, b run) int { return cmp.Compare(a.lane, b.lane) })
	return list
}

// Needed visits, for each lane that has one, the first position whose message may still be needed or is kept. It uses the order of
// Lanes, and stops when yield returns false.
func (s *Shard) Needed(yield func(lane int64, from uint64) bool) {
	if s.kept != nil {
		s.neededWithKept(yield)
		return
	}
	s.Lanes(func(l LaneInfo) bool { return l.Needed == l.Tail || yield(l.Lane, l.Needed) })
}

// FirstWaiting returns the position from which the live messages of a lane wait for consumers, or will when the lane is
// due. With a rewind window, the messages before it have been delivered, and most of them are deleted.
func (s *Shard) FirstWaiting(lane int64) uint64 {
	if !s.rewindEnabled() {
		return 0
	}
	if l := s.findLane(lane); l != nil {
		return l.cursor
	}
	return math.MaxUint64
}

// Holds reports whether the delivery with this handle is still the message's newest and its lock has not ended.
func (s *Shard) Holds(h api.Handle) bool {
	f := s.flights.get(s.counterOf(h))
	return f != nil && f.lockEnd() > s.now
}

// Numbers returns counters that summarize the shard. Two shards with different Numbers are in different states.
func (s *Shard) Numbers() [16]uint64 {
	l := &s.main
	opened, uses := s.sessions.numbers()
	uses += s.timed.number()
	return [...]uint64{
		l.low, l.floor, l.age, l.cursor, l.tail, l.skip().n + l.purged().n<<32, s.sent, s.counter,
		uint64(s.flights.len()), s.returned.n + s.failed.len()<<32, s.transfers.total() + s.transfers.number()<<32, s.pending() - l.pending(),
		uint64(s.PreparedCount()) + s.replay.number() + uint64(s.decisions.len())<<32,
		uint64(s.NextQuery()), opened + uint64(s.groups.len())<<32, uses + uint64(s.dedupIDs.len())<<32,
	}
}
