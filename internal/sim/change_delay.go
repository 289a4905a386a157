package sim

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
)

// addSchedule gives a receive the options that a router may set.
func (a *actor) addSchedule(receive *api.Receive) {
	if !a.w.knobs.groups {
		return
	}
	receive.Schedule.RetriesFirst = true
	// The leader sets this only for more returned messages than a simulation has.
	receive.ReturnedFirst = a.w.knobs.lowMemory
	if a.keyRNG.chance(20) {
		receive.Schedule.Prefer = api.PrioritySet(0).With(api.Priority(a.keyRNG.IntN(api.Priorities)))
	}
}

// maybeChangeDelays makes a producer cancel or reschedule some delayed messages of a send that has succeeded, soon or around their due time.
func (a *actor) maybeChangeDelays(send *api.Send, op *check.Op) {
	for i, id := range op.IDs {
		if send.DelayOf(i) <= 0 || mayBeDuplicate(op, i) {
			continue
		}
		for a.keyRNG.chance(25) {
			a.w.after(a.keyRNG.skewedLow(0, maxDelay), func() { a.changeDelay(id) })
		}
	}
}

func (a *actor) changeDelay(id api.MsgID) {
	if a.w.phase != loading {
		return
	}
	change := &api.ChangeDelay{ID: id, Cancel: a.keyRNG.chance(40)}
	if !change.Cancel && a.keyRNG.chance(80) {
		change.Delay = a.keyRNG.between(time.Millisecond, maxDelay).Truncate(time.Millisecond)
	}
	op := a.invoke(&check.Op{Kind: check.ChangeDelay, Target: id, Cancel: change.Cancel, Delay: change.Delay})
	a.ask(change, time.Second, func(ans answer) {
		if ans.reply != nil && ans.reply.Err != nil && ans.reply.Err.Is(api.ErrNotDelayed) && ans.outcome == check.Fail {
			op.Refused = check.NotDelayed
		}
		if ans.outcome == check.OK {
			a.w.stats.hit("delays changed")
		}
		a.finish(op, ans)
	})
}

// changeDelay looks for the message in the shards, from a position in the first shard on, and sends the change to its shard, as a router does.
func (e *queueRequest) changeDelay(change *api.ChangeDelay, shards []api.Shard, from *api.Position) {
	ask := change.Lookup()
	ask.From = from
	e.callShard(shards[0], api.Request{Call: ask}, func(ans answer) {
		if ans.outcome != check.OK {
			e.end(answer{outcome: check.Fail})
			return
		}
		switch page, _ := api.ReadPayload[api.PeekResult](ans.reply.Payload); {
		case len(page.Messages) > 0 && page.Messages[0].State == api.StateDelayed:
			e.callShard(shards[0], api.Request{Call: change.At(page.Messages, ans.reply.Messages)}, e.end)
		case len(page.Messages) == 0 && page.Next != nil:
			e.changeDelay(change, shards, page.Next)
		case len(shards) > 1:
			e.changeDelay(change, shards[1:], nil)
		default: // a forced failover may undo the state that the peek has seen
			e.end(answer{reply: &api.Reply{Err: api.ErrNotDelayed}, outcome: check.Fail, stamp: ans.stamp})
		}
	})
}
