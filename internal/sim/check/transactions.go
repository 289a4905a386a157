package check

import "slices"

// decisionResult is the decision of one Decide about one message.
type decisionResult struct {
	op     *Op
	commit bool
	done   bool // the decision was applied, so it was the first for this message
}

// indexDecisions attaches the decisions of a Decide to their messages. A failed Decide had no effect.
func (c *checker) indexDecisions(op *Op) {
	if op.Outcome == Fail {
		return
	}
	for i, d := range op.Decisions {
		m := c.byID[messageKey{c.scope(op.Queue), d.ID}]
		done := op.Outcome == OK && i < len(op.Done) && op.Done[i]
		switch {
		case m == nil && c.queue(op.Queue).infoPrepares > 0:
			m = c.message(c.scope(op.Queue), d.ID) // the reply with the id was lost, but a query gave the id to the producer
			m.decisions = append(m.decisions, decisionResult{op, d.Commit, done})
		case m == nil && done:
			c.violation("T2", "%s: decide %d: message %d, which nobody prepared, was decided", op.Queue, op.ID, d.ID)
		case m != nil:
			m.decisions = append(m.decisions, decisionResult{op, d.Commit, done})
		}
	}
}

// visibleBy returns the operation that certainly made the message visible to consumers: its send, or the Decide that committed it.
// It returns nil if none is known.
func (m *message) visibleBy() *Op {
	if m.op == nil || m.op.Kind != Prepare {
		return m.op
	}
	for _, d := range m.decisions {
		if d.commit && d.done {
			return d.op
		}
	}
	return nil
}

// checkTransaction checks the rules T1 to T3 for one message.
func (c *checker) checkTransaction(m *message) {
	prepare := m.op
	if prepare == nil && len(m.deliveries) > 0 {
		if s := c.bodyOf(m.deliveries[0]); s != nil { // the reply with the id was lost
			prepare = s.op
		}
	}
	if prepare == nil || prepare.Kind != Prepare {
		return
	}
	var first *decisionResult
	for i := range m.decisions {
		d := &m.decisions[i]
		switch {
		case !d.done:
			c.checkRejectedDecision(m, d)
		case first != nil:
			c.violation("T2", "%s: message %d was decided by %d and again by %d", d.op.Queue, m.id, first.op.ID, d.op.ID)
		default:
			first = d
		}
	}
	for _, d := range m.deliveries {
		c.checkCommitted(m, d, first)
	}
	for _, d := range m.decisions {
		for _, earlier := range d.op.Earlier {
			if earlier.ID == m.id {
				c.checkRemembered(m, d.op, earlier.Commit, first)
			}
		}
	}
}

// checkRemembered checks that op was told the truth about an earlier decision (T4).
func (c *checker) checkRemembered(m *message, op *Op, commit bool, first *decisionResult) {
	possible := slices.ContainsFunc(m.decisions, func(d decisionResult) bool {
		return d.commit == commit && (d.done || d.op.Outcome == Info) && d.op.Call <= op.Return
	})
	contradicted := first != nil && first.commit != commit
	if !possible || contradicted || (!commit && len(m.deliveries) > 0) {
		c.violation("T4", "%s: decide %d was wrongly told that message %d had commit=%v", op.Queue, op.ID, m.id, commit)
	}
}

// checkCommitted checks that a delivery came after a commit that may have been applied.
func (c *checker) checkCommitted(m *message, d *delivery, first *decisionResult) {
	if first != nil && !first.commit {
		c.violation("T2", "%s: message %d was rolled back by decide %d and delivered by receive %d", d.op.Queue, m.id, first.op.ID, d.op.ID)
		return
	}
	for _, by := range m.decisions {
		if by.commit && (by.done || by.op.Outcome == Info) && by.op.Call <= d.op.Return {
			return
		}
	}
	c.violation("T1", "%s: message %d was delivered by receive %d, but nobody had committed it", d.op.Queue, m.id, d.op.ID)
}

// checkRejectedDecision checks a decision that was rejected (T3). Another decision must have come first, or a clear must have
// removed the message.
func (c *checker) checkRejectedDecision(m *message, refused *decisionResult) {
	if refused.op.Outcome != OK || m.op == nil || refused.op.Call < m.op.Return || c.queue(m.op.Queue).clearedSince(m.op.Call) {
		return
	}
	for i := range m.decisions {
		if d := &m.decisions[i]; d != refused && (d.done || d.op.Outcome == Info) && d.op.Call < refused.op.Return {
			return
		}
	}
	c.violation("T3", "%s: message %d, prepared by %d, was unknown to decide %d at %v, although nobody had decided about it",
		m.op.Queue, m.id, m.op.ID, refused.op.ID, refused.op.Call)
}
