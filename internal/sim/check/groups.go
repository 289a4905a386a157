package check

import (
	"cmp"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// All messages of a group are in one shard, so their handles give the order of their deliveries.

// keysAt returns the keys of message i of a Send or Publish.
func (op *Op) keysAt(i int) api.MessageKeys {
	if i < len(op.Keys) {
		return op.Keys[i]
	}
	return api.MessageKeys{}
}

// groupID identifies a group of one queue. A fair queue counts each priority of a group separately.
type groupID struct {
	queue    string
	group    string
	priority api.Priority
}

// groupDelivery is a delivery with the send of its message.
type groupDelivery struct {
	*delivery
	message *message
	sent    *sentBody
	// mayOvertake allows the message to arrive before earlier ones. Later messages must still not overtake it.
	mayOvertake bool
}

// checkGroups checks the deliveries of each group of the FIFO queues (G1, G2) and of the queues that limit their groups (G3).
func (c *checker) checkGroups() {
	ids, byGroup := c.deliveriesByGroup()
	for _, id := range ids {
		q, list := c.queue(id.queue), byGroup[id]
		slices.SortStableFunc(list, func(a, b groupDelivery) int { return cmp.Compare(a.Handle, b.Handle) })
		var locked []groupDelivery
		for _, d := range list {
			locked = slices.DeleteFunc(locked, func(earlier groupDelivery) bool { return !c.lockedAt(earlier.delivery, d.op) })
			if q.groups.fifo {
				c.checkOneConsumer(q, d, locked)
			} else if len(locked) >= q.groups.maxInFlight {
				c.violation("G3", "%s: receive %d got message %d while %d messages of its group %q were locked; the limit is %d",
					q.name, d.op.ID, d.ID, len(locked), id.group, q.groups.maxInFlight)
			}
			locked = append(locked, d)
		}
		if !q.groups.fifo {
			continue
		}
		for _, path := range c.orderedPaths(q, list) {
			c.checkSequenceNumbers(q, path)
			if !c.exempt(q.moves(), "a job may have taken a message out of its group and returned it") {
				c.checkGroupOrder(q, path)
			}
		}
	}
}

// deliveriesByGroup lists the groups to which a rule applies, and their deliveries.
func (c *checker) deliveriesByGroup() (ids []groupID, byGroup map[groupID][]groupDelivery) {
	byGroup = map[groupID][]groupDelivery{}
	for _, m := range c.order {
		for _, d := range m.deliveries {
			s, policy := c.bodyOf(d), c.queue(d.op.Queue).groups
			if s == nil || (!policy.fifo && (policy.maxInFlight == 0 || s.keys.GroupID == "")) || c.uncertain(m.id) {
				continue
			}
			if !policy.fifo && c.exempt(c.mayBeDueOnFullDisk(s, d), "a message may have become due on a full disk") {
				continue
			}
			id := groupID{queue: d.op.Queue, group: s.keys.GroupID}
			if !policy.fifo {
				id.priority = s.keys.Priority
			}
			if byGroup[id] == nil {
				ids = append(ids, id)
			}
			byGroup[id] = append(byGroup[id], groupDelivery{delivery: d, message: m, sent: s})
		}
	}
	return ids, byGroup
}

// mayBeDueOnFullDisk reports whether a delayed message may have had no room to join its group before this delivery.
func (c *checker) mayBeDueOnFullDisk(s *sentBody, d *delivery) bool {
	i, _ := slices.BinarySearch(c.h.FullAt, s.op.Call)
	return s.delay > 0 && i < len(c.h.FullAt) && c.h.FullAt[i] <= d.op.Return
}

// groupPolicy is what all settings of a queue guarantee about its groups.
type groupPolicy struct {
	fifo        bool
	maxInFlight int // the highest limit; 0 if the queue was ever without a limit
}

func (q *queue) guaranteedGroupPolicy() (p groupPolicy) {
	for _, op := range q.settings {
		p.fifo, p.maxInFlight = op.Settings.FIFO, max(p.maxInFlight, op.Settings.MaxInFlightPerGroup)
	}
	if slices.ContainsFunc(q.settings, func(op *Op) bool { return op.Settings.MaxInFlightPerGroup == 0 }) {
		p.maxInFlight = 0
	}
	return p
}

// lockedAt reports whether the lock of d certainly held when a receive got a later handle.
func (c *checker) lockedAt(d *delivery, receive *Op) bool {
	if d.op == receive {
		return true
	}
	if d.released != nil || d.mayBeDeletedBy(receive.Return) || c.mayBeOvertakenBy(d, receive.Return) {
		return false
	}
	return !c.exempt(d.op.Lock == 0, "the duration of a lock is unknown") &&
		receive.Return < d.heldAtLeastUntil()-c.jumpedAhead(d.op.Call, receive.Return) &&
		!c.exempt(c.queue(d.op.Queue).mayHaveEndedRetry(d), "a release, rewind or change may have ended a lock") &&
		!c.exempt(c.mayBeGone(d, receive.Return), "a locked message of a group may have been purged or expired")
}

// heldAtLeastUntil returns the earliest end of the lock that the receive or any lock change requested. Until then the lock had no gap.
func (d *delivery) heldAtLeastUntil() time.Duration {
	until := d.op.Call + d.op.Lock - Eps(d.op.Lock)
	for _, op := range d.lockChanges {
		until = min(until, op.Call+op.Lock-Eps(op.Lock))
	}
	return until
}

// mayBeDeletedBy reports whether a delete with the handle of d may have been applied by the time t.
func (d *delivery) mayBeDeletedBy(t time.Duration) bool {
	return slices.ContainsFunc(d.deletes, func(op *Op) bool { return op.Call <= t })
}

// checkOneConsumer checks a delivery of a FIFO group against the messages of the group that were locked at that time (G1).
//
// As in SQS, a message that has returned may be delivered again while later messages of its receive are still locked. A job may also
// return an earlier message that belongs to no receive.
func (c *checker) checkOneConsumer(q *queue, d groupDelivery, locked []groupDelivery) {
	for _, other := range locked {
		switch {
		case other.op == d.op && !d.op.SQSRules:
			c.violation("G1", "%s: receive %d, which does not follow the rules of SQS, got the messages %d and %d of group %q",
				q.name, d.op.ID, other.ID, d.ID, d.sent.keys.GroupID)
		case other.op == d.op, other.followsInReply(d.ID):
		case c.exempt(q.moves() && !other.precedes(d), "a job may have returned a message to a locked group"):
		default:
			c.violation("G1", "%s: receive %d got message %d of group %q while receive %d held the lock of message %d",
				q.name, d.op.ID, d.ID, d.sent.keys.GroupID, other.op.ID, other.ID)
		}
	}
}

// followsInReply reports whether the reply of d has a message with this id before d.
func (d *delivery) followsInReply(id api.MsgID) bool {
	return slices.ContainsFunc(d.op.Messages, func(m Delivery) bool { return m.ID == id && m.Handle < d.Handle })
}

// precedes reports whether a message was certainly stored before another message of the same queue.
func (d groupDelivery) precedes(other groupDelivery) bool {
	s := d.sent
	if s.op == other.sent.op {
		return s.index < other.sent.index && !s.op.mayBeRepeated()
	}
	return s.op.Return < other.sent.op.Call && s.id == d.ID
}

// checkGroupOrder checks that a FIFO group delivers a message only if each earlier message is finished or precedes it in the reply
// (G2). A message was certainly not finished if the queue delivered it or accepted its delete afterwards, and no rewind restored it.
func (c *checker) checkGroupOrder(q *queue, list []groupDelivery) {
	last := map[api.MsgID]*delivery{}
	for _, d := range list {
		last[d.ID] = d.delivery
	}
	open := slices.DeleteFunc(slices.Clone(list), func(d groupDelivery) bool { return last[d.ID] != d.delivery })
	slices.SortStableFunc(open, func(a, b groupDelivery) int {
		return cmp.Or(cmp.Compare(a.sent.op.Call, b.sent.op.Call), cmp.Compare(a.sent.index, b.sent.index))
	})
	for _, d := range list {
		for len(open) > 0 && open[0].usedAfter(d.delivery) == nil {
			open = open[1:]
		}
		for _, earlier := range open {
			if d.mayOvertake || earlier.sent.op.Call > d.sent.op.Call {
				break
			}
			later := earlier.usedAfter(d.delivery)
			if later == nil || !earlier.precedes(d) || d.followsInReply(earlier.ID) {
				continue
			}
			purged := later.Kind == Delete && later.ByReceipt && q.mayBePurgedBetween(earlier.op, d.op)
			if c.exempt(purged, "SQS acknowledges the delete of a purged message") {
				continue
			}
			if !c.exempt(q.mayHaveRestored(earlier.message, d.op, later), "a rewind may have restored a message of a group") {
				c.violation("G2", "%s: receive %d got message %d of group %q, although the earlier message %d was still there for %s %d",
					q.name, d.op.ID, d.ID, d.sent.keys.GroupID, earlier.ID, later.Kind, later.ID)
				break
			}
		}
	}
}

// usedAfter returns an operation that found the message of d, which is its last delivery, in the queue after another delivery. It
// returns nil if there is none.
func (d *delivery) usedAfter(other *delivery) *Op {
	switch {
	case d.Handle > other.Handle:
		return d.op
	case d.deleted != nil && d.deleted.Call > other.op.Return:
		return d.deleted
	}
	return nil
}

// mayHaveRestored reports whether a message may have been deleted before a receive, and restored by a rewind before a later operation.
func (q *queue) mayHaveRestored(m *message, receive, later *Op) bool {
	return slices.ContainsFunc(m.deliveries, func(d *delivery) bool {
		return (d.mayBeDeletedBy(receive.Return) || m.mayBeChangedTo(api.ChangeDelete)) && q.rewoundFrom(receive.earliestEffect(), d.Enqueued) <= later.Return
	})
}
