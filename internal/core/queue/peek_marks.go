package queue

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/delay"
)

// The messages of held lanes move when they are due, in the order of their lanes and positions. So a listing only has
// to watch the first of those that it has not reached: while that message stays, all the others stay too.
// A change of a delay can move any message, so the shard remembers when that last happened: see delayedMoves.

// FirstMark returns the mark with which a listing of this state begins in the shard. It names no message yet.
func (s *Shard) FirstMark(now int64, state api.State) api.HeldMark {
	switch state {
	case api.StateReady: // a message that becomes ready later is as new as one that is sent later
		return api.HeldMark{Last: now, Placed: s.sent}
	case api.StateDelayed, api.StateAll:
		return api.HeldMark{Last: s.LastDelayedLane(), Placed: s.sent}
	}
	return api.HeldMark{}
}

// Unlisted has the first delayed lanes in which a listing has messages left to visit. 0 means that there is none.
type Unlisted struct {
	Held    int64 // among the held lanes
	Waiting int64 // among the lanes that are held or not due
}

// NextMark returns the mark that follows mark.
func (s *Shard) NextMark(now int64, state api.State, mark api.HeldMark, from Unlisted) api.HeldMark {
	next := api.HeldMark{Ordinal: mark.Ordinal, Last: mark.Last, Placed: s.sent}
	if s.delayed == nil {
		return next
	}
	includesDelayed := state == api.StateDelayed || state == api.StateAll
	if includesDelayed && s.knownMoves().changed > mark.Placed { // a message of the listing may have a later lane now
		next.Last = max(next.Last, s.LastDelayedLane())
	}
	movable := now + 1 // the first lane whose messages are in the state, and can move
	if held := s.NextHeld(); held != 0 && state != api.StateDelayed {
		movable = min(movable, held)
	}
	if due := s.delayed.HeldFrom(max(from.Held, movable)); from.Held != 0 && due != 0 && due <= next.Last {
		next.Lane = due
		next.Seq = s.findLane(due).cursor
	}
	if includesDelayed && from.Waiting != 0 {
		s.delayed.LanesFrom(max(from.Waiting, movable), func(first delay.Lane) bool {
			if first.Due <= next.Last {
				next.Waiting = first.Due
			}
			return false
		})
	}
	return next
}

// MayOmit reports whether messages that a listing had not reached at mark may have moved out of its way since.
func (s *Shard) MayOmit(now int64, state api.State, back bool, mark api.HeldMark) bool {
	moves := s.knownMoves()
	if mark.Waiting != 0 && moves.lastHarmfulChange(state, back) > mark.Placed {
		return true
	}
	// Every listing that has left the main lane misses the messages that move there from a held lane. A lane may have
	// become held after the mark was taken.
	leftForMain := func(lane int64) bool { return lane != 0 && moves.toMain > mark.Placed && moves.toMainFrom >= lane }
	switch {
	case mark.Waiting <= now && leftForMain(mark.Waiting):
		return true
	case mark.Lane == 0 || mark.Lane > now:
		return false
	case state == api.StateDelayed: // they have left this state, even if they have not moved yet
		return true
	case s.IsPending(command.LaneSeq{Lane: mark.Lane, Seq: mark.Seq}):
		return false
	}
	return back || leftForMain(mark.Lane) // a forward listing visits the groups after the delayed lanes
}

// delayedMoves says when delayed messages last got new positions. Each time is the value of Shard.sent after the move.
// Every replica records them, but they are in no snapshot, and no command depends on them.
type delayedMoves struct {
	changed uint64 // a message got another delay
	ended   uint64 // that delay was 0
	earlier uint64 // its new lane comes before the old one

	toMain     uint64 // a message without a group was due in a held lane
	toMainFrom int64  // that lane; held lanes are emptied in ascending order
}

// recordMove records that Requeue has moved a message between these lanes.
func (s *Shard) recordMove(from, to int64) {
	moves := s.knownMoves()
	switch {
	case from > s.now:
		moves.changed = s.sent
		if !isDelayedLane(to) {
			moves.ended = s.sent
		}
		if to < from {
			moves.earlier = s.sent
		}
	case to == 0:
		moves.toMain = s.sent
		moves.toMainFrom = from
	default:
		return
	}
	s.moves = new(moves)
}

// knownMoves returns the last moves. Any kind of move may have happened just before the snapshot that s was read from.
func (s *Shard) knownMoves() delayedMoves {
	if s.moves != nil {
		return *s.moves
	}
	at := s.sentAtSnapshot
	return delayedMoves{changed: at, ended: at, earlier: at, toMain: at, toMainFrom: api.FirstGroupLane}
}

// lastHarmfulChange returns the time of the last change of a delay that can hide a message from such a listing.
func (m delayedMoves) lastHarmfulChange(state api.State, back bool) uint64 {
	switch {
	case back: // the message counts as the newest
		return m.changed
	case state == api.StateDelayed:
		return max(m.earlier, m.ended)
	}
	return m.earlier
}

// findHeldLanes records which lanes of a view are held.
func (s *Shard) findHeldLanes(v *View) {
	if s.NextHeld() == 0 {
		return
	}
	v.heldLanes = make(map[int64]bool)
	for i := range v.lanes {
		if id := v.lanes[i].id; isDelayedLane(id) && s.delayed.HeldFrom(id) == id {
			v.heldLanes[id] = true
		}
	}
}
