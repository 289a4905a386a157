package link

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client/internal/near"
	"github.com/opencmq/cmq/client/internal/wire"
)

const (
	// stagger is how long an attempt to connect may take before the next address of the list is tried as well.
	stagger = 250 * time.Millisecond
	// The backoff before another attempt to an address doubles from minBackoff to maxBackoff. Half of it is random.
	minBackoff = 50 * time.Millisecond
	maxBackoff = time.Second
)

// Options configures a Pool.
type Options struct {
	Dial        func(ctx context.Context, addr string) (net.Conn, error)
	Credentials func(ctx context.Context, nc net.Conn) (wire.Credentials, error)
	Timeout     time.Duration                            // of one attempt to connect and authenticate
	Connections int                                      // per address; used round-robin
	OnQuery     func(c *Conn, queue string, id uint64)   // runs on the reader and must not block; may be nil
	OnState     func(addr string, up bool, reason error) // called when a connection is made, breaks or cannot be made; may be nil
}

// Pool holds the connections to all addresses of a service. It is safe for concurrent use.
type Pool struct {
	options Options
	ctx     context.Context // cancelled by Close
	cancel  context.CancelFunc
	turn    atomic.Uint32
	work    sync.WaitGroup // attempts, and connections that have not ended

	mu      sync.Mutex
	targets map[string]*Target
	closed  bool
}

// Target is one address, with its connections.
type Target struct {
	near.Status
	addr  string
	slots []slot
}

// Addr returns the host and port.
func (t *Target) Addr() string { return t.addr }

// slot is one of the connections to an address.
type slot struct {
	pool   *Pool
	addr   string
	status *near.Status
	conn   atomic.Pointer[Conn] // nil: none is usable

	mu       sync.Mutex
	busy     bool           // an attempt to connect is running
	waiting  []chan<- error // receive the result of that attempt
	failures int            // consecutive failed attempts and short-lived connections
}

// NewPool returns a Pool without connections.
func NewPool(o Options) *Pool {
	p := &Pool{options: o, targets: make(map[string]*Target)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// Target returns the entry for an address. It does not dial.
func (p *Pool) Target(addr string) *Target {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.targets[addr]
	if t == nil {
		t = &Target{addr: addr, slots: make([]slot, max(p.options.Connections, 1))}
		for i := range t.slots {
			t.slots[i].pool, t.slots[i].addr, t.slots[i].status = p, addr, &t.Status
		}
		p.targets[addr] = t
	}
	return t
}

// Get returns a connection to the first of the addresses that has one, and otherwise connects. It reconnects in the background to
// the addresses before the one that it returns. An error is a *Refused, or an *Error with Sent false.
func (p *Pool) Get(ctx context.Context, to []*Target, timeout time.Duration) (*Conn, error) {
	turn := p.turn.Add(1)
	if c := p.ready(to, turn); c != nil {
		return c, nil
	}
	return p.wait(ctx, to, turn, timeout)
}

// Ready is like Get but never blocks. It returns nil if there is no connection.
func (p *Pool) Ready(to []*Target) *Conn { return p.ready(to, p.turn.Add(1)) }

// Responds reports whether an address answers a heartbeat in time. It connects first if necessary.
func (p *Pool) Responds(ctx context.Context, t *Target) bool {
	c, err := p.wait(ctx, []*Target{t}, 0, p.options.Timeout)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout) // cancel early, so that the connection to a server that ignores heartbeats is not declared dead
	defer cancel()
	call := NewCall()
	call.Request = wire.Request{Cmd: wire.Heartbeat}
	return c.Do(ctx, call, p.options.Timeout+probeTimeout) == nil
}

func (p *Pool) ready(to []*Target, turn uint32) *Conn {
	for i, t := range to {
		if c := t.slot(turn).usable(); c != nil {
			for _, before := range to[:i] {
				before.slot(turn).connect(nil)
			}
			return c
		}
	}
	return nil
}

func (t *Target) slot(turn uint32) *slot { return &t.slots[turn%uint32(len(t.slots))] }

func (s *slot) usable() *Conn {
	if c := s.conn.Load(); c != nil && c.Usable() {
		return c
	}
	return nil
}

// wait starts connecting to the addresses in order, stagger apart, and returns the first connection that succeeds.
func (p *Pool) wait(ctx context.Context, to []*Target, turn uint32, timeout time.Duration) (*Conn, error) {
	if len(to) == 0 {
		return nil, &Error{Addr: "tcp", Err: errors.New("there is no address to connect to")}
	}
	late := time.NewTimer(timeout)
	defer late.Stop()
	next := time.NewTimer(0)
	defer next.Stop()
	results := make(chan error, len(to))
	var failed error
	for begun, ended := 0, 0; ended < len(to); {
		select {
		case <-next.C:
			if begun < len(to) {
				to[begun].slot(turn).connect(results)
				begun++
				next.Reset(stagger)
			}
		case err := <-results:
			ended++
			if err != nil {
				if failed == nil || errors.As(err, new(*Refused)) {
					failed = err
				}
				next.Reset(0)
			}
		case <-late.C:
			return nil, &Error{Addr: to[0].addr, Err: errors.Join(ErrTimeout, failed)}
		case <-ctx.Done():
			return nil, &Error{Addr: to[0].addr, Err: ctx.Err()}
		}
		for _, t := range to[:begun] {
			if c := t.slot(turn).usable(); c != nil {
				return c, nil
			}
		}
	}
	if failed == nil { // a connection was made and broke before it could be used
		failed = &Error{Addr: to[0].addr, Err: ErrEnded}
	}
	return nil, failed
}

// connect starts an attempt to connect, unless the slot is connected or an attempt is running. notify, if not nil, receives the
// result and must have buffer space.
func (s *slot) connect(notify chan<- error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.usable() != nil {
		if notify != nil {
			notify <- nil
		}
		return
	}
	if notify != nil {
		s.waiting = append(s.waiting, notify)
	}
	if s.busy {
		return
	}
	s.busy = true
	if !s.pool.begin() {
		s.endLocked(&Error{Addr: s.addr, Err: ErrClosed})
		return
	}
	go func() {
		defer s.pool.work.Done()
		s.attempt()
	}()
}

// begin registers a goroutine with the pool. It returns false if the pool is closed.
func (p *Pool) begin() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.work.Add(1)
	}
	return !p.closed
}

// endLocked sends the result of an attempt to all waiters.
func (s *slot) endLocked(err error) {
	s.busy = false
	for _, w := range s.waiting {
		w <- err
	}
	s.waiting = nil
}

// attempt waits for the backoff and connects.
func (s *slot) attempt() {
	s.mu.Lock()
	failures := s.failures
	s.mu.Unlock()
	err := s.pool.backoff(failures)
	var c *Conn
	if err == nil {
		c, err = s.pool.connect(s.addr)
	}
	s.status.SetLost(err != nil)
	s.mu.Lock()
	if err == nil {
		s.conn.Store(c)
		s.pool.work.Go(func() { s.watch(c) })
	} else {
		s.failures++
	}
	s.endLocked(err)
	s.mu.Unlock()
	s.pool.state(s.addr, err == nil, err)
}

// watch waits for a connection to end. A short-lived connection counts as a failure, so that the client does not reconnect in a
// tight loop to a server that accepts and then closes.
func (s *slot) watch(c *Conn) {
	select {
	case <-c.Ended():
	case <-s.pool.ctx.Done():
		c.Close()
	}
	s.mu.Lock()
	s.conn.CompareAndSwap(c, nil)
	if time.Since(c.created) > maxBackoff {
		s.failures = 0
	} else {
		s.failures++
	}
	s.mu.Unlock()
	s.pool.state(s.addr, false, c.err)
}

func (p *Pool) state(addr string, up bool, reason error) {
	if p.options.OnState != nil && p.ctx.Err() == nil {
		p.options.OnState(addr, up, reason)
	}
}

// backoff waits before an attempt, depending on the number of earlier failures.
func (p *Pool) backoff(failures int) error {
	if failures == 0 {
		return nil
	}
	d := min(minBackoff<<min(failures-1, 10), maxBackoff) / 2
	t := time.NewTimer(d + rand.N(d))
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-p.ctx.Done():
		return &Error{Err: ErrClosed}
	}
}

// connect dials and authenticates.
func (p *Pool) connect(addr string) (*Conn, error) {
	ctx, cancel := context.WithTimeout(p.ctx, p.options.Timeout)
	defer cancel()
	nc, err := p.options.Dial(ctx, addr)
	if err != nil {
		return nil, &Error{Addr: addr, Err: err}
	}
	var otherResponds func() bool
	if p.several() {
		otherResponds = func() bool { return p.otherResponds(addr) }
	}
	c := newConn(addr, nc, p.options.OnQuery, otherResponds)
	if err := p.authorize(ctx, c, nc); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (p *Pool) several() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.targets) > 1
}

// otherResponds reports whether any address except the given one answers heartbeats and has sent data recently. It connects to or probes
// the addresses that do not qualify, so that a later call can find them.
func (p *Pool) otherResponds(than string) (found bool) {
	p.mu.Lock()
	targets := slices.Collect(maps.Values(p.targets))
	p.mu.Unlock()
	for _, t := range targets {
		switch c := t.slots[0].usable(); {
		case t.addr == than:
		case c == nil:
			t.slots[0].connect(nil)
		case c.answersHeartbeats.Load() && c.quiet() < 2*probeTimeout:
			found = true
		default:
			c.sendProbe()
		}
	}
	return found
}

func (p *Pool) authorize(ctx context.Context, c *Conn, nc net.Conn) error {
	credentials, err := p.options.Credentials(ctx, nc)
	if err != nil {
		return &Error{Addr: c.addr, Err: err}
	}
	c.SecretID = credentials.SecretID
	call := NewCall()
	call.Request = wire.Request{Cmd: wire.Auth, Credentials: credentials}
	if err := c.Do(ctx, call, p.options.Timeout); err != nil {
		return &Error{Addr: c.addr, Err: fmt.Errorf("authentication: %w", err)} // the caller's request was not sent
	}
	if r := call.Answer.Result; r != 0 && r != wire.AlreadyAuthorized {
		return &Refused{Addr: c.addr, Code: r, Text: call.Answer.Error, Cause: call.Answer.Cause, SecretID: c.SecretID}
	}
	return nil
}

// Retire makes new calls use new connections. Each present connection is closed when its calls in flight have been answered.
func (p *Pool) Retire() {
	p.mu.Lock()
	targets := slices.Collect(maps.Values(p.targets))
	p.mu.Unlock()
	for _, t := range targets {
		for i := range t.slots {
			c := t.slots[i].usable()
			if c == nil {
				continue
			}
			idle := c.retire()
			if idle {
				c.fail(ErrNotAuthorized)
			}
		}
	}
}

// Close ends all connections and waits for them. Calls in flight fail.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.cancel()
	p.work.Wait()
}
