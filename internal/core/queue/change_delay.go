package queue

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/delay"
	"github.com/opencmq/cmq/internal/core/event"
)

// A delayed message of a fair queue waits in the lane of its due time, and the shard does not remember its key. If it has one, the lane
// is held: no receive takes messages from it. When the lane is due, the leader reads its messages and stores them again (Requeue), each
// in the lane of its group. A new delay is given in the same way. In a FIFO queue the message keeps its position instead.

// holdForGroup holds the lane of a delayed message if the message belongs into a group.
func (s *Shard) holdForGroup(due int64, key api.GroupKey) {
	if s.hasGroupLane(key, 0) {
		s.delayed.Hold(due)
	}
}

// NextHeld returns the due time of the first held lane, or 0 if there is none.
func (s *Shard) NextHeld() int64 {
	if s.delayed == nil {
		return 0
	}
	return s.delayed.FirstHeld()
}

// HeldDue returns the first messages of the held lanes that are due by now, up to limit.
func (s *Shard) HeldDue(now int64, limit uint64) (list []api.Span) {
	if s.delayed == nil {
		return nil
	}
	for due := range s.delayed.Held {
		if due > now || limit == 0 {
			break
		}
		l := s.findLane(due)
		for at := l.cursor; at < l.tail && limit > 0; {
			next := cmp.Or(l.skip().firstFrom(at), span{l.tail, l.tail})
			n := min(next.lo-at, limit)
			list = append(list, api.Span{Lane: due, Seq: at, N: n})
			at, limit = next.hi, limit-n
		}
	}
	return list
}

// ReleaseHeld lets receives take the messages of a held lane where they are, if the message at this position is still there.
func (s *Shard) ReleaseHeld(at command.LaneSeq) {
	if isDelayedLane(at.Lane) && s.IsPending(at) {
		s.delayed.Release(at.Lane)
	}
}

// IsDelayed reports whether the message at a position waits for the end of its own delay.
func (s *Shard) IsDelayed(at command.LaneSeq) bool {
	if !s.IsPending(at) {
		return false
	}
	if g := s.openedGroup(at.Lane); g != nil {
		i := g.delayOf(at.Seq)
		return i >= 0 && g.delays[i].due > s.now
	}
	return api.DueTimeOf(at.Lane) > s.now
}

// LastDelayedLane returns a lane after which no message is delayed, or 0 if none is.
func (s *Shard) LastDelayedLane() (lane int64) {
	if s.groups.totals().delayed > 0 {
		return api.FirstGroupLane + int64(s.sent)
	}
	if s.delayed != nil {
		s.delayed.LanesBefore(api.FirstGroupLane, func(last delay.Lane) bool {
			lane = last.Due
			return false
		})
	}
	return lane
}

// Cancel deletes a message for which IsDelayed is true. No rewind restores it. For freeGroup, see api.ChangeDelay.
func (s *Shard) Cancel(at command.LaneSeq, freeGroup bool) {
	s.endDelayInGroup(at, freeGroup)
	s.removePending(at, event.Deleted)
}

// endDelayInGroup keeps a delayed message that is about to leave a FIFO group from holding back the messages behind it.
func (s *Shard) endDelayInGroup(at command.LaneSeq, freeGroup bool) {
	g := s.openGroup(at.Lane)
	if g == nil {
		return
	}
	switch i := g.delayOf(at.Seq); {
	case g.delays[i].exact:
		s.setDelay(g, at.Seq, elapsed)
	case freeGroup && g.pendingFrom(g.delays[i].from) == g.pendingFrom(at.Seq): // it is the first message with this delay
		g.delays = slices.Concat(g.delays[:i], g.delays[i+1:])
		s.groups.timers.delays--
		s.dropDelays(g, len(g.delays)-len(g.delaysAfter(s.now)))
	}
}

// RescheduleInGroup gives a message of a FIFO group, for which IsDelayed is true, a delay of wait milliseconds from now.
func (s *Shard) RescheduleInGroup(at command.LaneSeq, wait int64) *api.Error {
	g, due := s.openGroup(at.Lane), s.now
	if g == nil {
		return api.ErrParameters
	}
	if !g.delays[g.delayOf(at.Seq)].exact {
		return api.ErrUnsupported("the message was sent to a FIFO queue before the upgrade to feature level 4, so its delay cannot be changed; cancel it and send it again")
	}
	if wait > 0 {
		due = dueTime(s.now, wait)
	}
	s.setDelay(g, at.Seq, due)
	s.events.Add(event.Event{Kind: event.Rescheduled, Lane: at.Lane, Seq: at.Seq, N: 1, Until: due})
	return nil
}

// Requeue removes a pending message from a delayed lane and gives it a new position, as if it were sent now with this key and a delay of
// wait milliseconds. It returns false if there is no such message.
func (s *Shard) Requeue(at command.LaneSeq, key api.GroupKey, wait int64) (to command.LaneSeq, ok bool) {
	if !isDelayedLane(at.Lane) || !s.IsPending(at) {
		return to, false
	}
	s.removePending(at, event.Left)
	if wait <= 0 {
		to.Lane, to.Seq = s.Arrive(key, 1)
	} else {
		to.Lane = dueTime(s.now, wait)
		to.Seq = s.appendToLane(to.Lane, 1)
		s.holdForGroup(to.Lane, key)
	}
	s.recordMove(at.Lane, to.Lane)
	return to, true
}

// removePending removes a pending message of a delayed lane or a group, so that no rewind restores it.
func (s *Shard) removePending(at command.LaneSeq, how event.Kind) {
	l := s.writableLane(at.Lane)
	if l == nil {
		l = s.openDelayedLane(at.Lane)
	}
	before, p := l.pending(), span{at.Seq, at.Seq + 1}
	s.report(how, run{lane: at.Lane, seq: at.Seq, n: 1})
	if s.rewindEnabled() {
		l.setPurged(l.purged().with(newSpans([]span{p})))
	}
	if p.lo == l.cursor {
		l.seek(p.hi)
	} else {
		l.setSkip(l.skip().with(newSpans([]span{p})))
	}
	s.updatePending(l, before)
	s.compactLane(l)
}

// hasHeldLanes is a flag in the delivery counter of a snapshot. It announces this section, which follows the delayed lanes:
//
//	(due - previous) for each held lane, 0
const hasHeldLanes = 1 << 57

func (s *Shard) appendHeld(b []byte) []byte {
	previous := int64(0)
	for due := range s.delayed.Held {
		b = appendNumbers(b, uint64(due-previous))
		previous = due
	}
	return append(b, 0)
}

func (s *Shard) readHeld(r *codec.Reader) {
	due := int64(0)
	for step := r.UpTo(maxPosition); step != 0; step = r.UpTo(maxPosition) {
		due += int64(step)
		if _, found := s.delayed.get(due); !found {
			r.Fail()
			return
		}
		s.delayed.Hold(due)
	}
	if due == 0 {
		r.Fail()
	}
}
