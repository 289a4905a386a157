// Package clock abstracts time: Real is the clock of a running node, and Offset
// is the clock of an in-memory test server. Cluster time is separate; internal/raft/set derives it from these clocks.
//
// A Clock has two readings that must not be mixed. Now is the wall clock. It may jump, and is used only for display and for
// comparing the clocks of nodes. Mono never goes back, and measures every wait and every lock.
//
// A node passes its Clock to all its parts, so that a test can advance the time of one node without affecting the process. Real time
// is used only where the other side does not follow that clock, such as sockets and clients; test/lint/clock_test.go
// lists those places.
package clock

import "time"

// Clock reads the time and starts timers. All methods may be called from several goroutines.
type Clock interface {
	// Now is the wall clock.
	Now() time.Time
	// Mono is the time since an arbitrary moment at the start of this process. It never goes back.
	Mono() time.Duration
	// NewTimer makes a timer which sends on C once, d from now.
	NewTimer(d time.Duration) Timer
	// AfterFunc calls f once, d from now: in its own goroutine on the real clock, inside Advance on a
	// manual one. The timer's C is nil.
	AfterFunc(d time.Duration, f func()) Timer
}

// Reading is what a clock showed at one moment.
type Reading struct {
	Mono time.Duration // never stored or sent
	Wall int64         // Unix milliseconds
}

// Timer fires once. It can be stopped and used again.
type Timer interface {
	// C receives the time at which the timer fired. After Stop or Reset it holds no stale value.
	C() <-chan time.Time
	// Stop keeps the timer from firing. It reports whether the timer was running.
	Stop() bool
	// Reset restarts the timer. It reports whether the timer was running.
	Reset(d time.Duration) bool
}

// Real is the clock of the machine.
func Real() Clock { return &realClock{start: time.Now()} }

// OrReal returns c, or the real clock if c is nil.
func OrReal(c Clock) Clock {
	if c == nil {
		return Real()
	}
	return c
}

// Machine makes a test's clock stand for the clock of the machine, so that RealOf returns it. Its Mono must follow real
// time. Its wall clock may be wrong, and its timers may be late, as in a process that was stopped.
type Machine struct{ Clock }

// isReal lets the helpers use packages time and context directly, so that they cost a production node nothing.
func isReal(c Clock) bool {
	switch c.(type) {
	case *realClock, Machine:
		return true
	}
	return false
}

type realClock struct{ start time.Time }

func (c *realClock) Now() time.Time { return time.Now() }

// Mono is measured by the operating system's monotonic clock: time.Since uses the monotonic part of start.
func (c *realClock) Mono() time.Duration { return time.Since(c.start) }

func (c *realClock) NewTimer(d time.Duration) Timer { return realTimer{time.NewTimer(d)} }

func (c *realClock) AfterFunc(d time.Duration, f func()) Timer {
	return realTimer{time.AfterFunc(d, f)}
}

type realTimer struct{ t *time.Timer }

func (t realTimer) C() <-chan time.Time        { return t.t.C }
func (t realTimer) Stop() bool                 { return t.t.Stop() }
func (t realTimer) Reset(d time.Duration) bool { return t.t.Reset(d) }
