package queue

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
)

// ChangeMessage applies an api.ChangeMessage. It visits all messages in flight, unless the message is ready or delayed.
func (s *Shard) ChangeMessage(c *api.ChangeMessage) *api.Error {
	at := command.LaneSeq(c.At)
	f, refusal := s.findChangeable(at, c.Force)
	switch {
	case refusal != nil:
		return refusal
	case c.Change == api.ChangeDeadLetter && !s.hasDeadLetterQueue():
		return api.ErrNoDeadLetters
	case c.Change == api.ChangeRelease:
		if f != nil {
			s.release(f)
		}
		return nil
	case f != nil:
		removed := s.removeFlight(f.counter)
		s.returned.add(removed.run())
	case s.IsDelayed(at) && c.Change == api.ChangeDelete:
		s.Cancel(at, c.FreeGroup)
		return nil
	case s.IsDelayed(at):
		s.endDelayInGroup(at, c.FreeGroup)
	}
	if c.Change == api.ChangeDelete {
		s.takeOut(at, 1, event.Deleted, transferRun{})
	} else {
		s.takeOut(at, 1, 0, transferRun{to: c.To, givenUp: true, why: c.Reason, waits: c.InOrder && c.To == 0})
		s.transfers.keepsGivenUp = s.transfers.keepsGivenUp || c.NoExpiry
	}
	return nil
}

// findChangeable checks that the message at a position may be changed. f is its flight, or nil if it is ready or delayed.
func (s *Shard) findChangeable(at command.LaneSeq, force bool) (f *flight, refusal *api.Error) {
	switch s.state(s.now, at) {
	case api.StateReady, api.StateDelayed:
		return nil, nil
	case api.StateDead: // its target may have it already
		return nil, api.ErrInTransit
	}
	found := s.flightsWithin(at, 1)
	if len(found) == 0 {
		return nil, api.ErrNoSuchMessage
	}
	if !force && found[0].isHeld(s.now) {
		return nil, api.ErrInFlight
	}
	return &found[0], nil
}

// flightsWithin returns copies of the flights at n positions from first on.
func (s *Shard) flightsWithin(first command.LaneSeq, n uint64) (list []flight) {
	s.flights.each(func(f *flight) {
		if f.lane == first.Lane && f.seq-first.Seq < n {
			list = append(list, *f)
		}
	})
	return list
}

// release ends the lock and the pause of a flight now.
//
// A receipt outlasts its lock, and identifies its message by the position and the time of the first delivery. So that time changes by a
// millisecond if a consumer has the message. Otherwise the consumer could still delete the message, or lock it again.
func (s *Shard) release(f *flight) {
	removed := s.removeFlight(f.counter)
	if removed.isHeld(s.now) {
		removed.first++
	}
	s.reportLock(event.LockEnded, &removed, s.now)
	s.unlock(removed)
}

// MovesByID reports whether the transfer list has a message that a ChangeMessage moves.
func (s *Shard) MovesByID() bool {
	return slices.ContainsFunc(s.transfers.list(), func(r transferRun) bool { return r.to != 0 && r.givenUp })
}
