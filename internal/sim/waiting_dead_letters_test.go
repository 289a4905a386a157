package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
)

// An operator keeps dead-lettering the newest message of each FIFO queue, so that some still wait when the load has ended.
func TestExplicitDeadLettersKeepTheOrderOfTheirGroups(t *testing.T) {
	runScenario(t, Config{Steps: 10_000}, 2, func(w *world, happened func()) bool {
		w.knobs.groups, w.knobs.sqs, w.knobs.deadLettersExplicitly = true, true, true
		waits := func(op *check.Op) bool {
			return op.Phase == check.PhaseQuiet && op.Counts != nil && op.Counts.Inactive > 0
		}
		var awaitDrain func()
		awaitDrain = func() {
			if w.phase < draining {
				w.after(5*time.Millisecond, awaitDrain)
			} else if slices.ContainsFunc(w.history.Ops, waits) {
				happened()
			}
		}
		w.when(func() bool { return w.sharesLevel(api.FeatureWaitingDeadLetters) }, func() {
			for i, q := range w.queues {
				if q.attrs.Groups.FIFO && q.deadLettersExplicitly() {
					w.newActor(q, 7900+i).deadLetterNewest()
				}
			}
			awaitDrain()
		})
		return w.knobs.raises && w.knobs.level >= api.FeatureWaitingDeadLetters
	})
}

func (a *actor) deadLetterNewest() {
	a.ask(&api.Peek{Max: 1, Back: true}, time.Second, func(ans answer) {
		if a.w.phase != loading {
			return
		}
		if ans.outcome != check.OK || len(ans.reply.Messages) == 0 {
			a.w.after(20*time.Millisecond, a.deadLetterNewest)
			return
		}
		page, _ := api.ReadPayload[api.PeekResult](ans.reply.Payload)
		m, at := &ans.reply.Messages[0], page.Messages[0].At
		call := &api.ChangeMessage{At: api.ShardPosition{Lane: at.Lane, Seq: at.Seq}, Change: api.ChangeDeadLetter, Reason: reason(m.ID)}
		op := a.invoke(&check.Op{Kind: check.ChangeMessage, Target: m.ID, TargetFrom: a.w.sourceQueueName(m), Change: call.Change})
		a.foundIn = at.Ordinal
		a.ask(call, time.Second, func(ans answer) {
			a.finish(op, ans)
			a.w.after(100*time.Millisecond, a.deadLetterNewest)
		})
	})
}
