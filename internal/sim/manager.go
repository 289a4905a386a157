package sim

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
)

// manage is the loop of a client that occasionally reads the status of a queue, deletes with a stale handle, rewinds, clears,
// changes an attribute or peeks.
func (a *actor) manage() {
	next := func() { a.afterThinkTime(a.manage) }
	switch p := a.rng.IntN(100); {
	case p < 25:
		a.status(func(*check.Op) { next() })
	case p < 55 && len(a.q.handles) > 0:
		a.remove(check.Delete, []api.Handle{pick(a.rng, a.q.handles)}, func(*check.Op) { next() })
	case p >= 60 && p < 85 && a.q.attrs.Rewind > 0:
		a.rewind(next)
	case p == 85 && a.w.knobs.clears:
		a.clear(next)
	case p > 90:
		a.changeAttribute(next)
	default:
		states := []api.State{api.StateReady, api.StateLocked, api.StateDelayed, api.StateDead, api.StateDeleted, api.StatePrepared, api.StateAll}
		a.peek(api.Peek{State: pick(a.rng, states), Back: a.rng.IntN(2) == 0}, next)
	}
}

// peek reads the messages in one state, page by page, without locking them.
func (a *actor) peek(ask api.Peek, next func()) {
	ask.Max = 1 + a.rng.IntN(5)
	op := a.invoke(&check.Op{Kind: check.Peek, State: ask.State, Max: ask.Max})
	a.ask(&ask, time.Second, func(ans answer) {
		var then api.PeekResult
		if ans.outcome == check.OK {
			then, _ = api.ReadPayload[api.PeekResult](ans.reply.Payload)
			for i := range ans.reply.Messages {
				m := &ans.reply.Messages[i]
				state := then.Messages[i].State
				op.Messages = append(op.Messages, check.Delivery{
					ID: m.ID, Handle: m.Handle, Body: string(m.Body), Count: m.DequeueCount, Enqueued: m.Enqueued.UnixMilli(), From: a.w.sourceQueueName(m), State: state,
				})
				a.w.stats.hit("messages looked at, " + string(state))
			}
		}
		a.finish(op, ans)
		ask.From = then.Next
		if ask.From == nil || a.w.phase != loading {
			next()
			return
		}
		a.peek(ask, next)
	})
}

func (a *actor) status(then func(op *check.Op)) {
	op := a.invoke(&check.Op{Kind: check.Status})
	a.ask(&api.Status{}, time.Second, func(ans answer) {
		if ans.outcome == check.OK {
			s := ans.reply.Status
			op.Counts = &check.Counts{Active: s.Active, Inactive: s.Inactive, Delayed: s.Delayed, Rewindable: s.Rewindable, Prepared: s.Prepared}
		}
		a.finish(op, ans)
		then(op)
	})
}

func (a *actor) rewind(next func()) {
	back := a.rng.skewedLow(0, min(a.q.attrs.Rewind, 10*time.Second))
	if a.w.knobs.skewed {
		back -= a.q.clockOffset
	}
	to := time.UnixMilli(epoch + (a.w.now + a.w.offTime - back).Milliseconds())
	op := a.invoke(&check.Op{Kind: check.Rewind, To: to.UnixMilli()})
	a.ask(&api.Rewind{Time: to}, time.Second, func(ans answer) {
		a.finish(op, ans)
		if ans.outcome == check.OK {
			a.w.stats.hit("rewinds")
		}
		next()
	})
}

func (a *actor) clear(next func()) {
	op := a.invoke(&check.Op{Kind: check.Clear})
	a.ask(&api.Clear{}, time.Second, func(ans answer) {
		op.Expires = a.w.now // even with an unknown outcome, it must not follow a later request; see late.go
		a.finish(op, ans)
		if ans.outcome == check.OK {
			a.w.stats.hit("clears")
		}
		next()
	})
}

// changeAttribute changes one attribute of the queue. The shards learn of the change later, so the checker allows both the old and
// the new value.
func (a *actor) changeAttribute(next func()) {
	q := a.q
	switch {
	case q.attrs.Groups.MaxGroups > 0 && a.keyRNG.chance(40):
		q.changeGroupPolicy(a.keyRNG)
	case q.attrs.DeadLetter.MaxReceiveCount > 0:
		q.attrs.DeadLetter.MaxReceiveCount = 1 + a.rng.IntN(3)
	case q.attrs.MaxInFlight < 10 && !q.ordered:
		q.attrs.MaxInFlight = 1 + a.rng.IntN(5)
	case q.attrs.Rewind > 0 && a.rng.chance(20) && !a.w.knobs.deletesMost:
		q.attrs.Rewind = a.rng.between(time.Second, time.Hour).Truncate(time.Second)
	default:
		q.attrs.VisibilityTimeout = a.rng.between(time.Second, 3*time.Second).Truncate(time.Second)
	}
	a.finish(a.invoke(&check.Op{Kind: check.Set, Settings: q.settings()}), answer{outcome: check.OK})
	a.w.metadata.change(q)
	a.w.metadata.runTasks()
	next()
}
