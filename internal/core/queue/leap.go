package queue

// Leap lets the positions, handles, transfer numbers and epochs of sessions that are given from now on begin at floor, which is above Counted. Another
// copy of the shard may have gone on from this state, and nothing of what that has numbered must be taken for something of this one's.
func (s *Shard) Leap(floor uint64) {
	s.leap, s.sent = floor, floor
	s.counter = min(floor, max(s.counter, highestFloor)+shortLeap)
	s.LeapTransfers(floor)
}

// A handle has 56 bits for its counter, fewer than a position has. Above half of that it no longer follows a floor, but leaps from where it is.
const (
	highestFloor = 1 << 55
	shortLeap    = 1 << 39
)

// LeapTransfers is Leap for transfer numbers alone. Messages that are dead already keep theirs.
func (s *Shard) LeapTransfers(floor uint64) {
	if s.dead == nil {
		s.dead = new(deadList)
	}
	s.dead.next = max(s.dead.next, floor)
}

// bridge leaves a hole up to the leap in a lane that is older and gets more messages.
func (s *Shard) bridge(due int64) {
	l := s.lane(due)
	if w, ok := s.delayed.get(due); l == nil && ok && w.First < s.leap {
		l = s.open(due)
	}
	if l == nil || l.tail >= s.leap {
		return
	}
	hole := newSpans([]span{{l.tail, s.leap}})
	l.tail = s.leap
	l.setHoles(union(l.skip(), hole), union(l.purged(), hole))
	l.seek(l.cursor)
}
