package check

import (
	"slices"
	"sort"
	"time"
)

// checkLocks checks consecutive deliveries of one message from one queue: locks are exclusive (I5), stale handles are rejected (I6)
// and a delete is final (I7). Handles increase with every delivery, so their order is the order of the deliveries.
func (c *checker) checkLocks(m *message) {
	for i, d := range m.deliveries {
		if i+1 == len(m.deliveries) || m.deliveries[i+1].op.Queue != d.op.Queue {
			continue
		}
		next := m.deliveries[i+1]
		if c.exempt(d.mayBeRedrivenBy(next.op.Return), "a release may have redriven a failed message") {
			continue
		}
		q := c.queue(d.op.Queue)
		revived := (d.deleted != nil || d.maybeDeleted != nil) && q.rewoundSince(d.op.Call, d.Enqueued)
		undone := next.released != nil && d.mayHaveRelocked() // d can be locked again after the next delivery was undone
		ended := d.released != nil || revived || undone || q.mayHaveEndedRetry(d)
		if !c.exempt(ended, "a release, rewind or change may have ended a lock") {
			c.checkExclusive(d, next)
			c.checkPause(d, next, q)
		}
		if d.deleted != nil {
			c.checkDeleteIsFinal(d, next)
		}
	}
}

// checkExclusive checks that the next delivery did not come before the lock of d ended (I5): with a tolerance in true time, and
// exactly in cluster time.
func (c *checker) checkExclusive(d, next *delivery) {
	if c.exempt(d.op.Lock == 0, "the duration of a lock is unknown") {
		return
	}
	earliest := d.heldUntil() - c.jumpedAhead(d.op.Call, next.op.Return)
	if next.op.Return < earliest {
		c.violation("I5", "%s: message %d was received by client %d at %v (receive %d) while client %d held its lock of %v since %v (receive %d), changed %d times, until %v",
			d.op.Queue, d.ID, next.op.Client, next.op.Return, next.op.ID, d.op.Client, d.op.Lock, d.op.Call, d.op.ID, len(d.lockChanges), earliest)
		return
	}
	known := len(d.lockChanges) == 0 && next.op.Lock > 0 && next.Until != 0
	if known && next.Until-next.op.Lock.Milliseconds() < d.Until {
		c.violation("I5", "%s: message %d was delivered again at cluster time %d (receive %d), before the lock of receive %d ended at %d",
			d.op.Queue, d.ID, next.Until-next.op.Lock.Milliseconds(), next.op.ID, d.op.ID, d.Until)
	}
}

// heldUntil returns the time up to which the lock certainly held, unless the message was deleted or released. That is the end that
// the receive or an acknowledged lock change requested, unless a change that may have been applied later requested an earlier end.
func (d *delivery) heldUntil() time.Duration {
	end := func(op *Op) time.Duration { return op.Call + op.Lock - Eps(op.Lock) }
	earliestEnd := func(of *Op) time.Duration {
		at := end(of)
		for _, op := range d.lockChanges {
			if op != of && op.Return > of.Call {
				at = min(at, end(op))
			}
		}
		return at
	}
	until := earliestEnd(d.op)
	for _, op := range d.lockChanges {
		if op.Outcome == OK {
			until = max(until, earliestEnd(op))
		}
	}
	return until
}

// checkDeleteIsFinal checks a delivery that follows an acknowledged delete, which only a rewind can justify. If the later delivery
// returned before the delete was called, the handle was stale and should have been rejected (I6). Otherwise the delete was not final
// (I7).
func (c *checker) checkDeleteIsFinal(d, next *delivery) {
	if next.op.Return < d.deleted.Call {
		c.violation("I6", "%s: delete %d with handle %d of receive %d was accepted, although message %d had been delivered again by receive %d",
			d.op.Queue, d.deleted.ID, d.Handle, d.op.ID, d.ID, next.op.ID)
		return
	}
	c.checkRestored(d, d.deleted, next)
}

// checkRestored checks that a rewind explains the delivery next, which follows del, an acknowledged delete of d (I7).
func (c *checker) checkRestored(d *delivery, del *Op, next *delivery) {
	restored := c.queue(d.op.Queue).rewoundFrom(c.restorableFrom(d, del), d.Enqueued) <= next.op.Return
	if c.exempt(restored, "a rewind may have restored a deleted message") {
		return
	}
	c.violation("I7", "%s: message %d, deleted by delete %d at %v, was delivered again by receive %d at %v",
		d.op.Queue, d.ID, del.ID, del.Return, next.op.ID, next.op.Return)
}

// checkDequeueCounts checks that dequeue counts increase by one, with gaps only for receives whose reply was lost, and that they
// stay within the dead-letter policy (I8).
func (c *checker) checkDequeueCounts(m *message) {
	for i, d := range m.deliveries {
		q := c.queue(d.op.Queue)
		lost := q.infoBefore(d.op.Return)
		lowest, highest := 1, 1+lost
		if i > 0 && m.deliveries[i-1].op.Queue == d.op.Queue {
			before := m.deliveries[i-1]
			lowest, highest = before.Count+1, before.Count+1+lost
			if before.released != nil {
				lowest = before.Count
			}
			mayBeDeleted := len(before.changes) > 0 || before.deleted != nil || before.maybeDeleted != nil || q.deadLetters()
			rewound := mayBeDeleted && q.rewoundSince(before.op.Call, d.Enqueued)
			if rewound || before.mayBeRedrivenBy(d.op.Return) {
				lowest = 1
			}
		}
		tooHigh := d.Count > highest-lost && !c.exempt(d.Count <= highest, "a lost reply may have raised a dequeue count")
		if d.Count < lowest || tooHigh {
			c.violation("I8", "%s: message %d has dequeue count %d at receive %d; expected %d to %d", d.op.Queue, d.ID, d.Count, d.op.ID, lowest, highest)
		}
		n := q.maxReceives()
		if n > 0 && q.unlocks && !d.op.SQSRules { // a delivery without a lock leaves dead-lettering to the next receive by SQS's rules
			n++
		}
		if n > 0 && d.Count > n {
			c.violation("I8", "%s: message %d was delivered %d times; the policy allows %d", d.op.Queue, d.ID, d.Count, n)
		}
	}
}

// infoBefore returns the number of receives with an unknown outcome that were called before t. Each may have raised a dequeue count
// by one.
func (q *queue) infoBefore(t time.Duration) int {
	return sort.Search(len(q.infoReceives), func(i int) bool { return q.infoReceives[i] >= t })
}

// maxReceives returns the largest number of deliveries that the dead-letter policy ever allowed, or 0 if the queue was ever without
// such a limit.
func (q *queue) maxReceives() int {
	highest := 0
	for _, s := range q.settings {
		if s.Settings.MaxReceives == 0 {
			return 0
		}
		highest = max(highest, s.Settings.MaxReceives)
	}
	return highest
}

// checkHandles checks that a delete or lock change with the current handle is not rejected while the lock holds (I6). A rejection is
// allowed if another delete or release with that handle was called before this operation returned, because it may have been applied
// first.
func (c *checker) checkHandles() {
	users := map[handleKey][]*Op{}
	for _, op := range c.h.Ops {
		if (op.Kind == Delete || op.Kind == Release) && op.Outcome != Fail {
			for _, h := range op.Handles {
				users[handleKey{op.Queue, h}] = append(users[handleKey{op.Queue, h}], op)
			}
		}
	}
	for _, op := range c.h.Ops {
		if op.Kind != Delete && op.Kind != ChangeVisibility || op.Outcome != OK {
			continue
		}
		for i, h := range op.Handles {
			key := handleKey{op.Queue, h}
			if i < len(op.Done) && !op.Done[i] && !contested(op, users[key]) {
				c.checkRejectedHandle(op, c.byHandle[key])
			}
		}
	}
}

func contested(del *Op, users []*Op) bool {
	return slices.ContainsFunc(users, func(op *Op) bool { return op != del && op.Call < del.Return })
}

func (c *checker) checkRejectedHandle(del *Op, d *delivery) {
	if d == nil || d.op.Lock == 0 || d.released != nil || d.mayHaveRelocked() || c.queue(d.op.Queue).mayHaveEndedRetry(d) { // a lock that was taken again may have had gaps
		return
	}
	// One batch may have both handles of the message.
	if contested(del, d.overtakers) || slices.Contains(d.overtakers, del) {
		return
	}
	inTime := del.Return < d.heldUntil()-c.jumpedAhead(d.op.Call, del.Return)
	if !inTime || c.exempt(c.mayBeGone(d, del.Return), "the message of a refused handle may have been purged or expired") {
		return
	}
	if c.uncertain(d.ID) { // the receive may not have reached the other site
		return
	}
	c.violation("I6", "%s: %s %d with the handle of receive %d was refused %v after the receive began; the lock lasts %v",
		del.Queue, del.Kind, del.ID, d.op.ID, del.Return-d.op.Call, d.heldUntil()-d.op.Call)
}

// mayBeGone reports whether a clear or the retention may have removed the message of d by the time t. The duration of the lock must be
// known.
func (c *checker) mayBeGone(d *delivery, t time.Duration) bool {
	q := c.queue(d.op.Queue)
	shortest, _ := q.retention()
	age := d.age() + t - d.op.Call + c.jumpedAhead(d.op.Call, t)
	return q.clearedSince(d.op.Call) || shortest > 0 && age >= shortest-Eps(shortest)
}
