package check

import (
	"slices"
)

// A rewind of a FIFO queue can restore messages before one that is in flight for the last time. When that lock ends, the
// message counts as active. It becomes a dead letter as soon as the drain has deleted the restored messages.

// movedAfterRewinds returns by how many such messages the drain of q must exceed its active count. The result is negative
// for a source, and its dead-letter queue must yield the same number in addition.
func (c *checker) movedAfterRewinds(q *queue) int64 {
	n := -c.heldByRewinds(q)
	for _, source := range c.queues {
		if slices.ContainsFunc(source.settings, func(op *Op) bool { return op.Settings.DeadLetter == q.name }) {
			n += c.heldByRewinds(source)
		}
	}
	return n
}

// heldByRewinds counts those messages of a source. It does not compare group ids, because a queue may combine groups.
func (c *checker) heldByRewinds(q *queue) (n int64) {
	quiet := slices.IndexFunc(q.statuses, func(op *Op) bool { return op.Phase == PhaseQuiet })
	if quiet < 0 || !q.groups.fifo || len(q.rewinds) == 0 || q.drained == 0 {
		return 0
	}
	status := q.statuses[quiet]
	arrivedLate := func(d *delivery) bool {
		return d.op.Phase == PhaseDrain && d.From == q.name && d.age() <= c.clusterTime(d.op.Return)-c.clusterTime(status.Call)
	}
	for _, m := range c.order {
		if slices.ContainsFunc(m.deliveries, arrivedLate) && !m.drainedFrom(q.name) && q.mayHaveExhausted(m) {
			n++
		}
	}
	return max(0, min(n, status.Counts.Active-int64(q.drained))) // the others were explicit dead letters, and inactive
}

// mayHaveExhausted reports whether the known receives of m, and all receives with an unknown outcome, reach the limit.
func (q *queue) mayHaveExhausted(m *message) bool {
	receives := 0
	for _, d := range m.deliveries {
		if d.op.Queue == q.name {
			receives = d.Count
		}
	}
	receives += len(q.infoReceives)
	return slices.ContainsFunc(q.settings, func(op *Op) bool {
		return op.Settings.MaxReceives > 0 && receives >= op.Settings.MaxReceives
	})
}
