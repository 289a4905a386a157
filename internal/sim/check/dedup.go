package check

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// Sends with the same deduplication id have different bodies, like all sends of a history. The reply to a duplicate looks like any
// other, so only a delivery tells which of the sends has stored the message.

// mayBeRepeated reports whether a router retries the send after an unknown outcome, which it does if all messages have deduplication
// ids. If a window ends between two attempts, the send stores a body twice, or its bodies out of order. U1 checks that it has ended.
func (op *Op) mayBeRepeated() bool {
	return len(op.Keys) > 0 && !slices.ContainsFunc(op.Keys, func(k api.MessageKeys) bool { return k.DedupID == "" })
}

// dedupKey is a deduplication id in its scope.
type dedupKey struct{ queue, group, id string }

// dedupSends are the sends with one deduplication id, and the messages that they have stored.
type dedupSends struct {
	dedupKey
	sends    []*sentBody // that did not fail, in call order
	messages []*dedupMessage
}

// dedupMessage is a message that was sent with a deduplication id.
type dedupMessage struct {
	id       api.MsgID
	of       *dedupSends
	sent     *sentBody     // the send that stored it; if no delivery tells which, the earliest that may have stored it
	storedBy time.Duration // when the first reply with its id returned
	delivery *delivery     // a delivery by its queue, which tells its shard; nil if there is none
}

// indexDedupSend notes a body that was sent with a deduplication id.
func (c *checker) indexDedupSend(s *sentBody) {
	key := dedupKey{queue: s.op.Queue, id: s.keys.DedupID}
	if slices.ContainsFunc(c.queue(key.queue).settings, func(op *Op) bool { return op.Settings.DedupPerGroup }) {
		key.group = s.keys.GroupID
	}
	if c.byDedupKey[key] == nil {
		c.byDedupKey[key] = &dedupSends{dedupKey: key}
		c.dedupOrder = append(c.dedupOrder, c.byDedupKey[key])
	}
	s.dedup = c.byDedupKey[key]
	if s.op.Outcome != Fail {
		s.dedup.sends = append(s.dedup.sends, s)
	}
}

// indexDedupMessages finds the message behind each id that a send with a deduplication id got, so that the rules of single messages
// apply to it. A send must not get the id of a message that was sent with another deduplication id or with none (U2).
func (c *checker) indexDedupMessages() {
	byID := map[*message]*dedupMessage{}
	for _, m := range c.order {
		for _, d := range m.deliveries {
			s := c.bodyOf(d)
			if s == nil || s.dedup == nil || s.op.Queue != d.op.Queue {
				continue
			}
			if byID[m] == nil {
				byID[m] = s.dedup.add(m.id, s)
			}
			byID[m].storedBy, byID[m].delivery = min(byID[m].storedBy, d.op.Return), d
		}
	}
	for _, of := range c.dedupOrder {
		for _, s := range of.sends {
			if s.op.Outcome != OK {
				continue
			}
			m := c.message(c.scope(of.queue), s.id)
			if byID[m] == nil && m.op == nil {
				byID[m] = of.add(s.id, of.firstCandidate(s.id))
			}
			stored := byID[m]
			if stored == nil || stored.of != of {
				c.violation("U2", "%s: send %d with the deduplication id %q got the id of message %d, which was not sent with that id", of.queue, s.op.ID, of.id, s.id)
				continue
			}
			stored.storedBy = min(stored.storedBy, s.op.Return)
			m.op, m.body = stored.sent.op, stored.sent.op.Bodies[stored.sent.index]
		}
	}
}

func (of *dedupSends) add(id api.MsgID, sent *sentBody) *dedupMessage {
	m := &dedupMessage{id: id, of: of, sent: sent, storedBy: Never}
	of.messages = append(of.messages, m)
	return m
}

// firstCandidate returns the first send that got this id, or that has or had an unknown outcome. Such a send must exist.
func (of *dedupSends) firstCandidate(id api.MsgID) *sentBody {
	return of.sends[slices.IndexFunc(of.sends, func(s *sentBody) bool { return s.op.Outcome == Info || s.op.mayBeRepeated() || s.id == id })]
}

// checkDeduplication checks that a deduplication id stores one message within its window (U1), and suppresses no send after its window
// or after a Clear (U2).
func (c *checker) checkDeduplication() {
	for _, of := range c.dedupOrder {
		q := c.queue(of.queue)
		shortest, longest := q.dedupWindow()
		messages := slices.DeleteFunc(of.messages, func(m *dedupMessage) bool { return c.uncertain(m.id) })
		for i, m := range messages {
			for _, other := range messages[:i] {
				from, to := min(m.sent.op.Call, other.sent.op.Call), max(m.storedBy, other.storedBy)
				cleared := slices.ContainsFunc(q.clears, func(op *Op) bool { return op.Return >= from && op.Call <= to })
				if to-from+c.jumpedAhead(from, to) < shortest-Eps(shortest) && !cleared {
					c.violation("U1", "%s: the messages %d and %d were both stored with the deduplication id %q between %v and %v; the window is %v",
						q.name, other.id, m.id, of.id, from, to, shortest)
				}
			}
			for _, s := range of.sends {
				if s.op.Outcome == OK && s.id == m.id && c.forgotten(m, longest, s.op) {
					c.violation("U2", "%s: send %d was treated as a duplicate of message %d, stored by %v, after a clear or after the window of %v",
						q.name, s.op.ID, m.id, m.storedBy, longest)
				}
			}
		}
	}
}

// forgotten reports whether the deduplication id of a message must have been forgotten before the call of a send.
func (c *checker) forgotten(m *dedupMessage, window time.Duration, send *Op) bool {
	if send.publish == nil {
		return c.queue(send.Queue).forgotten(m, window, send.Call)
	}
	// Neither a Clear nor the clock of the queue affects the topic. Each reply with the id follows the message.
	now, known := c.topicClocks[send.publish.Queue].before(send.Call)
	return known && slices.ContainsFunc(m.of.sends, func(s *sentBody) bool {
		stored := s.op.publish.TopicTime
		return s.op.Outcome == OK && s.id == m.id && stored != 0 && now-stored >= window.Milliseconds()
	})
}

// forgotten reports whether the queue must have forgotten the deduplication id of a message before the time t.
func (q *queue) forgotten(m *dedupMessage, window, t time.Duration) bool {
	if slices.ContainsFunc(q.clears, func(op *Op) bool { return op.Call > m.storedBy && op.Return < t }) {
		return true
	}
	if m.delivery == nil {
		return false
	}
	clock := q.clockOf(m.delivery.Handle.Ordinal())
	stored, storedKnown := clock.after(m.storedBy)
	now, nowKnown := clock.before(t)
	return storedKnown && nowKnown && now-stored >= window.Milliseconds()
}

// dedupWindow returns the shortest and the longest deduplication window that the queue ever had.
func (q *queue) dedupWindow() (shortest, longest time.Duration) {
	for i, op := range q.settings {
		window := op.Settings.DedupWindow
		if i == 0 || window < shortest {
			shortest = window
		}
		longest = max(longest, window)
	}
	return shortest, longest
}
