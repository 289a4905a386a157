package check

import (
	"slices"
	"time"
)

// NotDelayed is the reason for rejecting a ChangeDelay whose message is not delayed.
const NotDelayed = "not delayed"

func (c *checker) indexDelayChange(op *Op) {
	if m := c.byID[messageKey{c.scope(op.Queue), op.Target}]; m != nil {
		m.delayChanges = append(m.delayChanges, op)
	}
}

func (c *checker) indexRequeued(m *message) {
	for _, d := range m.deliveries {
		s, q := c.bodyOf(d), c.queue(d.op.Queue)
		joins := s != nil && s.delay > 0
		if !q.groups.fifo && (joins || m.mayBeRescheduled()) {
			q.requeued[d.Enqueued] = true
		}
	}
}

func (m *message) mayBeCancelled() bool {
	return slices.ContainsFunc(m.delayChanges, func(op *Op) bool { return op.Cancel && op.Outcome != Fail })
}

func (m *message) mayBeRescheduled() bool {
	return slices.ContainsFunc(m.delayChanges, func(op *Op) bool { return !op.Cancel && op.Outcome != Fail })
}

// checkDelayChanges checks that a cancelled message is not delivered (C1), that a message with a new delay is not delivered early (C2),
// and that a message is found while it is delayed (C3).
func (c *checker) checkDelayChanges(m *message) {
	for _, op := range m.delayChanges {
		switch {
		case op.Outcome == OK && op.Cancel && len(m.deliveries) > 0:
			c.violation("C1", "%s: message %d was cancelled by %d, and delivered by receive %d", op.Queue, m.id, op.ID, m.deliveries[0].op.ID)
		case op.Outcome == OK && !op.Cancel:
			c.checkNewDelay(m, op)
		case op.Refused == NotDelayed && c.certainlyDelayed(m, op):
			c.violation("C3", "%s: %d did not find message %d, which was still delayed", op.Queue, op.ID, m.id)
		}
	}
}

// checkNewDelay checks the deliveries against the delay of an acknowledged change, unless a later change may have replaced it.
func (c *checker) checkNewDelay(m *message, change *Op) {
	if slices.ContainsFunc(m.delayChanges, func(op *Op) bool { return op != change && op.Outcome != Fail && op.Return >= change.Call }) {
		return
	}
	for _, d := range m.deliveries {
		if d.op.Queue == change.Queue && d.op.Return < c.earliestEnd(change, change.Delay, d.op) && !c.mayLeaveWhileDelayed(change.Queue) {
			c.violation("C2", "%s: message %d got a delay of %v at %v, and was received at %v (receive %d)",
				change.Queue, m.id, change.Delay, change.Call, d.op.Return, d.op.ID)
		}
	}
}

// certainlyDelayed reports whether the delay of a message's send lasted beyond op, and nothing can have removed the message.
func (c *checker) certainlyDelayed(m *message, op *Op) bool {
	s := c.byBody[bodyKey{c.scope(op.Queue), m.body}]
	if s == nil || m.op == nil || m.mayBeCancelled() || m.mayBeRescheduled() || len(m.changes) > 0 || c.mayLeaveWhileDelayed(op.Queue) {
		return false
	}
	return len(c.queue(op.Queue).clears) == 0 && op.Return < c.earliestEnd(s.op, s.delay, op)
}

// mayLeaveWhileDelayed reports whether a delayed message can become a dead letter, because its age counts from its send.
func (c *checker) mayLeaveWhileDelayed(queue string) bool {
	return slices.ContainsFunc(c.queue(queue).settings, func(op *Op) bool { return op.Settings.FIFO && op.Settings.MaxAge > 0 })
}

// earliestEnd returns the earliest true time at which the operation seen can find that a delay, which began with from, has ended.
func (c *checker) earliestEnd(from *Op, wait time.Duration, seen *Op) time.Duration {
	return from.Call + wait - Eps(wait) - c.jumpedAhead(from.Call, seen.Return)
}
