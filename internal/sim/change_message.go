package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
	"github.com/opencmq/cmq/internal/sim/check"
)

// In some seeds, each queue and push subscription has an operator. It releases, deletes, dead-letters and moves single messages, and
// pauses the queue for a while.

// operatorThinkTime is the longest time between two actions of an operator.
const operatorThinkTime = 200 * time.Millisecond

// beginChangingMessages starts the operators.
func (w *world) beginChangingMessages() {
	if !newStream(w.cfg.Seed, "message changes").chance(50) {
		return
	}
	for i, q := range w.queues {
		w.newActor(q, 7700+i).operateLater()
	}
}

func (a *actor) operateLater() {
	a.w.after(a.rng.between(time.Millisecond, operatorThinkTime), func() {
		switch {
		case a.w.phase != loading:
		case a.q.push == nil && a.rng.chance(4) && !a.q.hasLongPauses():
			a.pauseQueue()
		default:
			a.findMessageToChange()
		}
	})
}

// findMessageToChange looks for a message as a front end does. The message may be in another state by the time of the change.
func (a *actor) findMessageToChange() {
	state := pick(a.rng, []api.State{api.StateLocked, api.StateLocked, api.StateReady, api.StateDelayed})
	mayHaveFailed := a.q.push != nil && len(a.q.push.givenUp) > 0
	if mayHaveFailed && a.rng.chance(25) {
		state = api.StateFailed
	}
	a.ask(&api.Peek{State: state, Max: 4, Back: a.rng.chance(30)}, time.Second, func(ans answer) {
		if ans.outcome != check.OK || len(ans.reply.Messages) == 0 || a.w.phase != loading {
			a.operateLater()
			return
		}
		page, _ := api.ReadPayload[api.PeekResult](ans.reply.Payload)
		i := slices.IndexFunc(page.Messages, func(m api.PeekedMessage) bool { return m.Retrying })
		if i < 0 {
			i = a.rng.IntN(len(page.Messages))
		}
		a.changeMessage(&ans.reply.Messages[i], page.Messages[i])
	})
}

func (a *actor) changeMessage(m *api.Message, found api.PeekedMessage) {
	call := &api.ChangeMessage{At: api.ShardPosition{Lane: found.At.Lane, Seq: found.At.Seq}, Force: a.rng.chance(40)}
	call.Change = pick(a.rng, []api.Change{api.ChangeRelease, api.ChangeDelete})
	switch {
	case a.q.deadLetterQueue == nil || a.rng.chance(50):
	case a.q.hasEnvelopes(): // only jobs move these; see checkSelected
	case a.q.movedByJobs:
		call.Change, call.To = api.ChangeMove, a.q.deadLetterQueue.id
	default:
		call.Change, call.Reason = api.ChangeDeadLetter, reason(m.ID)
	}
	op := a.invoke(&check.Op{Kind: check.ChangeMessage, Target: m.ID, TargetFrom: a.w.sourceQueueName(m), Change: call.Change, Force: call.Force})
	a.foundIn = found.At.Ordinal
	a.ask(call, time.Second, func(ans answer) {
		if ans.outcome == check.OK {
			a.w.stats.hit("messages changed by id")
		}
		if ans.outcome == check.OK && found.State == api.StateFailed {
			a.w.stats.hit("failed messages changed by id")
		}
		if ans.outcome == check.OK && found.Retrying && !call.Force {
			a.w.stats.hit("waits for a retry ended by id")
		}
		a.finish(op, ans)
		a.operateLater()
	})
}

// changeMessage sends the call to the shard in which the actor has found the message.
func (e *queueRequest) changeMessage(call *api.ChangeMessage) {
	s, found := e.layout.FindShard(e.foundIn)
	if !found {
		e.w.after(0, func() { e.end(answer{outcome: check.Fail}) })
		return
	}
	e.callShard(s, api.Request{Call: call}, e.end)
}

// pauseQueue pauses the queue, and resumes it a little later.
func (a *actor) pauseQueue() {
	a.setPaused(true)
	a.announcePause(func(*check.Op) {
		a.w.after(a.rng.skewedLow(0, time.Second), func() {
			a.resumeQueue()
			a.operateLater()
		})
	})
}

// announcePause tells the shards of the pause that the metadata has, as a router does.
func (a *actor) announcePause(then func(*check.Op)) {
	op := a.invoke(&check.Op{Kind: check.PauseQueue, StopsAges: a.w.recordsAges()})
	table := a.w.metadata.table()
	var request *queueRequest
	request = a.ask(a.q.spec(), time.Second, func(ans answer) {
		// A router acknowledges the pause only when the shards that a relocation adds have it too. The operator does not call them,
		// like a router that cannot reach them.
		if ans.outcome == check.OK && a.q.push == nil && len(layout.Added(table, request.layout)) > 0 {
			ans = answer{outcome: check.Info}
		}
		if ans.outcome == check.OK {
			a.w.stats.hit("queues paused")
		}
		a.finish(op, ans)
		then(op)
	})
}

func (a *actor) resumeQueue() {
	if a.q.attrs.Paused {
		a.finish(a.invoke(&check.Op{Kind: check.ResumeQueue}), answer{outcome: check.OK})
		a.setPaused(false)
	}
}

func (a *actor) setPaused(paused bool) {
	a.q.attrs.Paused = paused
	if t, s := a.w.subscription(a.q.shard); s != nil {
		a.w.metadata.resubscribe(t, s.id)
	} else {
		a.w.metadata.change(a.q)
	}
	a.w.metadata.runTasks()
}

// resumeQueues ends the pauses, except the long ones, so that the queues can be drained.
func (w *world) resumeQueues() {
	for i, q := range w.queues {
		if q.attrs.Paused && !q.hasLongPauses() {
			w.newActor(q, 7800+i).resumeQueue()
		}
	}
}
