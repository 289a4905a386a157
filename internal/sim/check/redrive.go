package check

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// A pushing node gives a message up with a Delete, and the subscription keeps it as a failed message. A release by id
// redrives a failed message: it is pushed again from attempt 1, possibly after later messages. A release never restores
// a message that was delivered. A message also fails, without a request, if its retention ends during its retries.

// indexRedrives sets delivery.redrives and lateRedrives. The deletes and changes must have been indexed.
func (c *checker) indexRedrives() {
	accepted := map[handleKey]bool{}
	var end time.Duration // of the history
	for _, op := range c.h.Ops {
		end = max(end, op.Call)
		if op.Kind == Deliver && op.Outcome == OK && op.AnswerReceived != 0 && len(op.Handles) == 1 {
			accepted[handleKey{op.Queue, op.Handles[0]}] = true
		}
	}
	for key, d := range c.byHandle {
		if !c.queue(key.queue).pushes() {
			continue
		}
		for _, op := range d.changes {
			if op.Change != api.ChangeRelease {
				continue
			}
			if !accepted[key] && d.mayBeDeletedBy(op.Return) {
				d.redrives = append(d.redrives, op)
			}
			if d.deleted == nil && c.mayBeGone(d, min(op.Return, end)) {
				d.lateRedrives = append(d.lateRedrives, op)
			}
		}
	}
}

// mayBeRedrivenBy reports whether the message may have failed after d, and been released by the time t.
func (d *delivery) mayBeRedrivenBy(t time.Duration) bool {
	called := func(op *Op) bool { return op.Call <= t }
	return (d.mayBeDeletedBy(t) && slices.ContainsFunc(d.redrives, called)) ||
		slices.ContainsFunc(d.lateRedrives, called)
}

// mayFollowRedrive reports whether the message of d may have been redriven before d.
func (c *checker) mayFollowRedrive(d *delivery) bool {
	m := c.byID[messageKey{c.scopeOf(d.Delivery, d.op.Queue), d.ID}]
	q := c.queue(d.op.Queue)
	afterLostReply := func(op *Op) bool { // the only attempt may have been a receive whose reply was lost
		return op.Queue == q.name && op.Change == api.ChangeRelease && op.Call <= d.op.Return &&
			q.infoBefore(op.Return) > 0 && c.mayHaveOutlived(q, min(op.Return, d.op.Return))
	}
	if slices.ContainsFunc(m.changes, afterLostReply) {
		return true
	}
	return slices.ContainsFunc(m.deliveries, func(earlier *delivery) bool {
		return earlier.op.Queue == d.op.Queue && earlier.Handle < d.Handle && earlier.mayBeRedrivenBy(d.op.Return)
	})
}
