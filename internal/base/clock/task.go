package clock

import (
	"context"
	"math"
	"time"
)

// Task is background work that changes messages, such as a transfer to a dead-letter queue or a push delivery. A test server lets an
// Offset clock jump only while no task is running, and stops it where a task's sleep ends. With other clocks, a Task tracks no
// state, and its waits are ordinary waits.
//
// One goroutine runs the task and calls its methods. Any goroutine may call Wake.
type Task struct {
	clock  Clock
	offset *Offset // nil for other clocks

	// offset.mu guards the remaining fields.
	state   taskState
	until   time.Duration   // the end of the sleep
	key     uint64          // see Block
	watched <-chan struct{} // see Watch
}

type taskState uint8

const (
	taskRunning taskState = iota
	taskSleeping
	taskBlocked
)

// forever is the end of a sleep without a time limit.
const forever time.Duration = math.MaxInt64

// StartTask starts a task. Call it before starting the task's goroutine, so that the work is never unaccounted for.
func StartTask(c Clock) *Task {
	t := &Task{clock: c}
	t.offset, _ = c.(*Offset)
	t.update(func() {
		t.offset.tasks[t] = struct{}{}
		t.offset.resumes++
	})
	return t
}

// update calls change under the mutex of the Offset clock. With another clock it does nothing.
func (t *Task) update(change func()) {
	o := t.offset
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	change()
	if o.changed != nil {
		close(o.changed)
		o.changed = nil
	}
}

// End ends the task.
func (t *Task) End() {
	t.update(func() { delete(t.offset.tasks, t) })
}

// Wait is like the function Wait, and marks the task as sleeping. Signal event through Wake, which marks the task as running at once.
func (t *Task) Wait(ctx context.Context, d time.Duration, event <-chan struct{}) bool {
	timer := t.clock.NewTimer(d) // first, because the clock may jump as soon as the task sleeps
	defer timer.Stop()
	t.sleep(d, event)
	defer t.Resume()
	return waitForTimer(ctx, timer, event)
}

// WaitFor is Wait without a time limit.
func (t *Task) WaitFor(ctx context.Context, event <-chan struct{}) {
	t.sleep(forever, event)
	defer t.Resume()
	select {
	case <-event:
	case <-ctx.Done():
	}
}

func (t *Task) sleep(d time.Duration, event <-chan struct{}) {
	t.update(func() {
		if len(event) > 0 {
			return
		}
		t.state, t.until = taskSleeping, forever
		if d != forever {
			t.until = t.offset.Mono() + min(d, maxOffsetTimer)
		}
	})
}

// Wake sends to event, the channel with capacity 1 on which the task sleeps, unless the channel is full.
func (t *Task) Wake(event chan<- struct{}) {
	if t.offset != nil {
		t.offset.mu.Lock()
		defer t.offset.mu.Unlock()
		if t.state == taskSleeping {
			t.state = taskRunning
		}
	}
	select {
	case event <- struct{}{}:
	default:
	}
}

// Watch makes the task count as running, even while it sleeps, as soon as the channel is closed. Use it if a closed channel gives the task
// new work. Watch does not wake the task. Call Watch(nil) after the sleep, or a closed channel keeps the task marked as running.
func (t *Task) Watch(channel <-chan struct{}) {
	t.update(func() { t.watched = channel })
}

// watchedIsClosedLocked reports whether the channel of Watch is closed.
func (t *Task) watchedIsClosedLocked() bool {
	select {
	case <-t.watched:
		return true
	default:
		return false
	}
}

// Block marks the task as waiting for another component, until Resume. Offset.Tasks reports the key, so that its caller can ask that
// component whether the wait has ended.
func (t *Task) Block(key uint64) {
	t.update(func() { t.state, t.key = taskBlocked, key })
}

// Resume says that the task runs again.
func (t *Task) Resume() {
	t.update(func() {
		t.state = taskRunning
		t.offset.resumes++
	})
}
