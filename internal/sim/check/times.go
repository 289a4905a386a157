package check

import (
	"slices"
	"time"
)

// checkDelayAndRetention checks that no delivery came before the end of the message's delay (I10), and none long after the end of
// its retention (I24). The retention of a dead letter starts again in the dead-letter queue. So does that of a message that a job
// has moved, but such a message shows its original send time, by another set's clock. Its age in the new queue is unknown and is not
// checked.
func (c *checker) checkDelayAndRetention(m *message) {
	for _, d := range m.deliveries {
		s := c.bodyOf(d)
		if s == nil || c.exempt(m.mayBeRescheduled(), "the delay of a message may have been changed") {
			continue
		}
		if s.op.Queue == d.op.Queue {
			c.checkNotEarly(d, s.op, s.delay)
		}
		_, longest := c.queue(d.op.Queue).retention()
		moved := s.op.Queue != d.op.Queue && c.queue(s.op.Queue).moves()
		if longest == 0 || d.op.Lock == 0 || c.exempt(moved, "the age of a moved message is unknown") {
			continue
		}
		longest += s.delay + c.jumpedAhead(0, d.op.Return)
		if d.age() > longest+scanSlack {
			longest += c.idleBeforeJumps(d.op.Queue, d.op.Return)
			q := c.queue(d.op.Queue)
			paused := max(q.mayBePausedUntil(d.op.Return)-s.op.Call, 0)
			if q.pushes() { // a subscription reports its pauses with the message
				paused = min(paused, d.Uncounted)
			}
			longest += paused
		}
		if d.age() > longest+scanSlack {
			c.violation("I24", "%s: message %d was delivered at the age of %v (receive %d); the retention is %v", d.op.Queue, d.ID, d.age(), d.op.ID, longest)
		}
	}
}

// idleBeforeJumps sums, over the jumps of cluster time up to the time to, how long the queue had no acknowledged operation right
// before each jump. Downtime counts from the last log entry, so it includes the time in which the set had no leader before it was
// switched off.
func (c *checker) idleBeforeJumps(queue string, to time.Duration) (sum time.Duration) {
	last := time.Duration(0)
	for _, j := range c.h.Jumps {
		if j.At > to {
			break
		}
		for _, op := range c.h.Ops {
			logged := op.Kind == Send || op.Kind == Delete || op.Kind == Receive && len(op.Messages) > 0
			if logged && op.Queue == queue && op.Outcome == OK && op.Return <= j.At {
				last = max(last, op.Call)
			}
		}
		sum, last = sum+j.At-last, j.At
	}
	return sum
}

func (c *checker) checkNotEarly(d *delivery, send *Op, wait time.Duration) {
	if d.op.Return < c.earliestEnd(send, wait, d.op) {
		c.violation("I10", "%s: message %d, sent at %v with a delay of %v, was received at %v (receive %d)", d.op.Queue, d.ID, send.Call, wait, d.op.Return, d.op.ID)
	}
	if d.op.Lock > 0 && d.Until != 0 && d.age() < wait.Truncate(time.Millisecond) {
		c.violation("I10", "%s: message %d, stored at cluster time %d with a delay of %v, was delivered %v later (receive %d)", d.op.Queue, d.ID, d.Enqueued, wait, d.age(), d.op.ID)
	}
}

// checkRewinds checks that a message is available again if its delete was acknowledged before a rewind that covers it (I12).
func (c *checker) checkRewinds(m *message) {
	for _, d := range m.deliveries {
		if d.deleted == nil || d.op.Lock == 0 {
			continue
		}
		q, delay := c.queue(d.op.Queue), c.delayBeforeWindow(m, d)
		for _, rw := range q.rewinds {
			covers := rw.To <= d.Enqueued+delay.Milliseconds() && c.inWindow(d, delay, rw, q)
			if rw.Outcome != OK || rw.Call <= d.deleted.Return || !covers || q.clearedSince(d.op.Call) {
				continue
			}
			// An earlier rewind may have restored the message already, and it may have been consumed since.
			back := max(q.rewoundFrom(c.restorableFrom(d, d.deleted), d.Enqueued), d.deleted.Return)
			if c.lost(m, residence{q: q, arrived: c.clusterTime(d.op.Call) - d.age(), seen: c.clusterTime(back)}, back) {
				c.violation("I12", "%s: message %d, stored at cluster time %d and deleted by delete %d, did not come back after the rewind %d to %d",
					q.name, m.id, d.Enqueued, d.deleted.ID, rw.ID, rw.To)
				return
			}
		}
	}
}

// delayBeforeWindow returns how long after its send time the message of d entered the rewind window, at the least.
func (c *checker) delayBeforeWindow(m *message, d *delivery) time.Duration {
	s := c.bodyOf(d)
	if s == nil || s.op.Queue != d.op.Queue || c.queue(d.op.Queue).groups.fifo || m.mayBeRescheduled() {
		return 0
	}
	return s.delay
}

// inWindow reports whether the message was certainly rewindable when the rewind was applied: all settings that the queue ever had
// kept deleted messages, and for long enough.
func (c *checker) inWindow(d *delivery, delay time.Duration, rw *Op, q *queue) bool {
	if len(q.settings) == 0 {
		return false
	}
	shortest := q.settings[0].Settings.Rewind
	for _, s := range q.settings {
		shortest = min(shortest, s.Settings.Rewind)
	}
	age := d.age() - delay + c.clusterTime(rw.Return) - c.clusterTime(d.op.Call)
	return shortest > 0 && age < shortest-Eps(shortest)
}

// checkCounters checks the status counters. They are never negative (I14). In the quiet phase no message is locked or delayed (I11),
// and the active count equals the number of messages that the drain finds (I14).
func (c *checker) checkCounters() {
	for _, name := range c.names {
		q := c.queues[name]
		for _, op := range q.statuses {
			n := op.Counts
			if n.Active < 0 || n.Inactive < 0 || n.Delayed < 0 || n.Rewindable < 0 {
				c.violation("I14", "%s: status %d shows a negative count: %+v", q.name, op.ID, *n)
			}
			if op.Phase != PhaseQuiet {
				continue
			}
			if n.Inactive != c.waitingDeadLetters(q, op) || n.Delayed != 0 {
				c.violation("I11", "%s: all locks and delays are over, but status %d shows %d locked and %d delayed", q.name, op.ID, n.Inactive, n.Delayed)
			} else {
				c.exempt(n.Inactive > 0, "inactive messages may be dead letters that wait for their group")
			}
			if q.drainEnd > 0 && !c.explainsDrain(q, n.Active+c.awaitedDeadLetters(q)+c.movedAfterRewinds(q)) {
				c.violation("I14", "%s: status %d shows %d active messages, the drain found %d", q.name, op.ID, n.Active, q.drained)
			}
		}
	}
}

// steady reports whether no message can have left or entered the queue between the last status and the end of the drain, through
// expiry, a commit or dead-lettering by age.
func (c *checker) steady(q *queue) bool {
	if c.mayHaveOutlived(q, q.drainEnd) {
		return false
	}
	for _, op := range c.h.Ops {
		if op.Kind == Decide && op.Queue == q.name && op.Phase == PhaseDrain {
			return false
		}
	}
	for _, other := range c.queues {
		for _, s := range other.settings {
			if s.Settings.MaxAge > 0 && (other == q || s.Settings.DeadLetter == q.name) && !other.foundEmpty() {
				return false
			}
		}
	}
	return true
}

// explainsDrain reports whether a queue with this many active messages can yield the number that the drain found. In a steady queue they are
// equal, with one exception: in a FIFO queue, a message that has reached the receive count through a receive without a lock, or through a
// change of that limit, is dead-lettered by the next receive. The drain can then find fewer messages in that queue, and more in its
// dead-letter queue.
func (c *checker) explainsDrain(q *queue, active int64) bool {
	drained := int64(q.drained)
	if drained == active ||
		c.exempt(!c.steady(q), "a count differs from the drain, and messages may have expired or arrived") ||
		c.exempt(q.drainUncertain, "a count differs from the drain, which found an uncertain message") {
		return true
	}
	for _, source := range c.queues {
		mayWait := source.unlocks || source.changesMaxReceives()
		if !mayWait || source.foundEmpty() {
			continue
		}
		for _, op := range source.settings {
			s := op.Settings
			fits := (source == q && drained < active) || (s.DeadLetter == q.name && drained > active)
			if c.exempt(s.FIFO && s.MaxReceives > 0 && fits, "a count differs from the drain, which may have dead-lettered") {
				return true
			}
		}
	}
	return false
}

// changesMaxReceives reports whether the queue may have had different limits on the receive count.
func (q *queue) changesMaxReceives() bool {
	return slices.ContainsFunc(q.settings, func(op *Op) bool { return op.Settings.MaxReceives != q.settings[0].Settings.MaxReceives })
}

// foundEmpty reports whether the queue was empty in the quiet phase, so that no message could reach its maximum age afterwards.
func (q *queue) foundEmpty() bool {
	return slices.ContainsFunc(q.statuses, func(op *Op) bool {
		return op.Phase == PhaseQuiet && op.Counts.Active == 0 && op.Counts.Inactive == 0 && op.Counts.Delayed == 0
	})
}
