package clock

import (
	"context"
	"sync"
	"time"
)

// Sleep waits until d has passed on c. If ctx ends first, it returns the error of ctx.
func Sleep(ctx context.Context, c Clock, d time.Duration) error {
	timer := c.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Wait waits until it receives from event, d has passed on c, or ctx ends. It reports whether it received from event, which may be nil.
func Wait(ctx context.Context, c Clock, d time.Duration, event <-chan struct{}) bool {
	timer := c.NewTimer(d)
	defer timer.Stop()
	return waitForTimer(ctx, timer, event)
}

func waitForTimer(ctx context.Context, timer Timer, event <-chan struct{}) bool {
	select {
	case <-event:
		return true
	case <-timer.C():
	case <-ctx.Done():
	}
	return false
}

// Ticker is a time.Ticker on a Clock. It drops ticks if its receiver is too slow.
type Ticker struct {
	C <-chan time.Time

	running interface{ Stop() }
}

// NewTicker starts a Ticker that ticks every period, which must be positive.
func NewTicker(c Clock, period time.Duration) Ticker {
	if isReal(c) {
		t := time.NewTicker(period)
		return Ticker{C: t.C, running: t}
	}
	return newRepeater(c, func() time.Duration { return period })
}

func newRepeater(c Clock, period func() time.Duration) Ticker {
	r := &repeater{clock: c, period: period, ticks: make(chan time.Time, 1)}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.timer = c.AfterFunc(period(), r.tick)
	return Ticker{C: r.ticks, running: r}
}

// Stop ends the ticks.
func (t Ticker) Stop() { t.running.Stop() }

// repeater makes ticks with a timer that restarts itself.
type repeater struct {
	clock  Clock
	period func() time.Duration // the time until the next tick
	ticks  chan time.Time

	mu      sync.Mutex
	timer   Timer
	stopped bool
}

func (r *repeater) tick() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return
	}
	r.timer.Reset(r.period())
	select {
	case r.ticks <- r.clock.Now():
	default:
	}
}

func (r *repeater) Stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
	r.timer.Stop()
}

// WithTimeout is context.WithTimeout on c: the context ends with context.DeadlineExceeded when d has passed on c.
//
// The jumps of an Offset clock do not count. With a test's clock, Deadline returns only the deadline of the parent, because dialers and
// sockets would compare it with real time.
func WithTimeout(parent context.Context, c Clock, d time.Duration) (context.Context, context.CancelFunc) {
	if _, jumps := c.(*Offset); jumps || isReal(c) {
		return context.WithTimeout(parent, d)
	}
	inner, cancel := context.WithCancelCause(parent)
	ctx := &timeoutContext{Context: inner, parent: parent}
	if d <= 0 {
		cancel(context.DeadlineExceeded)
	}
	timer := c.AfterFunc(d, func() { cancel(context.DeadlineExceeded) })
	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}

// timeoutContext is a cancelable context that reports context.DeadlineExceeded if a timeout canceled it.
type timeoutContext struct {
	context.Context
	parent context.Context
}

func (c *timeoutContext) Err() error {
	err := c.Context.Err()
	if err != nil && context.Cause(c.Context) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}

// Value skips the embedded context. Otherwise package context would attach derived contexts directly to it, and they would end with
// context.Canceled instead of the result of Err.
func (c *timeoutContext) Value(key any) any { return c.parent.Value(key) }
