package check

import (
	"slices"
)

// A consumer's dead letter of a FIFO queue counts as inactive while it waits behind an active message of its group. It reaches
// the dead-letter queue when the drain deletes that message.

// waitingDeadLetters returns how many of the inactive messages in a status of the quiet phase can be such dead letters.
func (c *checker) waitingDeadLetters(q *queue, status *Op) (n int64) {
	if !q.groups.fifo || status.Counts.Active == 0 {
		return 0
	}
	for _, op := range c.h.Ops {
		if op.Queue == q.name && op.Outcome != Fail && op.Kind == ChangeVisibility && op.GivesUp {
			n++
		}
	}
	return min(n, status.Counts.Inactive)
}

// awaitedDeadLetters counts the dead letters that wait in the sources of q during the quiet phase.
func (c *checker) awaitedDeadLetters(q *queue) (n int64) {
	for _, source := range c.queues {
		quiet := slices.IndexFunc(source.statuses, func(op *Op) bool { return op.Phase == PhaseQuiet })
		if quiet >= 0 && slices.ContainsFunc(source.settings, func(op *Op) bool { return op.Settings.DeadLetter == q.name }) {
			n += c.waitingDeadLetters(source, source.statuses[quiet])
		}
	}
	return n
}
