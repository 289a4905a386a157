package queue

import (
	"github.com/opencmq/cmq/internal/api"
)

// With groups.orderedDeadLetters, a message of a FIFO group enters the transfer list only when no earlier message of the group is left.
// Until then it stays returned or pending. Settle dead-letters it at the end of the operation that removes the earlier message.
//
// After a receive with a visibility timeout of 0, the consumer may still delete a message that has reached its receive count. So only
// the next receive dead-letters such a message; see group.spared.
//
// For a message that a consumer dead-letters, see dead_waiting.go.

// orderDeadLetters switches that rule on for as long as the shard has groups. An operation does this, and not the feature level, because
// a mirror must change its rules together with the active shard. The order can break only after a receive, so each receive asks for it.
func (s *Shard) orderDeadLetters() {
	if s.groups != nil && s.FIFO() {
		s.groups.orderedDeadLetters = true
	}
}

// ordersDeadLetters reports whether the rule applies to a lane.
func (s *Shard) ordersDeadLetters(lane int64) bool {
	return api.IsGroupLane(lane) && s.groups != nil && s.groups.orderedDeadLetters
}

// deadLetterInOrder dead-letters returned messages that have reached a limit of the dead-letter policy, as soon as the rule allows it.
func (s *Shard) deadLetterInOrder(r run) {
	if !s.ordersDeadLetters(r.lane) {
		s.deadLetter(r)
		return
	}
	s.returned.add(r)
	s.markGroup(r.lane)
}

// beginsExhausted reports whether the first message of a FIFO group is returned, and has reached the receive count of the policy.
func (s *Shard) beginsExhausted(g *group) bool {
	r := s.firstReturned(g)
	return r.n > 0 && r.seq < min(g.firstLocked(), g.cursor) && s.exceedsReceives(r.count)
}

// deadLetterHead dead-letters the first messages of a group for as long as they are unlocked and too old. If byCount is true, or after the
// first such message, it also dead-letters those that were received too often.
func (s *Shard) deadLetterHead(g *group, byCount bool) {
	age := uint64(0)
	if s.hasAgeLimit() {
		age = g.age
	}
	for ; ; byCount = true {
		r, locked := s.firstReturned(g), g.firstLocked()
		if r.n == 0 {
			r.seq = g.tail
		}
		switch {
		case r.seq >= min(locked, g.cursor): // the first message is locked or pending
			end := min(age, locked, r.seq)
			if g.cursor >= end {
				return
			}
			s.moveToTransferList(&g.lane, end)
		case byCount && s.exceedsReceives(r.count):
			s.returned.within(g.id, r.seq, r.seq+r.n, s.deadLetter)
		case r.seq < age:
			s.returned.within(g.id, r.seq, min(r.seq+r.n, age), s.deadLetter)
		default:
			return
		}
	}
}
