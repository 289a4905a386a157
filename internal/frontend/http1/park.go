package http1

import (
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
)

// A connection is parked if it has not sent anything yet, or if its call waits for a long time. A parked connection has no buffers.
// Where a socketWatcher can watch its socket, it has no goroutine either. It resumes when the client sends data or disconnects, when
// Wake reports the call's result, or when its deadline passes.
//
//	run ──► park ──► socketWatcher.watch ──┬── the socket is readable ──┐
//	                                       ├── Wake ────────────────────┼──► resume ──► run
//	                                       └── sweep ───────────────────┘

// sweepInterval is how late a parked connection may notice that its deadline has passed. Usually the call's result wakes the
// connection earlier.
const sweepInterval = 400 * time.Millisecond

// park parks the connection. Watching only the socket is safe, because the preceding read found no data, so layers such as TLS have
// none buffered.
func (c *Conn) park(x Call) {
	x.ReleaseMemory()
	c.releaseState()
	c.call, c.parkDeadline = x, x.Deadline()
	if !c.server.watcher.watch(c) {
		go c.watchInGoroutine()
	}
}

// Wake makes the connection check the state of its calls.
func (c *Conn) Wake() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.woken = true
	if c.reading {
		c.net.SetReadDeadline(past)
	}
	c.unparkLocked()
}

// unparkLocked resumes the connection if it is parked. The caller holds c.mu.
func (c *Conn) unparkLocked() {
	if c.parked {
		c.parked = false
		go c.resume(nil)
	}
}

// resume continues serving a parked connection. sent holds any byte that was read while it was parked.
func (c *Conn) resume(sent []byte) {
	defer c.recoverPanic()
	c.server.watcher.forget(c)
	c.connState = connStates.Get().(*connState)
	if c.call != nil {
		c.pipeline = append(c.pipeline, c.call)
		c.call = nil
	}
	if len(sent) > 0 {
		c.bufferProbe(copy(c.probeByte[:], sent))
	}
	c.run()
}

// watchInGoroutine watches one parked connection where the socketWatcher cannot. It runs in a new goroutine, which has a small
// stack.
func (c *Conn) watchInGoroutine() {
	sent := make([]byte, 1)
	for c.call.Waits() {
		n, err := c.read(sent, c.parkDeadline, 0)
		if n == 0 && err == errWoken {
			continue
		}
		c.clientClosed = n == 0 && !timedOut(err)
		c.resume(sent[:n])
		return
	}
	c.resume(nil)
}

// sweep resumes the parked connections whose deadline has passed. If all is true, it also makes every connection check whether its
// calls still wait.
func (s *Server) sweep(all bool) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := s.connList.next; c != &s.connList; c = c.next {
		c.mu.Lock()
		switch {
		case c.parked && (c.parkDeadline.Before(now) || all && (c.call == nil || !c.call.Waits())):
			c.unparkLocked()
		case !c.parked && all:
			c.woken = true
			if c.reading {
				c.net.SetReadDeadline(past)
			}
		}
		c.mu.Unlock()
	}
}

// sweepLoop sweeps periodically until the server is closed.
func (s *Server) sweepLoop() {
	tick := clock.NewAlignedTicker(clock.RealOf(s.config.Clock), sweepInterval)
	defer tick.Stop()
	wake := s.config.Wake
	for {
		select {
		case <-wake:
			wake = nil
			s.sweep(true)
		case <-tick.C:
			s.sweep(false)
		case <-s.closed:
			return
		}
	}
}
