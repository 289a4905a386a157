package check

import (
	"cmp"
	"time"
)

// LatestEffect returns the time after which the operation can no longer take effect, or Never.
func (op *Op) LatestEffect() time.Duration { return min(op.Return, cmp.Or(op.Expires, Never)) }

// checkPurges checks that a queue does not deliver a message after a purge that began when the message was there (E1).
func (c *checker) checkPurges(m *message) {
	for _, d := range m.deliveries {
		for _, purge := range c.queue(d.op.Queue).clears {
			if purge.Return < d.op.earliestEffect() && c.storedBy(m, d.op.Queue) < purge.Call {
				c.violation("E1", "%s: receive %d got message %d, which purge %d should have removed",
					d.op.Queue, d.op.ID, m.id, purge.ID)
				return
			}
		}
	}
}

// storedBy returns when a client first knew that the message had reached the queue, or Never. For a published message
// or a dead letter, only a delivery shows that.
func (c *checker) storedBy(m *message, queue string) time.Duration {
	first := Never
	if m.op != nil && m.op.Queue == queue && !c.fed[queue] {
		first = m.op.Return
	}
	for _, d := range m.deliveries {
		if d.op.Queue == queue {
			first = min(first, d.op.Return)
		}
	}
	return first
}

// mayBePurgedBetween reports whether a purge may have taken effect after one operation and before another.
func (q *queue) mayBePurgedBetween(first, second *Op) bool {
	for _, purge := range q.clears {
		if purge.LatestEffect() >= first.Call && purge.Call <= second.Return {
			return true
		}
	}
	return false
}
