package check

import (
	"slices"
	"time"
)

// A delete by receipt also succeeds after later deliveries of the message. Only with Op.Late may one of them hold its lock.

// laterDeliveries returns the deliveries of the message of d that follow d in the same queue.
func (c *checker) laterDeliveries(d *delivery) (later []*delivery) {
	for _, other := range c.message(c.scopeOf(d.Delivery, d.op.Queue), d.ID).deliveries {
		if other.op.Queue == d.op.Queue && other.Handle > d.Handle {
			later = append(later, other)
		}
	}
	return later
}

// indexLateDelete handles a delete by the receipt of d that may have succeeded. If later deliveries began before it returned, it may
// have ended any of them, and the result is true. Otherwise it is an ordinary delete of d.
func (c *checker) indexLateDelete(op *Op, d *delivery) bool {
	later := slices.DeleteFunc(c.laterDeliveries(d), func(other *delivery) bool { return other.op.Call > op.Return })
	if len(later) == 0 {
		return false
	}
	for _, ended := range append(later, d) {
		if op.Late && ended != d {
			ended.overtakers = append(ended.overtakers, op)
		}
		if ended.maybeDeleted == nil || op.Call < ended.maybeDeleted.Call {
			ended.maybeDeleted = op
		}
	}
	if op.Outcome == OK {
		d.lateDeletes = append(d.lateDeletes, op)
	}
	return true
}

// mayBeOvertakenBy reports whether the receipt of an earlier delivery may have ended the lock of d by the time t. A
// FIFO queue must refuse such a receipt.
func (c *checker) mayBeOvertakenBy(d *delivery, t time.Duration) bool {
	return !c.queue(d.op.Queue).groups.fifo && slices.ContainsFunc(d.overtakers, func(op *Op) bool { return op.Call <= t })
}

// checkLateDeletes checks that such a delete is final (I7), and was not accepted while another consumer held the lock (I6).
func (c *checker) checkLateDeletes(m *message) {
	for _, d := range m.deliveries {
		for _, op := range d.lateDeletes {
			for _, next := range c.laterDeliveries(d) {
				locked := next.op.Lock > 0 && next.released == nil && len(next.lockChanges) == 0 && next.op.Return < op.Call &&
					op.Return < next.heldUntil()-c.jumpedAhead(next.op.Call, op.Return)
				switch {
				case locked && (!op.Late || c.queue(op.Queue).groups.fifo):
					c.violation("I6", "%s: delete %d with the receipt of receive %d was accepted while receive %d held the lock of message %d",
						op.Queue, op.ID, d.op.ID, next.op.ID, d.ID)
				case next.op.Call > op.Return:
					c.checkRestored(d, op, next)
				}
			}
		}
	}
}

// mayHaveRelocked reports whether the lock of d may have ended and then been taken again by a change of visibility.
func (d *delivery) mayHaveRelocked() bool {
	return slices.ContainsFunc(d.lockChanges, func(op *Op) bool { return op.ByReceipt })
}
