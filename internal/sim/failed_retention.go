package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/push/scheduler"
	"github.com/opencmq/cmq/internal/sim/check"
)

// From level 10 on, a subscription keeps a message for a whole retention after it has failed, and after a redrive. A
// message whose retention ends during its retries fails. So it stays for a retention after each failed attempt. The
// drain comes too late to show that, so a client looks for the message just before that time ends.

// keepMargin is how long before the end of a retention the client looks.
const keepMargin = 100 * time.Millisecond

// pushRetention chooses the retention of a push subscription.
func pushRetention(seed uint64, name string) time.Duration {
	retentions := []time.Duration{time.Hour, time.Hour, time.Hour, shortLifetime, time.Second}
	return pick(newStream(seed, "retention of "+name), retentions)
}

// keptMessage is what the pushers know of a message of a subscription with a short retention.
type keptMessage struct {
	since    time.Duration // a whole retention must follow this time
	accepted bool          // the endpoint has accepted it, so it may be deleted
	deleted  bool          // a delete after that was acknowledged
	redriven time.Duration // when the client of this file has redriven it; 0: never
}

// keeperNumber is the number of that client.
const keeperNumber = 7491

func (o *pushSubscription) keptMessage(id api.MsgID) *keptMessage {
	if o.kept == nil {
		o.kept = map[api.MsgID]*keptMessage{}
	}
	if o.kept[id] == nil {
		o.kept[id] = &keptMessage{}
	}
	return o.kept[id]
}

// watchRetention is called before a pusher records the outcome of an attempt. It wraps the function that takes the
// answer.
func (c *pusher) watchRetention(id api.MsgID, outcome scheduler.Disposition, then writeAnswer) writeAnswer {
	w, q := c.w, c.q
	if q.attrs.MsgRetention > shortLifetime {
		return then
	}
	m, called := q.push.keptMessage(id), w.now
	m.accepted = m.accepted || outcome == scheduler.Delivered
	restarts := w.recordsAges() && (outcome == scheduler.Retry || outcome == scheduler.Dropped)
	return func(reply *api.Reply, err error) {
		then(reply, err)
		switch {
		case err != nil || reply.Errors[0] != nil:
		case restarts:
			w.newActor(q, keeperNumber).demandRetention(id, called)
		case outcome == scheduler.Delivered:
			m.deleted = true
			if m.redriven != 0 {
				w.stats.hit("failed messages delivered after a late redrive")
			}
		}
	}
}

// writeAnswer takes the answer to a request that records the outcome of an attempt.
type writeAnswer = func(*api.Reply, error)

// demandRetention checks that a message stays for a whole retention after since. It redrives a failed message once.
func (a *actor) demandRetention(id api.MsgID, since time.Duration) {
	w, m := a.w, a.q.push.keptMessage(id)
	m.since = max(m.since, since)
	w.after(max(since+a.q.attrs.MsgRetention-keepMargin-w.now, 0), func() {
		if m.since != since || m.accepted || w.phase >= draining {
			return
		}
		a.ask(&api.Peek{ID: id, Max: 1}, time.Second, func(ans answer) {
			if ans.outcome != check.OK {
				return
			}
			page, _ := api.ReadPayload[api.PeekResult](ans.reply.Payload)
			switch {
			case len(page.Messages) > 0:
				a.noteKept(id, since, &page.Messages[0])
			case page.Next == nil:
				a.checkMayBeGone(id, since)
			}
		})
	})
}

// noteKept is called for a message that the subscription still has.
func (a *actor) noteKept(id api.MsgID, since time.Duration, found *api.PeekedMessage) {
	m := a.q.push.keptMessage(id)
	switch {
	case since == m.redriven:
		a.w.stats.hit("redriven messages kept for a whole retention")
	case found.State != api.StateFailed:
		return
	case a.q.push.givenUp[id] == nil:
		a.w.stats.hit("messages failed at the end of their retention")
	default:
		a.w.stats.hit("failed messages kept for a whole retention")
	}
	if m.redriven == 0 && a.w.phase == loading {
		a.redriveLate(id, found.At)
	}
}

func (a *actor) redriveLate(id api.MsgID, at api.Position) {
	a.q.push.keptMessage(id).redriven = a.w.now
	op := a.invoke(&check.Op{Kind: check.ChangeMessage, Target: id, Change: api.ChangeRelease})
	a.foundIn = at.Ordinal
	call := &api.ChangeMessage{At: api.ShardPosition{Lane: at.Lane, Seq: at.Seq}, Change: api.ChangeRelease}
	a.ask(call, time.Second, func(ans answer) {
		a.finish(op, ans)
		if ans.outcome == check.OK {
			a.demandRetention(id, op.Call)
		}
	})
}

// checkMayBeGone is called for a message that the subscription does not have.
func (a *actor) checkMayBeGone(id api.MsgID, since time.Duration) {
	w, q := a.w, a.q
	age := w.now - since
	for _, j := range w.history.Jumps {
		if j.At >= since {
			age += j.Ahead
		}
	}
	retention := q.attrs.MsgRetention
	if age >= retention-check.Eps(retention) || q.push.keptMessage(id).accepted || w.phase >= draining {
		return
	}
	changed := slices.ContainsFunc(w.history.Ops, func(op *check.Op) bool {
		return op.Queue == q.name && op.Target == id && op.Client != keeperNumber && op.Outcome != check.Fail
	})
	if !w.exempt(changed, "an operator may have removed a failed message") &&
		!w.pair.excusedByFailover(q, "the time of a failure") {
		w.violation("failed messages", "%s: message %d is gone %v after a failure or redrive; the retention is %v",
			q.name, id, age, retention)
	}
}

// noteFailedUnseen is called for a message of the final redrive that no pusher has given up. It reports whether the
// message may have failed because its retention ended during its retries.
func (q *queue) noteFailedUnseen(id api.MsgID) bool {
	if q.attrs.MsgRetention > shortLifetime || q.w.sharedLevel() < api.FeatureRecordedAges {
		return false
	}
	m := q.push.keptMessage(id)
	may := !m.deleted || q.w.pair.excusedByFailover(q, "the outcome of a push")
	m.deleted = true
	return q.w.exempt(may, "a message may have failed at the end of its retention")
}

// noteDrained marks the messages that were given up, and that the drain has received after a release.
func (q *queue) noteDrained() {
	for _, op := range q.w.history.Ops {
		if op.Queue != q.name || op.Phase != check.PhaseDrain {
			continue
		}
		for _, d := range op.Messages {
			if m := q.push.givenUp[d.ID]; m != nil {
				m.delivered = true
			}
		}
	}
}
