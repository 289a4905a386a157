package queue

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// The messages of held lanes move when they are due, in the order of their lanes and positions. So a listing only has
// to watch the first of those that it has not reached: while that message stays, all the others stay too.

// FirstMark returns the mark with which a listing of this state begins in the shard. It names no message yet.
func (s *Shard) FirstMark(now int64, state api.State) api.HeldMark {
	switch state {
	case api.StateReady: // a message that becomes ready later is as new as one that is sent later
		return api.HeldMark{Last: now}
	case api.StateDelayed, api.StateAll:
		return api.HeldMark{Last: s.LastDelayedLane()}
	}
	return api.HeldMark{}
}

// NextMark returns the mark that follows mark, for a listing that has yet to visit the held lanes from the lane from
// on. If from is 0, it has to visit none.
func (s *Shard) NextMark(now int64, state api.State, mark api.HeldMark, from int64) api.HeldMark {
	next := api.HeldMark{Ordinal: mark.Ordinal, Last: mark.Last}
	if s.delayed == nil || from == 0 {
		return next
	}
	if state == api.StateDelayed {
		from = max(from, now+1)
	}
	if due := s.delayed.HeldFrom(from); due != 0 && due <= mark.Last {
		next.Lane, next.Seq, next.Tail = due, s.findLane(due).cursor, s.main.tail
	}
	return next
}

// MayOmit reports whether messages that a listing had not reached at mark may have moved out of its way since.
func (s *Shard) MayOmit(now int64, state api.State, back bool, mark api.HeldMark) bool {
	switch {
	case mark.Lane == 0 || mark.Lane > now:
		return false
	case state == api.StateDelayed: // they have left this state, even if they have not moved yet
		return true
	case s.IsPending(command.LaneSeq{Lane: mark.Lane, Seq: mark.Seq}):
		return false
	}
	// A forward listing visits the groups after the delayed lanes. It misses only the messages without a group that
	// share a held lane, because they move to the main lane.
	return back || s.main.tail != mark.Tail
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
