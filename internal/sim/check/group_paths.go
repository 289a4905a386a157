package check

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// orderedPaths divides the deliveries of a group of the FIFO queue q by the queue to which their messages were sent. It leaves out the
// messages whose sends do not tell their order in q.
func (c *checker) orderedPaths(q *queue, list []groupDelivery) (paths [][]groupDelivery) {
	for _, d := range list {
		if c.exempt(!c.arrivesInOrder(q, d), "a message of a group may have reached another queue out of order") {
			continue
		}
		d.mayOvertake = c.exempt(d.sent.op.Queue != q.name && d.mayHaveLeftEarly(list),
			"a dead letter by id may have overtaken earlier messages of its group")
		i := slices.IndexFunc(paths, func(path []groupDelivery) bool { return path[0].sent.op.Queue == d.sent.op.Queue })
		if i < 0 {
			i, paths = len(paths), append(paths, nil)
		}
		paths[i] = append(paths[i], d)
	}
	return paths
}

// arrivesInOrder reports whether the message of d must have reached q in the order of the sends. A rewind of its source restores earlier
// messages, and an operator may move any message. A moved message does not show whether a rewind of q covers it.
func (c *checker) arrivesInOrder(q *queue, d groupDelivery) bool {
	from := c.queues[d.sent.op.Queue]
	if from == q {
		return true
	}
	if from == nil || len(from.rewinds) > 0 || from.moves() && len(q.rewinds) > 0 {
		return false
	}
	if d.message.mayBeChangedTo(api.ChangeMove) {
		return false
	}
	explicit := d.message.mayBeChangedTo(api.ChangeDeadLetter) || d.message.mayBeGivenUp()
	inOrder := func(op *Op) bool { return op.Settings.PassesOnInOrder && (!explicit || op.Settings.GivesUpInOrder) }
	return slices.ContainsFunc(from.settings, inOrder)
}

// mayBeGivenUp reports whether a consumer may have dead-lettered the message.
func (m *message) mayBeGivenUp() bool {
	return slices.ContainsFunc(m.deliveries, func(d *delivery) bool {
		return slices.ContainsFunc(d.lockChanges, func(op *Op) bool { return op.GivesUp })
	})
}

// mayHaveLeftEarly reports whether an operator may have dead-lettered the message of d by id, or a later message while
// it was a waiting dead letter.
func (d groupDelivery) mayHaveLeftEarly(group []groupDelivery) bool {
	byID := func(o groupDelivery) bool { return o.message.mayBeChangedTo(api.ChangeDeadLetter) }
	takesAlong := func(o groupDelivery) bool { return o.sent.op.Queue == d.sent.op.Queue && !o.precedes(d) && byID(o) }
	return byID(d) || (d.message.mayBeGivenUp() && slices.ContainsFunc(group, takesAlong))
}

// checkSequenceNumbers checks G5 for deliveries of one group, whose messages were sent to the same queue.
func (c *checker) checkSequenceNumbers(q *queue, list []groupDelivery) {
	list = slices.DeleteFunc(slices.Clone(list), func(d groupDelivery) bool { return d.Order == 0 })
	slices.SortStableFunc(list, func(a, b groupDelivery) int { return cmp.Compare(a.Order, b.Order) })
	numbers := map[api.MsgID]uint64{}
	var latest groupDelivery // among those with lower numbers, the message whose send was called last
	for _, d := range list {
		send := d.sent.op
		if send.Queue == q.name && d.sent.index < len(send.Orders) && send.IDs[d.sent.index] == d.ID {
			numbers[d.ID] = send.Orders[d.sent.index]
		}
		switch known, seen := numbers[d.ID]; {
		case seen && known != d.Order:
			c.violation("G5", "%s: message %d has the numbers %d and %d", q.name, d.ID, known, d.Order)
		case latest.sent != nil && d.precedes(latest):
			c.violation("G5", "%s: message %d has the number %d, and the later message %d of its group has %d", q.name, d.ID, d.Order, latest.ID, latest.Order)
		}
		numbers[d.ID] = d.Order
		if !d.mayOvertake && (latest.sent == nil || send.Call > latest.sent.op.Call || latest.precedes(d)) {
			latest = d
		}
	}
}

// RestoredGroups checks G2 and G5 for the deliveries of a cluster that was restored from a backup of the cluster with the history original.
func RestoredGroups(original, restored *History) []Violation {
	c := newChecker(original)
	var ids []groupID
	byGroup := map[groupID][]groupDelivery{}
	for _, op := range restored.Ops {
		for i := range op.Messages {
			d := &delivery{Delivery: &op.Messages[i], op: op}
			sent := c.bodyOf(d)
			if op.Kind != Receive || sent == nil || !c.queue(op.Queue).groups.fifo {
				continue
			}
			id := groupID{queue: op.Queue, group: sent.keys.GroupID}
			if byGroup[id] == nil {
				ids = append(ids, id)
			}
			m := cmp.Or(c.byID[messageKey{c.scopeOf(d.Delivery, op.Queue), d.ID}], &message{id: d.ID})
			byGroup[id] = append(byGroup[id], groupDelivery{delivery: d, message: m, sent: sent})
		}
	}
	for _, id := range ids {
		q := c.queue(id.queue)
		for _, path := range c.orderedPaths(q, byGroup[id]) {
			c.checkSequenceNumbers(q, path)
			path = slices.DeleteFunc(path, func(d groupDelivery) bool { return d.mayOvertake })
			for i := 1; i < len(path); i++ {
				if d, before := path[i], path[i-1]; d.Handle > before.Handle && d.precedes(before) {
					c.violation("G2", "%s: message %d of group %q is delivered after the later message %d", q.name, d.ID, id.group, before.ID)
				}
			}
		}
	}
	return c.report.Violations
}
