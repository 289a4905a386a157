package check

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// A message ends without a delete when its queue is cleared or its retention expires. If the message may have been dead-lettered,
// both can also happen in the dead-letter queue, where the retention starts again on arrival. A dead-letter queue has no dead-letter
// queue itself, so there is no third queue.
//
// All of this uses cluster time. When cluster time jumps ahead, a message may be dead-lettered for its age at once. It then reaches
// the dead-letter queue after the jump, so the jump does not count towards its age there.

// residence describes a message in one queue. Its times are lower bounds.
type residence struct {
	q       *queue
	arrived time.Duration // cluster time from which its age counts
	seen    time.Duration // cluster time at which it was known to be there
	count   int           // how often it had been received by then
}

// clusterTime converts true time to cluster time. Both count from the start of the run.
func (c *checker) clusterTime(t time.Duration) time.Duration { return t + c.jumpedAhead(0, t) }

// minDowntime is the shortest downtime of a set that is excluded from the retention.
const minDowntime = time.Minute

// countedForRetention returns how much of the time from the start of the run until t may count towards the retention of a message.
// It excludes the jumps that stand for downtime.
func (c *checker) countedForRetention(t time.Duration) time.Duration {
	sum := t
	for _, j := range c.h.Jumps {
		if j.At <= t && j.Ahead < minDowntime {
			sum += j.Ahead
		}
	}
	return sum
}

// skipJumps returns the first cluster time at or after moment that really occurred. A moment inside a jump maps to the end of the
// jump.
func (c *checker) skipJumps(moment time.Duration) time.Duration {
	var ahead time.Duration
	for _, j := range c.h.Jumps {
		if from := j.At + ahead; moment > from {
			moment = max(moment, from+j.Ahead)
		}
		ahead += j.Ahead
	}
	return moment
}

// lost reports whether a message that was in a queue after the given time has disappeared without a reason: no client may have
// deleted it since, the drain did not find it, and it cannot have been cleared or have expired.
func (c *checker) lost(m *message, s residence, after time.Duration) bool {
	for _, d := range m.deliveries {
		if d.op.Phase == PhaseDrain || (d.deleted != nil && d.deleted.Return > after) {
			return false
		}
	}
	maybeDeleted := slices.ContainsFunc(m.deliveries, func(d *delivery) bool { return d.maybeDeleted != nil })
	if c.exempt(maybeDeleted, "a missing message had a delete with an unknown outcome") ||
		c.exempt(m.mayBeCancelled() || m.mayBeChangedTo(api.ChangeDelete), "a missing message may have been removed by id") {
		return false
	}
	last := m.lastDelivery(after)
	if last != nil {
		s = c.seenBy(last, s)
	}
	if c.mayHaveEnded(s) {
		return false
	}
	for _, set := range s.q.settings {
		died, may := c.mayHaveDied(s, set.Settings)
		if set.Settings.DeadLetter != "" && last != nil && slices.ContainsFunc(last.lockChanges, func(op *Op) bool { return op.GivesUp }) {
			died, may = s.seen, true
		}
		if set.Settings.DeadLetter != "" && m.mayBeChangedTo(api.ChangeDeadLetter) {
			died, may = s.seen, true
		}
		if may && c.mayHaveEnded(residence{q: c.queue(set.Settings.DeadLetter), arrived: died, seen: died}) {
			return false
		}
	}
	return true
}

// lastDelivery returns the latest delivery that returned after the given time, or nil.
func (m *message) lastDelivery(after time.Duration) (last *delivery) {
	for _, d := range m.deliveries {
		if d.op.Return > after && (last == nil || d.follows(last)) {
			last = d
		}
	}
	return last
}

// follows reports whether delivery d counts as later than another delivery of the same message. A delivery as a dead letter is
// always later, however early its long poll began.
func (d *delivery) follows(other *delivery) bool {
	if dead := d.From != ""; dead != (other.From != "") {
		return dead
	}
	return d.op.Call > other.op.Call
}

// seenBy returns the residence of a message after delivery d, given its earlier residence s.
func (c *checker) seenBy(d *delivery, s residence) residence {
	now := residence{q: c.queue(d.op.Queue), arrived: s.arrived, seen: c.clusterTime(d.op.Call), count: d.Count}
	if d.op.Lock > 0 && (now.q != s.q || len(now.q.stops) == 0) { // an age does not say which stops it spans
		now.arrived = max(now.arrived, now.seen-d.age())
	}
	return now
}

// age returns how long the message had been in its queue at the delivery. The duration of the lock must be known.
func (d *delivery) age() time.Duration {
	return time.Duration(d.Until-d.Enqueued)*time.Millisecond - d.op.Lock
}

// countedAge is age without the time that does not count towards a subscription's retries.
func (d *delivery) countedAge() time.Duration { return d.age() - d.Uncounted }

// mayHaveEnded reports whether a clear or the retention may have removed the message from this queue before the drain ended. Without
// a drain that is unknown, and it returns true.
func (c *checker) mayHaveEnded(s residence) bool {
	for _, op := range s.q.clears {
		if op.LatestEffect() != Never && c.clusterTime(op.LatestEffect()) < s.seen {
			continue
		}
		if op.Outcome == OK && c.clusterTime(op.Call) > s.seen { // it had to remove the message, so this is no exemption
			return true
		}
		if c.exempt(op.Outcome == Info, "a missing message's queue had a purge with an unknown outcome") ||
			c.exempt(op.Outcome == OK, "a missing message may have been purged") {
			return true
		}
	}
	shortest, _ := s.q.retention()
	end := s.q.drainEnd
	long := min(c.maxAge(s.q, s.arrived, end), c.countedForRetention(end)-s.q.stoppedBefore(end))
	return c.exempt(s.q.drainEnd == 0, "a missing message's queue was not drained") ||
		c.exempt(shortest > 0 && long >= shortest-Eps(shortest), "a missing message may have expired")
}

// mayHaveDied returns the earliest time at which the message may have been dead-lettered under these settings. Each receive with an
// unknown outcome may have raised its dequeue count.
func (c *checker) mayHaveDied(s residence, by *Settings) (at time.Duration, may bool) {
	if by.DeadLetter == "" {
		return 0, false
	}
	if by.Moves {
		return s.seen, true
	}
	if missing := by.MaxReceives - s.count; by.MaxReceives > 0 && missing <= len(s.q.infoReceives) {
		at, may = s.seen, true
		if missing > 0 {
			at = max(at, c.clusterTime(s.q.infoReceives[missing-1]))
		}
	}
	if old := max(s.seen, c.skipJumps(s.arrived+by.MaxAge-Eps(by.MaxAge))); by.MaxAge > 0 && old <= c.clusterTime(s.q.drainEnd) && (!may || old < at) {
		at, may = old, true
	}
	return at, may
}
