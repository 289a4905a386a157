package engine

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// TimedWork describes the work that the passing of time causes in one set. A test server uses it to advance its clock from one change
// of messages to the next.
type TimedWork struct {
	// Busy is true while work that is due has not been applied.
	Busy bool
	// Next is the time until more work is due, or 0 if none is scheduled. The ends of long polls and of metering hours do not count,
	// because they repeat forever and change no message.
	Next time.Duration
	// Polled counts the shards, of those that were passed to RunTimedWork, at which a long poll is waiting.
	Polled int
	// QueryPolls counts the waiting long polls for queries about prepared messages.
	QueryPolls int
}

// Add combines the work of two sets.
func (w *TimedWork) Add(other TimedWork) {
	w.Busy = w.Busy || other.Busy
	w.Polled += other.Polled
	w.QueryPolls += other.QueryPolls
	if other.Next != 0 && (w.Next == 0 || other.Next < w.Next) {
		w.Next = other.Next
	}
}

// RunTimedWork starts all work that is due at the cluster time now, and describes the remaining work. pushed lists the shards that
// push workers poll. For those shards, the end of a lock or a delay counts as work, because it starts a delivery.
func (m *Machine) RunTimedWork(now int64, pushed []api.ShardID) TimedWork {
	if !m.leading || m.belowFloor() {
		return TimedWork{Busy: true}
	}
	m.Due(now)
	work := TimedWork{Busy: m.metering.hourEntryPending}
	dueAt := func(at int64) {
		if at != 0 {
			work.Add(TimedWork{Next: time.Duration(max(at-m.now, 1)) * time.Millisecond})
		}
	}
	for _, s := range m.views.byID {
		if s.nextSweep.dueBy(m.now + sweepInterval) { // the sweep may be due, and wait only because of sweepInterval
			m.expiry.sweep(s)
		}
		work.Busy = work.Busy || s.sweep || s.waitState != nil && s.waitState.loading
		dueAt(s.nextSweep.at)
		if s.round != nil {
			work.Busy = work.Busy || s.round.busy
			dueAt(s.round.step.at)
		}
		if m.mayDeadLetterFailed(s) {
			dueAt(m.nextFailedStep(s))
		}
		if queries := s.queryState(); queries != nil {
			work.Busy = work.Busy || queries.inFlight
			work.QueryPolls += len(queries.parked)
			dueAt(queries.nextQuery.at)
		}
	}
	for _, r := range m.regroupings {
		work.Busy = work.Busy || r.busy && !r.failed
		if r.failed {
			dueAt(m.now + regroupRetry)
		}
		dueAt(r.next.at)
	}
	for _, r := range m.replays {
		work.Busy = work.Busy || r.inLine || (r.busy && !r.failed)
		if r.failed {
			dueAt(m.now + recheckDelay)
		}
	}
	for _, id := range pushed {
		if s := m.views.byID[id]; s != nil && s.hasWaiters() {
			work.Polled++
			dueAt(m.b.NextWake(id, m.now))
		}
	}
	return work
}
