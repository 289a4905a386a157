package sim

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
)

// The history records the end of a message's last attempt as a delete, so its rules check that a failed message is not
// delivered and blocks nothing. This file checks that the message is kept. When the history is complete, it redrives
// each subscription. Every message that was given up must then arrive once and intact, or have been counted as a discard,
// unless an operator has released it and it was delivered.

// givesUpEarly reports whether a subscription of this run has only one retry. Other runs are too short to give up many
// messages.
func givesUpEarly(seed uint64) bool { return newStream(seed, "one retry").chance(30) }

// givenUp is a message that a pusher has asked to give up.
type givenUp struct {
	body string
	kept bool // the request succeeded

	delivered bool // a later attempt succeeded; the rules of the history allow that only after a release
}

// noteGivingUp is called before a pusher gives a message up. It returns the function that takes the answer.
func (c *pusher) noteGivingUp(m *api.Message) func(*api.Reply, error) {
	all := c.q.push.givenUp
	if all[m.ID] == nil {
		all[m.ID] = &givenUp{body: string(m.Body)}
	}
	noted := all[m.ID]
	return func(reply *api.Reply, err error) {
		if err == nil && reply.Errors[0] == nil {
			noted.kept = true
		}
	}
}

// checkFailedMessages checks one subscription after another.
func (w *world) checkFailedMessages(subscriptions []*queue, then func()) {
	if len(subscriptions) == 0 {
		then()
		return
	}
	subscriptions[0].noteDrained()
	a := w.newActor(subscriptions[0], 7900+len(subscriptions))
	a.askUntilAnswered(&api.ChangeFailed{Action: api.RedriveFailed}, func(*api.Reply) {
		a.receiveRedriven(func() { w.checkFailedMessages(subscriptions[1:], then) })
	})
}

func (a *actor) askUntilAnswered(call api.Call, then func(*api.Reply)) {
	a.ask(call, 3*time.Second, func(ans answer) {
		if ans.outcome == check.OK {
			then(ans.reply)
			return
		}
		a.w.after(50*time.Millisecond, func() { a.askUntilAnswered(call, then) })
	})
}

func (a *actor) receiveRedriven(then func()) {
	a.askUntilAnswered(&api.Receive{Max: 16, Lock: drainLock}, func(reply *api.Reply) {
		if len(reply.Messages) == 0 {
			a.checkNoneMissing(then)
			return
		}
		for _, m := range reply.Messages {
			was, known := a.q.push.givenUp[m.ID]
			if (known && was.body != string(m.Body)) || (!known && !a.q.noteFailedUnseen(m.ID)) {
				a.w.violation("failed messages", "%s: the redrive delivered message %d, which was not given up, or is changed or repeated", a.q.name, m.ID)
			}
			delete(a.q.push.givenUp, m.ID)
			a.w.stats.hit("failed messages redriven")
		}
		a.w.limit = max(a.w.limit, a.w.now+endLimit)
		a.askUntilAnswered(&api.Delete{Handles: api.HandlesOf(reply.Messages)}, func(*api.Reply) { a.receiveRedriven(then) })
	})
}

// checkNoneMissing leaves out runs with two sites, each of which counts only its own discards. There the mirrors'
// checksums cover the failed messages.
func (a *actor) checkNoneMissing(then func()) {
	a.askUntilAnswered(&api.Status{}, func(reply *api.Reply) {
		status, _ := api.ReadPayload[api.PushStatus](reply.Payload)
		if n := status.Discards.Counts.Sum(api.Removal.IsFailure); n > 0 {
			a.w.violation("failed messages", "%s: %d messages were discarded because they had failed", a.q.name, n)
		}
		missing := -reply.Status.Inactive // a receive whose answer was lost has locked these
		for _, m := range a.q.push.givenUp {
			if m.kept && !m.delivered {
				missing++
			}
		}
		if a.w.pair == nil && missing > status.Discards.Total() {
			a.w.violation("failed messages", "%s: %d messages that were given up are gone, and its discards are %v", a.q.name, missing, status.Discards.ByReason())
		}
		then()
	})
}
