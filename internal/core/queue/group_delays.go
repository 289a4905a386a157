package queue

import (
	"slices"

	"github.com/opencmq/cmq/internal/core/sorted"
)

// groupDelay holds back the messages of a FIFO group from a position on. A delayed message keeps its place in its group, so the
// messages behind it wait too. The delays of a group ascend in both fields.
type groupDelay struct {
	from uint64
	due  int64
}

// maxGroupDelays limits the delays of all groups of a shard, because they are in memory.
const maxGroupDelays = 1 << 20

// delayTimers orders the groups that have delays by the due time of their first delay.
type delayTimers struct {
	tree   *sorted.Tree[delayTimer] // nil: empty
	delays int                      // of all groups
}

type delayTimer struct{ due, lane int64 }

func (a delayTimer) before(b delayTimer) bool {
	return a.due < b.due || a.due == b.due && a.lane < b.lane
}

// dueBy visits the timers that are due by now, the earliest first, until yield returns false.
func (t *delayTimers) dueBy(now int64, yield func(delayTimer) bool) {
	if t.tree != nil {
		sorted.AsTree(t.tree).Scan(func(timer delayTimer) bool { return timer.due <= now && yield(timer) })
	}
}

func (t *delayTimers) copy() delayTimers {
	if t.tree == nil {
		return *t
	}
	return delayTimers{sorted.CopyTree(t.tree), t.delays}
}

// delayGroup holds back the messages that are appended to the group from now on.
func (s *Shard) delayGroup(g *group, due int64) {
	if n := len(g.delays); n == 0 || g.delays[n-1].due < due {
		g.delays = append(g.delays, groupDelay{g.tail, due})
		s.groups.timers.delays++
	}
}

// dropDelays removes the first n delays of a group.
func (s *Shard) dropDelays(g *group, n int) {
	s.groups.timers.delays -= n
	g.delays = g.delays[n:]
	if len(g.delays) == 0 {
		g.delays = nil
	}
}

// updateTimer gives a group the timer of its first delay. It drops the delays if no message waits for them any more.
func (s *Shard) updateTimer(g *group) {
	due, t := int64(0), &s.groups.timers
	if g.counted.delayed == 0 {
		s.dropDelays(g, len(g.delays))
	} else {
		due = g.delays[0].due
	}
	if due == g.timer {
		return
	}
	if t.tree == nil {
		t.tree = sorted.NewTree(delayTimer.before)
	}
	sorted.AsTree(t.tree).Delete(delayTimer{g.timer, g.id})
	g.timer = due
	if due != 0 {
		sorted.AsTree(t.tree).Set(delayTimer{due, g.id})
	}
}

// endGroupDelays ends the delays that are due, in up to limit groups. The caller must call Settle.
func (s *Shard) endGroupDelays(limit int) {
	s.groups.timers.dueBy(s.now, func(t delayTimer) bool {
		g := s.openGroup(t.lane)
		s.dropDelays(g, len(g.delays)-len(g.delaysAfter(s.now)))
		limit--
		return limit > 0
	})
}

// delaysAfter returns the group's delays that are not due by now.
func (g *group) delaysAfter(now int64) []groupDelay {
	i, _ := slices.BinarySearchFunc(g.delays, now, func(d groupDelay, now int64) int {
		if d.due > now {
			return 1
		}
		return -1
	})
	return g.delays[i:]
}

// dueEnd returns the position from which the group's messages are held back, or its tail.
func (g *group) dueEnd() uint64 {
	if len(g.delays) > 0 {
		return g.delays[0].from
	}
	return g.tail
}

// groupsDue counts, up to limit, the groups with a delay that is due by now and that no operation has ended yet.
func (s *Shard) groupsDue(now int64, limit int) (n int) {
	if s.groups != nil {
		s.groups.timers.dueBy(now, func(delayTimer) bool {
			n++
			return n < limit
		})
	}
	return n
}

// delayedInGroups counts the messages of groups that are held back at now.
func (s *Shard) delayedInGroups(now int64) uint64 {
	if s.groups == nil {
		return 0
	}
	n := s.groups.total.delayed
	s.groups.timers.dueBy(now, func(t delayTimer) bool {
		g := s.openedGroup(t.lane)
		n -= g.counted.delayed
		if later := g.delaysAfter(now); len(later) > 0 {
			n += g.pendingFrom(later[0].from)
		}
		return true
	})
	return n
}

// nextGroupDue returns the first time after now at which a group's first delay ends, or 0 if there is none.
func (s *Shard) nextGroupDue(now int64) (due int64) {
	if s.groups != nil && s.groups.timers.tree != nil {
		sorted.AsTree(s.groups.timers.tree).Ascend(delayTimer{due: now}, func(t delayTimer) bool {
			if t.due > now {
				due = t.due
			}
			return due == 0
		})
	}
	return due
}
