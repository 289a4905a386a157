package check

import (
	"cmp"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// checkPeeks checks the results of peeks. Each result must be a message that a client sent, and that was in the shown state at some
// moment between call and return. The other rules verify that a peek changes nothing, because they ignore peeks.
func (c *checker) checkPeeks() {
	for _, op := range c.h.Ops {
		if op.Kind != Peek || op.Outcome != OK {
			continue
		}
		if op.Max > 0 && len(op.Messages) > op.Max {
			c.violation("I2", "peek %d asked for %d messages and got %d", op.ID, op.Max, len(op.Messages))
		}
		for i := range op.Messages {
			d := &delivery{Delivery: &op.Messages[i], op: op}
			seen := message{id: d.ID}
			known := c.byID[messageKey{c.scopeOf(d.Delivery, op.Queue), d.ID}]
			if known != nil {
				seen = *known
			}
			seen.deliveries = []*delivery{d}
			c.checkIdentity(&seen)
			if c.uncertain(d.ID) {
				continue
			}
			state := cmp.Or(d.State, op.State)
			if state != api.StatePrepared {
				c.checkTransaction(&seen)
			}
			if state == api.StateReady {
				c.checkDelayAndRetention(&seen)
			}
			switch {
			case known == nil:
			case state == api.StateDeleted:
				c.checkPeekedDeleted(d, known)
			case state == api.StatePrepared:
				c.checkPeekedPrepared(d, known)
			default:
				c.checkPeekedLive(d, known, state)
			}
		}
	}
}

// checkPeekedLive checks that a peeked message was not deleted before the peek (L1). If it was shown as ready, it also must not have
// been locked throughout the peek (L2).
func (c *checker) checkPeekedLive(seen *delivery, m *message, state api.State) {
	op, q := seen.op, c.queue(seen.op.Queue)
	for _, d := range m.deliveries {
		if d.op.Queue != op.Queue || d.op.Outcome != OK || d.op.Return > op.Call {
			continue
		}
		switch {
		case d.deleted != nil:
			restored := q.rewoundFrom(c.restorableFrom(d, d.deleted), d.Enqueued) <= op.Return
			if d.deleted.Return < op.Call && !restored && !d.mayBeRedrivenBy(op.Return) {
				c.violation("L1", "%s: message %d, deleted by delete %d, was shown by peek %d", q.name, m.id, d.deleted.ID, op.ID)
			}
		case state != api.StateReady || d.maybeDeleted != nil || d.released != nil || d.op.Lock == 0:
		case d.heldWithoutGap()-c.jumpedAhead(d.op.Call, op.Return) > op.Return:
			c.violation("L2", "%s: message %d was shown as ready by peek %d, while client %d held its lock since receive %d", q.name, m.id, op.ID, d.op.Client, d.op.ID)
		}
	}
}

// checkPeekedDeleted checks that a client may have deleted a message that was shown as deleted (L3).
func (c *checker) checkPeekedDeleted(seen *delivery, m *message) {
	if m.mayBeChangedTo(api.ChangeDelete) {
		return
	}
	for _, d := range m.deliveries {
		if d.maybeDeleted != nil || d.deleted != nil && d.deleted.Call <= seen.op.Return {
			return
		}
	}
	c.violation("L3", "%s: message %d was shown as deleted by peek %d, and nobody had deleted it", seen.op.Queue, m.id, seen.op.ID)
}

// checkPeekedPrepared checks that a message that was shown as prepared had not been decided before the peek (L4).
func (c *checker) checkPeekedPrepared(seen *delivery, m *message) {
	for _, by := range m.decisions {
		if by.done && by.op.Return < seen.op.Call {
			c.violation("L4", "%s: message %d was shown as prepared by peek %d after decide %d", seen.op.Queue, m.id, seen.op.ID, by.op.ID)
		}
	}
}

// heldWithoutGap is heldUntil without the extensions that may have been applied after the lock had ended. The server accepts such a
// change as long as no other consumer has received the message, and the message was ready in between.
func (d *delivery) heldWithoutGap() time.Duration {
	end := d.op.Call + d.op.Lock - Eps(d.op.Lock)
	for _, op := range d.lockChanges {
		if op.Return > end {
			return min(d.heldUntil(), end)
		}
	}
	return d.heldUntil()
}
