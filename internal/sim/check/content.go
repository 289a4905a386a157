package check

import "slices"

// bodyOf returns the send of a delivery's body, or nil if no client sent that body.
func (c *checker) bodyOf(d *delivery) *sentBody {
	return c.byBody[bodyKey{c.scopeOf(d.Delivery, d.op.Queue), d.Body}]
}

// checkIdentity checks that every delivery is of a message that a client sent, unchanged and in the right queue (I2, I3).
func (c *checker) checkIdentity(m *message) {
	for _, d := range m.deliveries {
		s := c.bodyOf(d)
		switch {
		case s == nil:
			c.violation("I2", "%s: receive %d got message %d with a body nobody sent: %.16q", d.op.Queue, d.op.ID, d.ID, d.Body)
			continue
		case s.op.Outcome == Fail:
			c.violation("I3", "%s: receive %d got %.16q, whose send %d was refused", d.op.Queue, d.op.ID, d.Body, s.op.ID)
			continue
		case s.op.mayBeRepeated():
		case s.id == 0:
			s.id = d.ID
		case s.id != d.ID && c.sessionMayForget(s.op) && (c.uncertain(d.ID) || c.uncertain(s.id)):
			continue // one of the two was transferred before a forced failover made the session forget it
		case s.id != d.ID && s.op.Session:
			c.violation("S1", "%s: receive %d got body %.16q under id %d, but it was stored with id %d", d.op.Queue, d.op.ID, d.Body, d.ID, s.id)
		case s.id != d.ID:
			c.violation("I2", "%s: receive %d got body %.16q under id %d, but it has id %d", d.op.Queue, d.op.ID, d.Body, d.ID, s.id)
		}
		if d.op.Queue != s.op.Queue && !c.queue(s.op.Queue).deadLettersTo(d.op.Queue) || d.From != "" && d.From != s.op.Queue {
			c.violation("I2", "message %d, sent to %s, came out of %s, from %q", d.ID, s.op.Queue, d.op.Queue, d.From)
		}
		if s.op.Call > d.op.Return {
			c.violation("I2", "%s: message %d was received before it was sent", d.op.Queue, d.ID)
		}
	}
}

// sessionMayForget reports whether the send is in a session that a forced failover may have made forget it. A Send may
// be repeated at any later time, as a Resend. A Publish includes all its attempts.
func (c *checker) sessionMayForget(send *Op) bool {
	return send.Session && (send.publish == nil || c.spansFailover(send.publish))
}

func (q *queue) deadLettersTo(deadLetter string) bool {
	return slices.ContainsFunc(q.settings, func(s *Op) bool { return s.Settings.DeadLetter == deadLetter })
}

// checkLoss checks that an acknowledged message was deleted or found by the drain, or may have been cleared or have expired (I1).
func (c *checker) checkLoss(m *message) {
	sent := m.visibleBy()
	if sent == nil {
		return
	}
	q := c.queue(m.op.Queue)
	at := c.clusterTime(sent.Call)
	if !c.lost(m, residence{q: q, arrived: at, seen: at}, 0) {
		return
	}
	position := "middle: others before and after it are there"
	switch {
	case q.drained == 0:
		position = "the drain found nothing at all"
	case m.id < q.minID:
		position = "prefix: older than all that are left"
	case m.id > q.maxID:
		position = "postfix: younger than all that are left"
	}
	if last := m.lastDelivery(0); last != nil {
		position += "; it was delivered but never deleted, last from " + last.op.Queue
	}
	c.violation("I1", "%s: confirmed message %d (%.16q, send %d at %v) is lost (%s)", m.op.Queue, m.id, m.body, m.op.ID, m.op.Call, position)
}

// checkSingleQueue checks that a message is in only one queue (I9). Once the dead-letter queue has delivered it, its source queue
// must not deliver it again. A deleted message must not become a dead letter, unless a rewind brought it back first.
func (c *checker) checkSingleQueue(m *message) {
	if len(m.deliveries) < 2 || m.deliveries[0].op.Queue == m.deliveries[len(m.deliveries)-1].op.Queue {
		return
	}
	s := c.bodyOf(m.deliveries[0])
	if s == nil {
		return
	}
	source := c.queue(s.op.Queue)
	for _, dead := range m.deliveries {
		if dead.op.Queue == source.name {
			continue
		}
		for _, d := range m.deliveries {
			if d.op.Queue != source.name {
				continue
			}
			deleted := d.deleted != nil && !source.rewoundSince(c.restorableFrom(d, d.deleted), d.Enqueued)
			if d.op.Call > dead.op.Return || deleted {
				c.violation("I9", "message %d came out of %s (receive %d, deleted %t) and of %s (receive %d)",
					m.id, source.name, d.op.ID, d.deleted != nil, dead.op.Queue, dead.op.ID)
				return
			}
		}
	}
}
