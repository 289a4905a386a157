package check

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// A pushing node gives a message up with a Delete, and the subscription keeps it as a failed message. A release by id
// redrives a failed message: it is pushed again from attempt 1, possibly after later messages. A release never restores
// a message that was delivered.

// indexRedrives sets delivery.redrives. The deletes and changes must have been indexed.
func (c *checker) indexRedrives() {
	accepted := map[handleKey]bool{}
	for _, op := range c.h.Ops {
		if op.Kind == Deliver && op.Outcome == OK && op.AnswerReceived != 0 && len(op.Handles) == 1 {
			accepted[handleKey{op.Queue, op.Handles[0]}] = true
		}
	}
	for key, d := range c.byHandle {
		if accepted[key] || !c.queue(key.queue).pushes() {
			continue
		}
		for _, op := range d.changes {
			if op.Change == api.ChangeRelease && d.mayBeDeletedBy(op.Return) {
				d.redrives = append(d.redrives, op)
			}
		}
	}
}

// mayBeRedrivenBy reports whether the message may have been given up after d, and released by the time t.
func (d *delivery) mayBeRedrivenBy(t time.Duration) bool {
	return d.mayBeDeletedBy(t) && slices.ContainsFunc(d.redrives, func(op *Op) bool { return op.Call <= t })
}

// mayFollowRedrive reports whether the message of d may have been redriven before d.
func (c *checker) mayFollowRedrive(d *delivery) bool {
	m := c.byID[messageKey{c.scopeOf(d.Delivery, d.op.Queue), d.ID}]
	return slices.ContainsFunc(m.deliveries, func(earlier *delivery) bool {
		return earlier.op.Queue == d.op.Queue && earlier.Handle < d.Handle && earlier.mayBeRedrivenBy(d.op.Return)
	})
}
