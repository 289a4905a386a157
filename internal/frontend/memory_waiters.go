package frontend

import (
	"slices"
	"sync/atomic"
)

// waitQueue has the small or the large reservations of one sender that wait for a Pool.
type waitQueue struct {
	anyWaits atomic.Bool // waiters is not empty
	waiters  []*waiter   // oldest first; guarded by Pool.mu
}

// waiter is a reservation that waits.
type waiter struct {
	sender  *Sender
	bytes   int64            // capped
	granted chan Reservation // has room for one
}

// enqueue adds a waiter. It returns nil if the queue has a waiter, and all waiters would ask for more than maxWaiting.
func (s *Sender) enqueue(bytes, maxWaiting int64) *waiter {
	p := s.pool
	bytes = p.capped(bytes)
	q := s.queueFor(bytes)
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(q.waiters) == 0 {
		p.turns = append(p.turns, q)
	} else if p.waiting+bytes > maxWaiting {
		return nil
	}
	w := &waiter{sender: s, bytes: bytes, granted: make(chan Reservation, 1)}
	q.waiters = append(q.waiters, w)
	p.waiting += bytes
	q.anyWaits.Store(true)
	p.anyWaits.Store(true)
	p.grantLocked() // memory may have been freed before anyWaits was set
	return w
}

// giveUp ends a wait. It returns the reservation if that was granted meanwhile.
func (p *Pool) giveUp(w *waiter) (_ Reservation, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(w.granted) > 0 {
		return <-w.granted, true
	}
	q := w.sender.queueFor(w.bytes)
	p.removeLocked(q, slices.Index(q.waiters, w))
	p.grantLocked() // the next waiter may need less
	return Reservation{}, false
}

// grantLocked gives the free memory to the waiters. Queues take turns.
func (p *Pool) grantLocked() {
	for at := 0; at < len(p.turns); {
		q := p.turns[at]
		w := q.waiters[0]
		r, ok := w.sender.take(w.bytes)
		if !ok {
			at++
			continue
		}
		w.granted <- r
		p.turns = append(slices.Delete(p.turns, at, at+1), q)
		p.removeLocked(q, 0)
	}
}

// removeLocked removes a waiter from its queue, and an empty queue from the turns.
func (p *Pool) removeLocked(q *waitQueue, at int) {
	p.waiting -= q.waiters[at].bytes
	q.waiters = slices.Delete(q.waiters, at, at+1)
	if len(q.waiters) > 0 {
		return
	}
	q.anyWaits.Store(false)
	p.turns = slices.DeleteFunc(p.turns, func(other *waitQueue) bool { return other == q })
	p.anyWaits.Store(len(p.turns) > 0)
}
