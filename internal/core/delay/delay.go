// Package delay orders the lanes of delayed messages by due time, for package queue. All messages of a shard with the same due time
// share one lane. A Set keeps three numbers per lane, so a million messages with one due time cost as much as one message. The
// package reads no clock: the caller advances the time.
package delay

import (
	"math"

	"github.com/opencmq/cmq/internal/core/sorted"
)

// Due returns the due time of a message that is sent at now with the given delay. Both are milliseconds, and delay must be at least
// 1. The result is rounded up to 1 ms, 100 ms or 1 s, so a message is never early and is late by less than 0.2 percent. The number
// of distinct due times stays small: 60,000 within a minute, 36,000 within an hour, and 86,400 per day beyond that.
func Due(now, delay int64) int64 {
	if delay > math.MaxInt64-second-now {
		return math.MaxInt64
	}
	at, step := now+delay, Step(delay)
	return (at + step - 1) / step * step
}

// Step returns the multiple to which Due rounds the due time of a message with this delay. Both are milliseconds.
func Step(delay int64) int64 {
	switch {
	case delay > hour:
		return second
	case delay > minute:
		return second / 10
	}
	return 1
}

const (
	second = 1000
	minute = 60 * second
	hour   = 60 * minute
)

// Lane is one due time with the messages that wait for it.
type Lane struct {
	Due   int64
	First uint64 // position of its first message; meaningless once package queue keeps its own state for the lane
	N     uint64 // messages not yet received
}

// waiting is the value of the ordered map; it has no pointers, so the garbage collector skips the nodes.
type waiting struct{ first, n uint64 }

// Set holds the lanes that have pending messages, due or not. The zero value is an empty set at time 0.
//
// A lane can be held. Neither it nor any later lane becomes ready until it is empty or released.
//
// Invariants: every lane has N > 0; held is a subset of lanes; now is the lower of clock and the moment before the first held lane;
// ready is the sum of N over the lanes with Due ≤ now, and total is the sum over all lanes.
type Set struct {
	lanes sorted.Map[int64, waiting]
	held  sorted.Map[int64, struct{}]
	clock int64 // the set's current time, in Unix milliseconds
	now   int64
	ready uint64
	total uint64
}

// Advance moves time forward to now; it never goes back.
func (s *Set) Advance(now int64) {
	s.clock = max(s.clock, now)
	now = s.beforeHeld(s.clock)
	if now > s.now {
		s.ready += s.between(s.now, now)
		s.now = now
	}
}

// beforeHeld limits a time to the moment before the first held lane.
func (s *Set) beforeHeld(now int64) int64 {
	if due := s.FirstHeld(); due != 0 {
		return min(now, due-1)
	}
	return now
}

// Hold holds a lane, which must exist.
func (s *Set) Hold(due int64) {
	sorted.AsMap(&s.held).Set(due, struct{}{})
	if due > s.now {
		return
	}
	s.LanesFrom(due, func(l Lane) bool {
		if l.Due <= s.now {
			s.ready -= l.N
		}
		return l.Due <= s.now
	})
	s.now = due - 1
}

// Release ends the hold on a lane, if it is held.
func (s *Set) Release(due int64) {
	if _, held := sorted.AsMap(&s.held).Delete(due); held {
		s.Advance(s.clock)
	}
}

// FirstHeld returns the due time of the first held lane, or 0 if there is none.
func (s *Set) FirstHeld() int64 {
	due, _, _ := sorted.AsMap(&s.held).Min()
	return due
}

// HeldFrom returns the due time of the first held lane that is due at or after from, or 0 if there is none.
func (s *Set) HeldFrom(from int64) (first int64) {
	sorted.AsMap(&s.held).Ascend(from, func(due int64, _ struct{}) bool {
		first = due
		return false
	})
	return first
}

// Held visits the due times of the held lanes in ascending order, until yield returns false.
func (s *Set) Held(yield func(due int64) bool) {
	sorted.AsMap(&s.held).Scan(func(due int64, _ struct{}) bool { return yield(due) })
}

// between counts the messages that fall due in (from, to].
func (s *Set) between(from, to int64) (n uint64) {
	if s.total == s.ready {
		return 0
	}
	sorted.AsMap(&s.lanes).Ascend(from+1, func(due int64, w waiting) bool {
		if due <= to {
			n += w.n
		}
		return due <= to
	})
	return n
}

// Get finds a lane.
func (s *Set) Get(due int64) (Lane, bool) {
	w, ok := sorted.AsMap(&s.lanes).Get(due)
	return Lane{Due: due, First: w.first, N: w.n}, ok
}

// Add adds n messages to a lane. If the lane does not exist, Add creates it with this first position.
func (s *Set) Add(due int64, first, n uint64) {
	if n == 0 {
		return
	}
	w, ok := sorted.AsMap(&s.lanes).Get(due)
	if !ok {
		w.first = first
	}
	w.n += n
	sorted.AsMap(&s.lanes).Set(due, w)
	s.total += n
	if due <= s.now {
		s.ready += n
	}
}

// Take removes n messages from a lane, which must have that many. The lane is deleted with its last message.
func (s *Set) Take(due int64, n uint64) {
	if n == 0 {
		return
	}
	w, _ := sorted.AsMap(&s.lanes).Get(due)
	if n > w.n {
		panic("BUG: taking more delayed messages than there are")
	}
	w.n -= n
	if w.n == 0 {
		sorted.AsMap(&s.lanes).Delete(due)
	} else {
		sorted.AsMap(&s.lanes).Set(due, w)
	}
	s.total -= n
	if due <= s.now {
		s.ready -= n
	}
	if w.n == 0 {
		s.Release(due)
	}
}

// First gives the lane that fell due first, if one is due.
func (s *Set) First() (Lane, bool) {
	if s.ready == 0 {
		return Lane{}, false
	}
	due, w, _ := sorted.AsMap(&s.lanes).Min()
	return Lane{Due: due, First: w.first, N: w.n}, true
}

// Ready counts the messages that will be ready at now, which may lie ahead of the set's time.
func (s *Set) Ready(now int64) uint64 { return s.DueBy(s.beforeHeld(now)) }

// DueBy is like Ready, but ignores that lanes are held.
func (s *Set) DueBy(now int64) uint64 {
	if now <= s.now {
		return s.ready
	}
	return s.ready + s.between(s.now, now)
}

// Total counts all messages, due or not.
func (s *Set) Total() uint64 { return s.total }

// Next gives the first moment after now at which a lane falls due, 0 if there is none.
func (s *Set) Next(now int64) (next int64) {
	now = max(now, s.now)
	if s.total == s.ready || now == math.MaxInt64 {
		return 0
	}
	sorted.AsMap(&s.lanes).Ascend(now+1, func(due int64, _ waiting) bool {
		next = due
		return false
	})
	return next
}

// Lanes visits the lanes in the order they fall due, until yield returns false.
func (s *Set) Lanes(yield func(Lane) bool) { s.LanesFrom(math.MinInt64, yield) }

// LanesFrom visits the lanes that fall due at or after due in that order, until yield returns false.
func (s *Set) LanesFrom(due int64, yield func(Lane) bool) {
	sorted.AsMap(&s.lanes).Ascend(due, func(due int64, w waiting) bool {
		return yield(Lane{Due: due, First: w.first, N: w.n})
	})
}

// LanesBefore visits the lanes that fall due at or before due, the last one first, until yield returns false.
func (s *Set) LanesBefore(due int64, yield func(Lane) bool) {
	sorted.AsMap(&s.lanes).Descend(due, func(due int64, w waiting) bool {
		return yield(Lane{Due: due, First: w.first, N: w.n})
	})
}

// Len counts the lanes.
func (s *Set) Len() int { return sorted.AsMap(&s.lanes).Len() }

// Copy returns a copy-on-write copy of the set. It costs almost nothing, and another goroutine may read the copy.
func (s *Set) Copy() Set {
	c := *s
	c.lanes, c.held = sorted.CopyMap(&s.lanes), sorted.CopyMap(&s.held)
	return c
}
