package check

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// indexMessageChange attaches a ChangeMessage to its message, and to the deliveries that it may have ended. Only a change with Force
// excuses the early end of a lock, so the rules of locks also check the other changes.
func (c *checker) indexMessageChange(op *Op) {
	m := c.byID[messageKey{c.scopeOf(&Delivery{From: op.TargetFrom}, op.Queue), op.Target}]
	if m == nil || op.Outcome == Fail {
		return
	}
	m.changes = append(m.changes, op)
	for _, d := range m.deliveries {
		if d.op.Queue != op.Queue || d.op.Call > op.Return {
			continue
		}
		d.changes = append(d.changes, op)
		if op.Force && d.released == nil {
			d.released = op
		}
	}
}

// mayBeChangedTo reports whether a ChangeMessage of one of these kinds may have taken effect.
func (m *message) mayBeChangedTo(changes ...api.Change) bool {
	return slices.ContainsFunc(m.changes, func(op *Op) bool { return slices.Contains(changes, op.Change) })
}

// mayBeTakenBy reports whether a ChangeMessage with Force may have ended the lock of d by the time t.
func (d *delivery) mayBeTakenBy(t time.Duration) bool {
	return slices.ContainsFunc(d.changes, func(op *Op) bool { return op.Force && op.Call <= t })
}

// checkMessageChanges checks the acknowledged changes of a message (M1 to M3).
func (c *checker) checkMessageChanges(m *message) {
	for _, op := range m.changes {
		for _, d := range m.deliveries {
			if op.Outcome != OK || d.op.Queue != op.Queue {
				continue
			}
			restored := op.Change == api.ChangeDelete && c.queue(op.Queue).rewoundSince(op.Call, d.Enqueued)
			if op.Change != api.ChangeRelease && d.op.earliestEffect() > op.Return && !restored {
				c.violation("M1", "%s: message %d was %s by %d, and then delivered by receive %d", op.Queue, m.id, op.Change, op.ID, d.op.ID)
			}
			if len(m.changes) == 1 && c.heldThroughout(d, op) {
				c.checkTaken(d, op)
			}
		}
	}
}

// heldThroughout reports whether the consumer of d certainly had the message at the moment at which a change took effect.
func (c *checker) heldThroughout(d *delivery, change *Op) bool {
	if d.op.Lock == 0 || d.op.Return >= change.Call || d.released != nil && d.released != change || d.mayBeDeletedBy(change.Return) {
		return false
	}
	if c.queue(d.op.Queue).mayHaveEndedRetry(d) || c.mayBeOvertakenBy(d, change.Return) {
		return false
	}
	return change.Return < d.heldAtLeastUntil()-c.jumpedAhead(d.op.Call, change.Return) && !c.mayBeGone(d, change.Return)
}

// checkTaken checks a change that has taken a message from the consumer of d.
func (c *checker) checkTaken(d *delivery, change *Op) {
	if !change.Force {
		c.violation("M2", "%s: %d changed message %d without force, while receive %d held its lock", change.Queue, change.ID, d.ID, d.op.ID)
	}
	for _, op := range slices.Concat(d.deletes, d.lockChanges) {
		if op.Outcome == OK && op.Call > change.Return {
			c.violation("M3", "%s: %s %d used the handle of receive %d after %d had taken message %d", op.Queue, op.Kind, op.ID, d.op.ID, change.ID, d.ID)
		}
	}
}

// pushes reports whether the queue is the shard of a push subscription.
func (q *queue) pushes() bool {
	return slices.ContainsFunc(q.settings, func(op *Op) bool { return op.Settings.Schedule != nil })
}

// checkPauses checks that a receive gets no message if it lies between an acknowledged pause and the next resume (M4).
func (c *checker) checkPauses() {
	for i, pause := range c.h.Ops {
		if pause.Kind != PauseQueue || pause.Outcome != OK {
			continue
		}
		later, end := c.h.Ops[i:], Never
		if k := slices.IndexFunc(later, func(op *Op) bool { return op.Kind == ResumeQueue && op.Queue == pause.Queue }); k >= 0 {
			later, end = later[:k], later[k].Call
		}
		for _, op := range later {
			delivers := op.Kind == Receive && op.Queue == pause.Queue && len(op.Messages) > 0 && !op.ByPosition
			if delivers && op.earliestEffect() > pause.Return && op.Return < end {
				c.violation("M4", "%s: receive %d got message %d, although %d had paused the queue", op.Queue, op.ID, op.Messages[0].ID, pause.ID)
			}
		}
	}
}

// mayHaveEndedRetry reports whether a change may have ended the lock under which a message waited for the next attempt to push it.
func (q *queue) mayHaveEndedRetry(d *delivery) bool {
	return len(d.changes) > 0 && len(d.lockChanges) > 0 && q.pushes()
}
