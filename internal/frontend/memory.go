package frontend

import (
	"cmp"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

const (
	// defaultBudget is the budget of a node that has no limit: that of a container of 1 GiB.
	defaultBudget = 800 << 20
	// minPool lets a node with a very small budget serve ordinary loads.
	minPool = 16 << 20
	// SmallRequest is the size up to which a request is read without a reservation. Every receive, delete and health
	// check fits, so they pass whatever senders do. The limit on connections bounds these bytes.
	SmallRequest = 16 << 10
	// largeReservation is the size above which a reservation is large. The copies of a small request are not.
	largeReservation = 5 * SmallRequest
)

// ErrNoRequestMemory refuses a request for which Memory has no room.
var ErrNoRequestMemory = func() *api.Error {
	refusal := api.ErrThrottled.Variant("request_memory", api.ErrThrottled.Then(
		api.Phrasef("other requests fill this node's memory for requests; try again")))
	refusal.RetryAfter = 500 * time.Millisecond
	return refusal
}()

// Memory is the part of a node's budget that the requests of all protocols share.
//
// A request reserves its buffer before it is read, and all its copies before it is executed. It may wait for Copies
// while it holds Buffers, but never the other way round, so requests cannot deadlock.
type Memory struct {
	Buffers *Pool // for requests above SmallRequest, as they arrive
	Copies  *Pool // for their decoded, forwarded and logged forms
}

// NewMemory returns a Memory with a fifth of the node's budget, which is 0 if the node has no limit.
func NewMemory(budget int64) *Memory {
	half := max(cmp.Or(budget, defaultBudget)/10, minPool)
	return &Memory{Buffers: NewPool(half), Copies: NewPool(half)}
}

// Reserved returns the number of reserved bytes.
func (m *Memory) Reserved() int64 { return m.Buffers.used.Load() + m.Copies.used.Load() }

// Pool is an amount of memory that senders share. It is safe for concurrent use.
//
// Its last quarter is kept for senders that use little, and a further eighth for small reservations. So neither one
// sender nor large requests stop the others. A large reservation is always granted if there is no other large one, so
// no legal request is too large.
type Pool struct {
	limit    int64
	clock    clock.Clock
	used     atomic.Int64
	large    atomic.Int64 // number of large reservations
	senders  sync.Map     // name → *Sender
	anyWaits atomic.Bool  // turns is not empty

	mu      sync.Mutex
	turns   []*waitQueue // the queues that have waiters; the first is served first
	waiting int64        // bytes that the waiters ask for
}

// NewPool returns a Pool of limit bytes.
func NewPool(limit int64) *Pool { return &Pool{limit: limit, clock: clock.Real()} }

// Exceeded reports whether more than the limit is in use, mostly because of Sender.Count.
func (p *Pool) Exceeded() bool { return p.used.Load() > p.limit }

// Of returns the sender with this name, which is usually the number of an account. Senders are never removed.
func (p *Pool) Of(name string) *Sender { return p.sender(name, false) }

// OfUnverified is Of for clients that have not proved their identity. Anybody can announce a body and not send it, so
// together they leave room for the large requests of other senders.
func (p *Pool) OfUnverified(name string) *Sender { return p.sender(name, true) }

func (p *Pool) sender(name string, unverified bool) *Sender {
	s, found := p.senders.Load(name)
	if !found {
		s, _ = p.senders.LoadOrStore(name, &Sender{pool: p, unverified: unverified})
	}
	return s.(*Sender)
}

// capped returns the bytes for which a reservation counts. Even the largest leaves room for other senders.
func (p *Pool) capped(bytes int64) int64 { return min(bytes, p.limit/8*5) }

// addUpTo adds to the bytes in use, unless they would then exceed ceiling.
func (p *Pool) addUpTo(bytes, ceiling int64) bool {
	for {
		used := p.used.Load()
		if used+bytes > ceiling {
			return false
		}
		swapped := p.used.CompareAndSwap(used, used+bytes)
		if swapped {
			return true
		}
	}
}

// Sender is the part of a Pool that one sender uses.
type Sender struct {
	pool         *Pool
	unverified   bool
	used         atomic.Int64
	small, large waitQueue
}

func (s *Sender) queueFor(bytes int64) *waitQueue {
	if bytes > largeReservation {
		return &s.large
	}
	return &s.small
}

// TryReserve reserves memory if that needs no wait, and overtakes no similar request of the sender.
func (s *Sender) TryReserve(bytes int64) (_ Reservation, ok bool) {
	bytes = s.pool.capped(bytes)
	if s.queueFor(bytes).anyWaits.Load() {
		return Reservation{}, false
	}
	return s.take(bytes)
}

// take reserves bytes, which are capped, if there is room.
func (s *Sender) take(bytes int64) (_ Reservation, ok bool) {
	p, isLarge := s.pool, bytes > largeReservation
	ceiling := p.limit
	if s.used.Load() > p.limit/8 {
		ceiling -= p.limit / 4
	} else if s.unverified {
		ceiling -= p.limit / 8
	}
	if isLarge {
		ceiling -= p.limit / 8
	}
	fits := p.addUpTo(bytes, ceiling)
	switch {
	case fits && isLarge:
		p.large.Add(1)
	case !fits && !isLarge:
		return Reservation{}, false
	case !fits:
		isOnly := p.large.CompareAndSwap(0, 1)
		if !isOnly {
			return Reservation{}, false
		}
		p.used.Add(bytes)
	}
	s.used.Add(bytes)
	return Reservation{s, bytes}, true
}

// Count reserves a few bytes, even if there is no room.
func (s *Sender) Count(bytes int64) Reservation {
	s.pool.used.Add(bytes)
	s.used.Add(bytes)
	return Reservation{s, bytes}
}

// Reserve waits for memory, for at most timeout.
func (s *Sender) Reserve(bytes int64, timeout time.Duration) (_ Reservation, ok bool) {
	return s.reserve(bytes, timeout, math.MaxInt64)
}

// ReserveUnread is Reserve for a request that is not read yet. Its bytes wait in the kernel, where nothing counts them.
// So ReserveUnread fails at once if the waiters ask for twice the pool, unless the sender has no similar waiter.
func (s *Sender) ReserveUnread(bytes int64, timeout time.Duration) (_ Reservation, ok bool) {
	return s.reserve(bytes, timeout, 2*s.pool.limit)
}

func (s *Sender) reserve(bytes int64, timeout time.Duration, maxWaiting int64) (_ Reservation, ok bool) {
	if r, ok := s.TryReserve(bytes); ok {
		return r, true
	}
	w := s.enqueue(bytes, maxWaiting)
	if w == nil {
		return Reservation{}, false
	}
	timer := s.pool.clock.NewTimer(timeout)
	defer timer.Stop()
	select {
	case r := <-w.granted:
		return r, true
	case <-timer.C():
		return s.pool.giveUp(w)
	}
}

// Await waits for memory, however long that takes. It is for a request that cannot be refused.
func (s *Sender) Await(bytes int64) Reservation {
	if r, ok := s.TryReserve(bytes); ok {
		return r
	}
	return <-s.enqueue(bytes, math.MaxInt64).granted
}

// Reservation is memory that a request holds. Its zero value holds none. One goroutine at a time may use it.
type Reservation struct {
	sender *Sender
	bytes  int64
}

// Held reports whether the reservation holds memory.
func (r *Reservation) Held() bool { return r.sender != nil }

// Grow adds to a reservation that is held, without waiting. It goes before the waiters, because a refusal wastes the
// work that was done for the request.
func (r *Reservation) Grow(bytes int64) bool {
	p := r.sender.pool
	total := p.capped(r.bytes + bytes)
	added := total - r.bytes
	own := int64(0) // the number of large reservations that are this one
	if r.bytes > largeReservation {
		own = 1
	}
	fits := p.addUpTo(added, p.limit/4*3)
	switch {
	case fits && total > largeReservation:
		p.large.Add(1 - own)
	case !fits && total <= largeReservation:
		return false
	case !fits:
		isOnly := p.large.CompareAndSwap(own, 1)
		if !isOnly {
			return false
		}
		p.used.Add(added)
	}
	r.sender.used.Add(added)
	r.bytes = total
	return true
}

// Free returns the memory, if it is still held.
func (r *Reservation) Free() {
	if r.sender == nil {
		return
	}
	p := r.sender.pool
	r.sender.used.Add(-r.bytes)
	p.used.Add(-r.bytes)
	if r.bytes > largeReservation {
		p.large.Add(-1)
	}
	*r = Reservation{}
	if p.anyWaits.Load() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.grantLocked()
	}
}
