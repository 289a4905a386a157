package queue

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

// pinned is the bit of flight.pause for api.ChangeVisibility.Pin. No pause is long enough to need it, and a field of its
// own would add 8 bytes to every flight.
const pinned = 1 << 31

// Pin pins the lock of a delivery, if it still holds.
func (s *Shard) Pin(h api.Handle) {
	if !s.Holds(h) {
		return
	}
	counter := s.counterOf(h)
	page := s.flights.writablePage(s.flights.at(hash(counter)))
	i, _ := page.find(counter)
	page.slots[i].pause |= pinned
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
