package queue

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

// The bits of flight.pause for Pin and Uncounted of api.ChangeVisibility, for RewindInFlight and for
// waiting_retries.go. No pause is long enough to need them, and a field of their own would add 8 bytes to every flight.
const (
	pinned    = 1 << 31
	uncounted = 1 << 30
	replayed  = 1 << 29
	excused   = 1 << 28
	maxPause  = excused - 1
)

// Pin pins the lock of a delivery, if it still holds.
func (s *Shard) Pin(h api.Handle) { s.markLock(h, pinned) }

// Uncount makes the end of a delivery's lock undo the delivery. As for Release, a receive must not have repeated it.
func (s *Shard) Uncount(h api.Handle) {
	if !s.wasRepeated(h) {
		s.markLock(h, uncounted)
	}
}

// afterLock returns the flight's message with the delivery history that it has once its lock has ended.
func (f *flight) afterLock() run {
	r := f.run()
	if f.pause&uncounted != 0 {
		r.count--
	}
	if r.count == 0 {
		r.first = 0
	}
	return r
}

func (s *Shard) markLock(h api.Handle, bit uint32) {
	if !s.Holds(h) {
		return
	}
	counter := s.counterOf(h)
	page := s.flights.writablePage(s.flights.at(hash(counter)))
	i, _ := page.find(counter)
	page.slots[i].pause |= bit
}

// IsPinned reports whether the lock of a delivery is pinned.
func (s *Shard) IsPinned(h api.Handle) bool {
	f := s.flights.get(s.counterOf(h))
	return f != nil && f.pause&pinned != 0
}

// ReportFailure adds a handler's error to the trace of a message in flight. It changes no state.
func (s *Shard) ReportFailure(h api.Handle, text string) *api.Error {
	f := s.flights.get(s.counterOf(h))
	if f == nil {
		return api.ErrHandleInvalid
	}
	s.events.Add(event.Event{Kind: event.HandlerFailed, Lane: f.lane, Seq: f.seq, N: 1, Count: f.count, Text: text})
	return nil
}
