package queue

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
)

// States returns the states of the messages at the given positions at now. The state is empty for a message that is deleted or gone.
// It scans the in-flight messages once, and the transfer list once per position.
func (s *Shard) States(now int64, at []command.LaneSeq) []api.State {
	locked := make(map[command.LaneSeq]api.State, len(at))
	for _, p := range at {
		locked[p] = ""
	}
	s.flights.each(func(f *flight) {
		p := command.LaneSeq{Lane: f.lane, Seq: f.seq}
		if _, asked := locked[p]; asked && f.deadline > now {
			locked[p] = api.StateLocked
		} else if asked {
			locked[p] = api.StateReady
		}
	})
	states := make([]api.State, len(at))
	for i, p := range at {
		states[i] = locked[p]
		if states[i] == "" {
			states[i] = s.state(now, p)
		}
	}
	return states
}

// state returns the state of a message that is not in flight.
func (s *Shard) state(now int64, at command.LaneSeq) api.State {
	has := func(r run) bool { return r.lane == at.Lane && at.Seq-r.seq < r.n }
	if _, held := s.findPrepared(api.MsgID(at.Seq)); held && at.Lane == PreparedLane {
		return api.StatePrepared
	}
	if s.returned.n > 0 && has(s.returned.firstFrom(at.Lane, at.Seq)) {
		return api.StateReady
	}
	for r := range s.transfers.all {
		if has(r.run) {
			return api.StateDead
		}
	}
	switch {
	case s.failed.has(at):
		return api.StateFailed
	case !s.IsPending(at):
		return ""
	case api.DueTimeOf(at.Lane) > now:
		return api.StateDelayed
	}
	return api.StateReady
}

// IsPending reports whether the lane's cursor has yet to deliver a position.
func (s *Shard) IsPending(at command.LaneSeq) bool {
	if info, _ := s.Lane(at.Lane); at.Seq < info.Cursor || at.Seq >= info.Tail {
		return false
	}
	l := s.lane(at.Lane)
	if l == nil {
		return true
	}
	return !l.skip().has(at.Seq)
}

// PreparedMessage finds a prepared message.
func (s *Shard) PreparedMessage(id api.MsgID) (PreparedMessage, bool) {
	h, ok := s.findPrepared(id)
	return h.public(), ok
}

// Discard is like Pick for one span, but needs no job. It also deletes failed messages.
func (s *Shard) Discard(p api.Span, to api.QueueID) uint64 {
	failed := s.removeFailed(p, event.Discarded)
	return failed + s.pick(command.Picked{To: to, Lane: p.Lane, Seq: p.Seq, N: p.N})
}
