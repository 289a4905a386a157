package reconcile

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/queue"
)

var errTracesChanged = errors.New("the message traces changed while they were being read for the reconciliation report")

// traceSummary is what the old site's traces say about a shard. Its size grows with the number of messages that were removed out of
// order.
type traceSummary struct {
	deleted, expired, moved positions
	cleared, rewound        bool
	decided                 map[api.MsgID]api.OldSiteState // for messages that were prepared at the fork point
	requeued                map[api.MsgID]requeued
	done                    uint64 // messages that were stored after the fork point and removed since
}

// oldSiteState returns why a message was removed, or "" if that is not known. A deleted message may have been rewound and then
// removed in another way, so deletion is checked last.
func (s *traceSummary) oldSiteState(lane int64, seq uint64) api.OldSiteState {
	switch {
	case s.moved.has(lane, seq):
		return api.OldSiteMoved
	case s.expired.has(lane, seq):
		return api.OldSiteExpired
	case s.deleted.has(lane, seq):
		return api.OldSiteDeleted
	}
	return ""
}

func (s *shardReporter) readTraces(ctx context.Context) error {
	s.decided, s.requeued = make(map[api.MsgID]api.OldSiteState), make(map[api.MsgID]requeued)
	if s.Placed == count(s.New) && len(s.Left)+len(s.Decided) == 0 && s.hidden == 0 {
		return nil
	}
	return s.events(ctx, func(e *event.Timed) error {
		s.applyEvent(e)
		return s.eachDone(e, func(uint64, api.MsgID) error {
			s.done++
			return nil
		})
	})
}

func (s *shardReporter) applyEvent(e *event.Timed) {
	span := api.Span{Lane: e.Lane, Seq: e.Seq, N: e.N}
	switch e.Kind {
	case event.Deleted, event.Discarded:
		s.deleted.add(span)
	case event.Requeued:
		for i := range e.N {
			s.requeued[e.ID+api.MsgID(i)] = requeued{last: command.LaneSeq{Lane: e.Lane, Seq: e.Seq + i}, known: true}
		}
	case event.Rewound:
		s.deleted.remove(span)
		s.rewound = true
	case event.Expired:
		s.expired.add(span)
	case event.Cleared:
		s.cleared = true
	case event.RolledBack:
		s.decide(span, api.OldSiteRolledBack)
	case event.Left:
		if e.Lane == queue.PreparedLane {
			s.decide(span, api.OldSiteCommitted)
		} else {
			s.moved.add(span)
		}
	}
}

func (s *shardReporter) decide(ids api.Span, state api.OldSiteState) {
	for id := api.MsgID(ids.Seq); id < api.MsgID(ids.End()); id++ {
		if _, known := s.fork.PreparedMessage(id); known {
			s.decided[id] = state
		}
	}
}

// eachDone visits the messages that an event stored after the fork point, and that have been removed since.
func (s *shardReporter) eachDone(e *event.Timed, visit func(seq uint64, id api.MsgID) error) error {
	if !e.Kind.Places() {
		return nil
	}
	for i := range e.N {
		if seq := e.Seq + i; !s.fork.Knows(e.Lane, seq) && !has(s.New, e.Lane, seq) {
			if err := visit(seq, e.ID+api.MsgID(i)); err != nil {
				return err
			}
		}
	}
	return nil
}

// events visits the trace events since the fork point, and possibly some from before it.
func (s *shardReporter) events(ctx context.Context, visit func(*event.Timed) error) error {
	for after := uint64(0); ; {
		events, reply, err := payload[[]event.Timed](ctx, s.Here, s.base.PlacementUnit,
			&api.ReadForReport{Shard: s.id, After: new(after), EarlierIDs: s.base.ForkLastIDs})
		for i := 0; err == nil && i < len(events); i++ {
			err = visit(&events[i])
		}
		if err != nil || reply.NextIndex == 0 {
			return err
		}
		after = reply.NextIndex
	}
}
