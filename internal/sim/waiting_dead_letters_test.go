package sim

import (
	"sync"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
)

// An operator keeps dead-lettering the newest message of each FIFO queue. None may wait when the load has ended.
func TestDeadLettersByIDDoNotWaitForTheirGroups(t *testing.T) {
	runScenario(t, Config{Steps: 10_000}, 2, func(w *world, happened func()) bool {
		happened = sync.OnceFunc(happened)
		w.knobs.groups, w.knobs.sqs, w.knobs.deadLettersExplicitly = true, true, true
		w.when(func() bool { return true }, func() {
			for i, q := range w.queues {
				if q.attrs.Groups.FIFO && q.deadLettersExplicitly() {
					w.newActor(q, 7900+i).deadLetterNewest(happened)
				}
			}
		})
		return true
	})
}

func (a *actor) deadLetterNewest(happened func()) {
	again := func() { a.deadLetterNewest(happened) }
	a.ask(&api.Peek{Max: 1, Back: true}, time.Second, func(ans answer) {
		if a.w.phase != loading {
			return
		}
		if ans.outcome != check.OK || len(ans.reply.Messages) == 0 {
			a.w.after(20*time.Millisecond, again)
			return
		}
		page, _ := api.ReadPayload[api.PeekResult](ans.reply.Payload)
		m, at := &ans.reply.Messages[0], page.Messages[0].At
		call := &api.ChangeMessage{At: api.ShardPosition{Lane: at.Lane, Seq: at.Seq}, Change: api.ChangeDeadLetter, Reason: reason(m.ID)}
		op := a.invoke(&check.Op{Kind: check.ChangeMessage, Target: m.ID, TargetFrom: a.w.sourceQueueName(m), Change: call.Change})
		a.foundIn = at.Ordinal
		a.ask(call, time.Second, func(ans answer) {
			a.finish(op, ans)
			if ans.outcome == check.OK {
				happened()
			}
			a.w.after(100*time.Millisecond, again)
		})
	})
}
