package queue

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

// A shard remembers the receives that have an api.Receive.Attempt. The value of an entry is the counter of the receive's first
// delivery, and then the length of the lock in milliseconds, shifted left by attemptCountBits, plus the number of deliveries.
const attemptCountBits = 16

// maxAttempts limits the remembered receives. Beyond it the oldest is forgotten, and its repeat is an ordinary receive.
const maxAttempts = 1 << 18

// attemptHorizon returns the newest time of a receive that can no longer be repeated at now.
func attemptHorizon(now int64) int64 { return now - api.AttemptWindow.Milliseconds() }

// rememberAttempt makes a receive repeatable. Its deliveries have consecutive counters and the same lock.
func (s *Shard) rememberAttempt(attempt api.DedupHash, now int64, deliveries []Delivery) {
	if attempt == (api.DedupHash{}) || len(deliveries) == 0 || deliveries[0].Deadline <= now {
		return
	}
	value := [2]uint64{s.counterOf(deliveries[0].Handle), uint64(deliveries[0].Deadline-now)<<attemptCountBits | uint64(len(deliveries))}
	s.addAttemptEntry(recentID{attempt, now, value})
}

func (s *Shard) addAttemptEntry(e recentID) {
	s.attempts = s.attempts.without(math.MaxInt64, s.attempts.len()+1-maxAttempts).with(e)
}

// repeatMark returns the id of the entry that marks a delivery as repeated. It is no attempt id, because their second half is odd.
func repeatMark(counter uint64) api.DedupHash { return api.DedupHash{counter * phi, 0} }

// wasRepeated reports whether the delivery with this handle was in more than one reply. A node releases the messages of a reply that
// has not reached its client, and that must not end the locks that the client has got with the other reply.
func (s *Shard) wasRepeated(h api.Handle) bool {
	return s.attempts.find(repeatMark(s.counterOf(h)), attemptHorizon(s.now)) != nil
}

// repeatable returns the counters of the deliveries of a receive, if all are still locked at now as that receive has locked them.
func (s *Shard) repeatable(attempt api.DedupHash, now int64) (counters span, ok bool) {
	if attempt == (api.DedupHash{}) {
		return span{}, false
	}
	e := s.attempts.find(attempt, attemptHorizon(now))
	if e == nil {
		return span{}, false
	}
	counters, lockEnd := span{e.value[0], e.value[0] + e.value[1]%(1<<attemptCountBits)}, e.at+int64(e.value[1]>>attemptCountBits)
	for counter := counters.lo; counter < counters.hi; counter++ {
		if f := s.flights.get(counter); f == nil || f.lockEnd() != lockEnd {
			return span{}, false
		}
	}
	return counters, lockEnd > now && counters.lo < counters.hi
}

// Repeats reports whether a receive with this attempt id would, at now, get the messages of an earlier receive.
func (s *Shard) Repeats(attempt api.DedupHash, now int64) bool {
	_, ok := s.repeatable(attempt, now)
	return ok
}

// deliverAgain restarts the locks of the deliveries with these counters, and appends the deliveries to out. They do not count again.
func (s *Shard) deliverAgain(counters span, now, lockEnd int64, out []Delivery) []Delivery {
	for counter := counters.lo; counter < counters.hi; counter++ {
		f := s.moveLockEnd(counter, lockEnd)
		s.reportLock(event.LockChanged, f, lockEnd)
		s.addAttemptEntry(recentID{id: repeatMark(counter), at: now})
		out = append(out, s.deliveryOf(f))
	}
	return out
}
