package broker

import (
	"slices"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// This file adds failed messages to both models.

var (
	failureReasons = rapid.SampledFrom([]api.Removal{api.DiscardUndeliverable, api.DiscardQueueMissing, api.DiscardRejected})
	failedActions  = rapid.SampledFrom([]api.FailedAction{api.RedriveFailed, api.RedriveFailed, api.DeleteFailed, api.EvictFailed, api.DeadLetterFailed})
)

func (h *history) fail(op *command.Op) api.Call {
	c := &command.Fail{Reason: failureReasons.Draw(h.T, "reason"), Handles: h.someHandles()}
	if h.below("outbox", 3) == 0 {
		op.Shard, c.Number = shardIDs[4], h.number("number")
	}
	return c
}

func (h *history) changeFailed(op *command.Op) api.Call {
	if i := slices.IndexFunc(shardIDs, func(id api.ShardID) bool { return h.a.Failed(id) > 0 }); i >= 0 {
		op.Shard = shardIDs[i]
	}
	c := &api.ChangeFailed{Action: failedActions.Draw(h.T, "action"), Leave: h.number("leave") / 12}
	if c.Action == api.DeadLetterFailed && h.a.Level() < featureKeptDeadLetters {
		c.Action = api.RedriveFailed // no leader proposes the action earlier, and a snapshot of level 1 has no reasons
	}
	c.From.Seq = h.number("from") / 5
	if rapid.Bool().Draw(h.T, "span") {
		c.Spans = []api.Span{{Seq: c.From.Seq, N: h.number("n")}}
	}
	return c
}

func (s *modelShard) fail(c *command.Fail, r *Result) {
	fail := func(m *message) {
		m.state, m.reason = failed, c.Reason
		if s.a.Rewind > 0 || m.lane != 0 {
			s.remove(m)
		}
	}
	for _, h := range c.Handles {
		err := api.ErrHandleInvalid
		s.each(func(m *message) {
			if m.state == locked && m.handle == h {
				fail(m)
				err = nil
			}
		})
		r.Errors = append(r.Errors, err)
	}
	s.each(func(m *message) {
		if m.state == dead && m.number < c.Number {
			fail(m)
		}
	})
}

func (s *modelShard) changeFailed(c *api.ChangeFailed, r *Result) {
	if c.Action == api.DeadLetterFailed && s.a.DeadLetter.Queue == 0 {
		r.Err = api.ErrNoDeadLetters
		return
	}
	excess := s.count(func(m *message) bool { return m.state == failed }) - int(c.Leave)
	s.each(func(m *message) {
		selected := m.seq >= c.From.Seq && (len(c.Spans) == 0 || m.seq < c.Spans[0].End())
		if m.state != failed || !selected || r.N >= excess {
			return
		}
		r.N++
		m.state, m.count, m.first = returned, 0, 0
		if c.Action == api.DeadLetterFailed {
			s.die(m)
			m.given, m.why, s.keeps = true, m.reason.String(), true
		} else if c.Action != api.RedriveFailed {
			m.state = purged
		} else if s.sub != nil && s.sub.Forward {
			s.die(m)
		}
	})
}

func (m *groupModel) fail() {
	x := m.pickDue(api.StateLocked)
	if x == nil || x.lockEnd <= m.now || m.attrs.Rewind > 0 || api.DueTimeOf(x.at.Lane) != 0 {
		return
	}
	require.Nil(m, m.apply(&command.Fail{Handles: []api.Handle{x.handle}, Reason: failureReasons.Draw(m.T, "reason")}).Errors[0])
	x.state, x.count = api.StateFailed, 0
}

func (m *groupModel) changeFailed() {
	call, selected := &api.ChangeFailed{Action: failedActions.Draw(m.T, "action")}, m.in(api.StateFailed)
	if x := m.pickDue(api.StateFailed); x != nil && rapid.Bool().Draw(m.T, "one") {
		call.Spans, selected = []api.Span{{Lane: x.at.Lane, Seq: x.at.Seq, N: 1}}, []*groupMessage{x}
	}
	if call.Action == api.DeadLetterFailed { // this model lets dead letters expire; deadOrderModel has the action
		return
	}
	require.Equal(m, len(selected), m.apply(call).N)
	for _, x := range selected {
		x.state = ""
		if call.Action == api.RedriveFailed {
			x.state = api.StateReady
		}
	}
}
