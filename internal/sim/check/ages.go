package check

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// From feature level 10 on, messages do not age while their queue or subscription is paused. Such a pause
// (Op.StopsAges) excuses no loss (I1) and no dead letter (A1). Any other pause may or may not count.

// stop is an interval of true time in which no message of a queue can have aged.
type stop struct{ from, until time.Duration }

// indexPauses sets queue.pauses and queue.stops.
func (c *checker) indexPauses() {
	began := map[string]time.Duration{} // by queue: the first acknowledgement of its present pause
	for _, op := range c.h.Ops {
		if op.Kind != PauseQueue && op.Kind != ResumeQueue {
			continue
		}
		q := c.queue(op.Queue)
		q.pauses = append(q.pauses, op)
		from, stopped := began[op.Queue]
		switch {
		case op.Kind == ResumeQueue:
			if stopped && from < op.Call {
				q.stops = append(q.stops, stop{from, op.Call})
			}
			delete(began, op.Queue)
		case op.StopsAges && op.Outcome == OK && !stopped:
			began[op.Queue] = op.Return
		}
	}
	for name, from := range began {
		q := c.queue(name)
		q.stops = append(q.stops, stop{from, Never})
	}
}

// maxAge returns the highest age that a message can have at the true time t, if it arrived at a cluster time.
func (c *checker) maxAge(q *queue, arrived, t time.Duration) time.Duration {
	age := c.clusterTime(t) - arrived
	for _, s := range q.stops {
		overlap := c.clusterTime(min(s.until, t)) - max(c.clusterTime(s.from), arrived)
		age -= max(overlap-Eps(0), 0)
	}
	return age
}

// stoppedBefore returns how long the queue's stops have lasted up to t.
func (q *queue) stoppedBefore(t time.Duration) (sum time.Duration) {
	for _, s := range q.stops {
		sum += max(min(s.until, t)-s.from-Eps(0), 0)
	}
	return sum
}

// mayBePausedUntil returns the latest time up to t at which the queue may have been paused, or 0. A resume may take
// effect long after its return, so only a delivery shows that it has.
func (q *queue) mayBePausedUntil(t time.Duration) time.Duration {
	var last *Op
	for _, op := range q.pauses {
		if op.Call <= t {
			last = op
		}
	}
	if last == nil {
		return 0
	}
	for _, d := range q.deliveries {
		if last.Kind == ResumeQueue && d.op.Call > last.Call && !d.op.ByPosition {
			return min(d.op.Return, t)
		}
	}
	return t
}

// mayHaveOutlived reports whether the retention of any message of the queue may have ended by the time t.
func (c *checker) mayHaveOutlived(q *queue, t time.Duration) bool {
	shortest, _ := q.retention()
	return shortest > 0 && c.countedForRetention(t) >= shortest-Eps(shortest)
}

// checkNotDeadEarly checks that a queue with a time to live has not dead-lettered a younger message (A1).
func (c *checker) checkNotDeadEarly(m *message) {
	for _, d := range m.deliveries {
		sent := c.bodyOf(d)
		if d.From == "" || sent == nil {
			continue
		}
		source := c.queue(d.From)
		age := c.maxAge(source, c.clusterTime(sent.op.Call), d.op.Return)
		explains := func(set *Op) bool {
			s := set.Settings
			exhausted := s.MaxReceives > 0 && m.highestCount(source)+source.infoBefore(d.op.Return) >= s.MaxReceives
			return s.Moves || exhausted || age >= s.MaxAge-Eps(s.MaxAge)
		}
		requested := m.mayBeGivenUp() || m.mayBeChangedTo(api.ChangeDeadLetter)
		if len(source.settings) > 0 && !slices.ContainsFunc(source.settings, explains) && !requested {
			c.violation("A1", "%s: message %d was a dead letter at the age of at most %v, without pauses (receive %d)",
				source.name, m.id, age, d.op.ID)
			return
		}
	}
}

// highestCount returns the highest dequeue count that a queue has shown for the message.
func (m *message) highestCount(q *queue) (count int) {
	for _, d := range m.deliveries {
		if d.op.Queue == q.name {
			count = max(count, d.Count)
		}
	}
	return count
}
