package engine

import (
	"math"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/observe/trace"
)

// traceGrace is how long a trace is kept beyond its queue's retention, so that a user who misses a message can still see that it
// expired.
const traceGrace = 24 * time.Hour

// tracer writes the events of applied entries to Config.Traces, on every replica, and answers queries about them.
type tracer struct{ *replicaState }

// lastTraced returns the index of the last applied entry, or 0 if the feature level has no traces.
func (tr *tracer) lastTraced() uint64 {
	if tr.b.Level() < featureTracing {
		return 0
	}
	return tr.b.Index()
}

// record adds the events of the entry just applied to the trace index. after is the value of lastTraced before that entry.
func (tr *tracer) record(after uint64, out *broker.Output) {
	if tr.cfg.Traces == nil || tr.lastTraced() == 0 {
		return
	}
	entry := trace.Entry{After: after, Index: tr.b.Index(), Time: tr.b.Time(), Ahead: tr.displayClock().Ahead()}
	if len(out.Events()) > 0 {
		entry.Until = tr.tracedUntil(out)
	}
	tr.cfg.Traces.Add(entry, out.Events())
}

// tracedUntil returns how long the entry's events must be kept: until all its messages are past their retention, plus traceGrace.
func (tr *tracer) tracedUntil(out *broker.Output) int64 {
	due, retention := tr.b.Time(), time.Duration(0)
	for i := range out.Placed {
		if p := &out.Placed[i]; api.DueTimeOf(p.Lane) != 0 {
			due = max(due, tr.b.ToSetTime(p.Shard, min(p.Lane, math.MaxInt64/2)))
		}
	}
	for i := range out.Events() {
		switch e := &out.Events()[i]; e.Kind {
		case event.Relocated: // all later events are found through this one, and a copy has no attributes yet
			retention = broker.MaxRetention * time.Millisecond
		case event.Filtered: // the entry may have touched no shard
			a, _, _ := tr.b.Attributes(e.Other)
			retention = max(retention, a.MaxLifetime())
		}
	}
	for _, id := range out.Touched {
		if a, _, ok := tr.b.Attributes(id); ok && !id.Internal() {
			retention = max(retention, a.MaxLifetime())
		}
	}
	return due + retention.Milliseconds() + traceGrace.Milliseconds()
}

// traceTime returns the time by which traces expire. As for messages, the set's downtime does not count.
func (tr *tracer) traceTime() int64 {
	if tr.cfg.NoDowntime {
		return tr.b.Time()
	}
	since, _ := tr.b.Downtimes(tr.b.Time()).Since(tr.b.Time(), broker.MaxRetention)
	return since + broker.MaxRetention
}

// readTrace answers with the events of a message, after a linearizable read. The trace index is read off the loop.
func (tr *tracer) readTrace(c *Call, call *api.ReadTrace) {
	tr.cfg.Read(c.unlessFailed(func() {
		tr.cfg.Traces.Seal()
		c.finish(&Result{trace: &trace.Query{
			ID: call.ID, Set: tr.cfg.Set, Applied: tr.lastTraced(), Now: tr.displayClock().At(tr.now),
			Nodes: tr.cfg.Holders(), Attempts: call.Attempts,
		}}, nil)
	}))
}
