package check

import (
	"cmp"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// counterValue is a number that the cluster issued from a counter that must only increase.
type counterValue struct {
	counter int // identifies the counter within its queue
	number  uint64
}

// checkIncreasing checks the numbers that acknowledged operations got. If one operation on a queue returned before another was
// called, the later operation must have larger numbers from each counter. It calls onViolation for each number that is not larger.
func (c *checker) checkIncreasing(numbers func(*Op) []counterValue, onViolation func(op *Op, got, before uint64)) {
	type edge struct {
		at   time.Duration
		ends int // 0 for a call and 1 for a return, so that calls sort first at equal times
		op   *Op
		got  []counterValue
	}
	byQueue := map[string][]edge{}
	for _, op := range c.h.Ops {
		if got := numbers(op); op.Outcome == OK && len(got) > 0 {
			byQueue[op.Queue] = append(byQueue[op.Queue], edge{op.earliestEffect(), 0, op, got}, edge{op.Return, 1, op, got})
		}
	}
	for _, name := range c.names {
		edges := byQueue[name]
		slices.SortStableFunc(edges, func(a, b edge) int { return cmp.Or(cmp.Compare(a.at, b.at), a.ends-b.ends) })
		returned := map[int]uint64{} // the largest number of each counter so far
		for _, e := range edges {
			for _, n := range e.got {
				if before, given := returned[n.counter]; e.ends == 1 {
					returned[n.counter] = max(before, n.number)
				} else if given && n.number <= before {
					onViolation(e.op, n.number, before)
				}
			}
		}
	}
}

// checkIDsIncrease checks that message ids increase (I4). An id contains a log index, so this holds only among the ids of one set.
// A send with a deduplication id may get the id of an earlier message.
func (c *checker) checkIDsIncrease() {
	c.checkIncreasing(func(op *Op) (ids []counterValue) {
		for i, id := range op.IDs {
			if (op.Kind == Send || op.Kind == Prepare) && op.keysAt(i).DedupID == "" {
				ids = append(ids, counterValue{int(id.Set()), uint64(id)})
			}
		}
		return ids
	}, func(op *Op, got, before uint64) {
		c.violation("I4", "%s: send %d got id %d although id %d had been given out before it began", op.Queue, op.ID, got, before)
	})
}

// checkHandlesIncrease checks that the handles of a shard ordinal increase, whichever shard has the ordinal and on whichever set
// (R1).
func (c *checker) checkHandlesIncrease() {
	c.checkIncreasing(func(op *Op) (handles []counterValue) {
		for _, m := range op.Messages {
			if op.Kind == Receive {
				handles = append(handles, counterValue{int(m.Handle.Ordinal()), uint64(m.Handle)})
			}
		}
		return handles
	}, func(op *Op, got, before uint64) {
		undone := c.h.FailoverUndone != 0 && op.Return > c.h.FailoverUndone
		if c.exempt(undone, "a handle is lower than those of a site whose failover was undone") {
			return
		}
		c.violation("R1", "%s: receive %d got handle %d although handle %d had been given out before it began", op.Queue, op.ID, got, before)
	})
}

// orderTracker tracks the messages that an ordered queue has delivered.
type orderTracker struct {
	newest map[api.SetID]api.MsgID // by the set that first stored the message
	last   api.MsgID               // the delivered message whose send was called last
	began  time.Duration           // the call time of that send
}

// add records the next delivered message. It returns a message that was sent later but delivered earlier, or 0 if there is none.
func (p *orderTracker) add(id api.MsgID, s *sentBody) (overtook api.MsgID) {
	if p.newest == nil {
		p.newest = map[api.SetID]api.MsgID{}
	}
	switch newest := p.newest[id.Set()]; {
	case id < newest:
		return newest
	case s != nil && s.op.Return < p.began:
		return p.last
	case s != nil && s.op.Call > p.began:
		p.last, p.began = id, s.op.Call
	}
	p.newest[id.Set()] = id
	return 0
}

// checkOrder checks that a queue that was always ordered never delivers a message after a message that was sent later (R2). Such a
// queue has one shard, so its handles give the order of the deliveries.
func (c *checker) checkOrder() {
	byQueue := map[string][]*delivery{}
	for _, m := range c.order {
		for _, d := range m.deliveries {
			byQueue[d.op.Queue] = append(byQueue[d.op.Queue], d)
		}
	}
	for _, name := range c.names {
		settings := c.queues[name].settings
		if len(settings) == 0 || slices.ContainsFunc(settings, func(op *Op) bool { return !op.Settings.Ordered }) {
			continue
		}
		var p orderTracker
		slices.SortStableFunc(byQueue[name], func(a, b *delivery) int { return cmp.Compare(a.Handle, b.Handle) })
		for _, d := range byQueue[name] {
			if later := p.add(d.ID, c.bodyOf(d)); later != 0 {
				c.violation("R2", "%s: message %d was delivered by receive %d after message %d, which was sent later", name, d.ID, d.op.ID, later)
			}
		}
	}
}
