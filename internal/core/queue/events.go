package queue

import "github.com/opencmq/cmq/internal/core/event"

// ReportTo makes the shard add events about its messages to the list from now on; nil stops that. The caller reports the messages
// that get positions, because only it knows their ids.
func (s *Shard) ReportTo(events *event.List) { s.events = events }

func (s *Shard) report(kind event.Kind, r run) {
	s.events.Add(event.Event{Kind: kind, Lane: r.lane, Seq: r.seq, N: r.n})
}

func (s *Shard) reportSpans(kind event.Kind, lane int64, of spans) {
	for _, p := range of.list {
		s.report(kind, run{lane: lane, seq: p.lo, n: p.hi - p.lo})
	}
}

// reportPending reports the messages in [lo, hi) that the lane's cursor has yet to reach.
func (s *Shard) reportPending(kind event.Kind, l *lane, lo, hi uint64) {
	if s.events != nil {
		s.reportSpans(kind, l.id, l.skip().gaps(lo, hi))
	}
}

func (s *Shard) reportLock(kind event.Kind, f *flight, until int64) {
	s.events.Add(event.Event{Kind: kind, Lane: f.lane, Seq: f.seq, N: 1, Count: f.count, Until: until})
}

// reportLeaving reports the target of messages that enter the transfer list, and the cause.
func (s *Shard) reportLeaving(r *transferRun) {
	if s.events == nil {
		return
	}
	kind, to := event.GivenUp, s.attributes.Value().DeadLetter.Queue
	switch {
	case r.to != 0:
		kind, to = event.Picked, r.to
	case r.givenUp:
	case s.exceedsReceives(r.count):
		kind = event.Exhausted
	case s.exceedsAge(s.lane(r.lane), r.seq):
		kind = event.Outdated
	}
	s.events.Add(event.Event{Kind: kind, Lane: r.lane, Seq: r.seq, N: r.n, Other: to.Shard(0), Text: r.why})
}
