package clock

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Offset is the clock of an in-memory test server. It runs with real time, and Jump moves it ahead. The wall clock and the monotonic
// clock jump together. Timers count a jump as elapsed time, but the timeouts of WithTimeout do not: they limit work, which needs
// real time.
type Offset struct {
	start  time.Time
	offset atomic.Int64 // the sum of all jumps, as a time.Duration

	mu      sync.Mutex
	timers  map[*offsetTimer]struct{} // the running timers
	tasks   map[*Task]struct{}
	resumes uint64        // see Tasks.Resumes
	changed chan struct{} // closed at the next change of a task; nil if no caller waits for that
}

// NewOffset returns a clock that shows real time until its first jump.
func NewOffset() *Offset {
	return &Offset{start: time.Now(), timers: map[*offsetTimer]struct{}{}, tasks: map[*Task]struct{}{}}
}

// Ahead returns the sum of all jumps.
func (o *Offset) Ahead() time.Duration { return time.Duration(o.offset.Load()) }

// Now implements Clock.
func (o *Offset) Now() time.Time { return time.Now().Add(o.Ahead()) }

// Mono implements Clock.
func (o *Offset) Mono() time.Duration { return time.Since(o.start) + o.Ahead() }

// Jump moves the clock ahead by d, which must not be negative. The timers that become due fire soon after, in any order.
func (o *Offset) Jump(d time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.offset.Add(int64(d))
	now := o.Mono()
	for t := range o.timers {
		t.real.Reset(t.due - now)
	}
}

// NewTimer implements Clock.
func (o *Offset) NewTimer(d time.Duration) Timer {
	t := &offsetTimer{clock: o, c: make(chan time.Time, 1)}
	t.Reset(d)
	return t
}

// AfterFunc implements Clock.
func (o *Offset) AfterFunc(d time.Duration, f func()) Timer {
	t := &offsetTimer{clock: o, f: f}
	t.Reset(d)
	return t
}

// offsetTimer is a real timer that Jump shortens. The clock's mutex guards due and real.
type offsetTimer struct {
	clock *Offset
	c     chan time.Time // capacity 1; nil with f
	f     func()
	due   time.Duration
	real  *time.Timer
}

func (t *offsetTimer) C() <-chan time.Time { return t.c }

func (t *offsetTimer) Stop() bool {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	return t.stopLocked()
}

func (t *offsetTimer) stopLocked() bool {
	select {
	case <-t.c:
	default:
	}
	_, running := t.clock.timers[t]
	if running {
		delete(t.clock.timers, t)
		t.real.Stop()
	}
	return running
}

// maxOffsetTimer keeps the due time of a timer from overflowing.
const maxOffsetTimer = 100 * 365 * 24 * time.Hour

func (t *offsetTimer) Reset(d time.Duration) bool {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	running := t.stopLocked()
	t.due = t.clock.Mono() + min(d, maxOffsetTimer)
	t.clock.timers[t] = struct{}{}
	if t.real == nil {
		t.real = time.AfterFunc(d, t.fire)
	} else {
		t.real.Reset(d)
	}
	return running
}

// fire is called by the real timer. That timer may have fired just before a Stop or Reset, so fire checks that t is still due.
func (t *offsetTimer) fire() {
	o := t.clock
	o.mu.Lock()
	_, running := o.timers[t]
	left := t.due - o.Mono()
	switch {
	case !running:
	case left > 0:
		t.real.Reset(left)
	case t.f == nil:
		delete(o.timers, t)
		t.c <- o.Now() // does not block: Stop and Reset drain the channel
	default:
		delete(o.timers, t)
		defer t.f() // after the unlock
	}
	o.mu.Unlock()
}

// Tasks describes the tasks of an Offset clock at one moment.
type Tasks struct {
	// Running is true if a task has work to do now.
	Running bool
	// Next is the time until the first sleeping task continues. It is 0 if no task sleeps for a limited time.
	Next time.Duration
	// Blocked has the keys of the blocked tasks, in ascending order; see Task.Block.
	Blocked []uint64
	// Resumes counts how often a task has started or continued. If it is the same in two results in which no task is running, then
	// no task has run in between.
	Resumes uint64
}

// AwaitTasks waits until no task is running or ctx ends, and returns the state of the tasks.
func (o *Offset) AwaitTasks(ctx context.Context) Tasks {
	for {
		o.mu.Lock()
		if o.changed == nil {
			o.changed = make(chan struct{})
		}
		all, changed := o.tasksLocked(), o.changed
		o.mu.Unlock()
		if !all.Running {
			return all
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return all
		}
	}
}

// Tasks returns the state of the tasks that were started on this clock and have not ended.
func (o *Offset) Tasks() Tasks {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.tasksLocked()
}

func (o *Offset) tasksLocked() Tasks {
	all, now := Tasks{Resumes: o.resumes}, o.Mono()
	for t := range o.tasks {
		switch {
		case t.state == taskBlocked:
			all.Blocked = append(all.Blocked, t.key)
		case t.state == taskRunning || t.until <= now || t.watchedIsClosedLocked():
			all.Running = true
		case t.until != forever && (all.Next == 0 || t.until-now < all.Next):
			all.Next = t.until - now
		}
	}
	slices.Sort(all.Blocked)
	return all
}
