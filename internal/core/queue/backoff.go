package queue

import (
	"github.com/opencmq/cmq/internal/api"
)

// After a lock ends without a delete, a message of a queue with an api.Backoff stays in the in-flight table for a pause. Its handle
// is no longer valid then. So the pause needs no timer of its own, keeps a FIFO group blocked, and counts towards the limits on
// messages in flight, which bounds the memory when every message fails.

// lockEnd returns the time at which the flight's lock ends and its pause begins.
func (f *flight) lockEnd() int64 { return f.deadline - f.pauseTime() }

// pauseTime returns the pause in milliseconds.
func (f *flight) pauseTime() int64 { return int64(f.pause & maxPause) }

// pushRetry is the pause that marks a message of a subscription whose attempt has failed. Such a message waits for its retry under its lock,
// because an agent may still use the handle. The pause of a backoff is never this short.
const pushRetry = 1

// isHeld reports whether a consumer or an attempt to push has the message at now. Otherwise the message only waits for its retry.
func (f *flight) isHeld(now int64) bool { return f.lockEnd() > now && f.pauseTime() != pushRetry }

// MarkRetry records that the message with this handle, if it is still locked, only waits for the next attempt to push it, which is due in
// wait milliseconds.
func (s *Shard) MarkRetry(h api.Handle, wait int64) {
	if f, locked := s.removeIfLocked(h); locked {
		f.pause, f.deadline = pushRetry, until(s.now, wait)
		s.addFlight(&f)
		if f.count == 1 {
			s.recordUngroupedResult(f.lane, true)
		}
	}
}

// moveLockEnd changes the end of a flight's lock, and returns the flight.
func (s *Shard) moveLockEnd(counter uint64, lockEnd int64) *flight {
	if s.flights.get(counter).isExcused() { // a consumer is at work on it again
		s.setExcused(counter, false)
	}
	s.flights.move(counter, until(lockEnd, s.flights.get(counter).pauseTime()))
	return s.flights.get(counter)
}

// pauseAfter returns the pause in milliseconds that follows a delivery. It doubles with each delivery of the message. Up to a fifth
// is added, by a hash of the position, so that messages that failed together are not retried together. A message that becomes a
// dead letter after this delivery has no pause.
func (s *Shard) pauseAfter(f *flight) uint32 {
	b := s.attributes.Value().Backoff
	if b.Delay <= 0 || s.exceedsReceives(f.count) {
		return 0
	}
	limit := min(uint64(b.Limit().Milliseconds()), maxPause)
	pause := min(min(uint64(b.Delay.Milliseconds()), limit)<<min(f.count-1, 31), limit)
	jitter := (uint64(f.lane) + f.seq*phi + uint64(f.count)) * phi >> 56
	return uint32(min(pause+pause*jitter/(5<<8), limit))
}
