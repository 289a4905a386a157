package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// delivery is one message that a Consumer holds.
type delivery struct {
	m      Message // the handler may change it; a copy, so that a slow handler does not keep the whole batch in memory
	handle string  // of m, as it was received
	err    error   // of the handler

	id        string        // of m, for log records while the handler runs
	size      int           // bytes of its body and attributes
	receives  int           // DequeueCount of m, as it was received
	arrivedAt time.Time     // when the response to its receive came
	took      time.Duration // how long its handler ran

	// The following fields are guarded by Consumer.mu.
	last         bool // see growth.isLastRetry
	returned     bool // it is released without a handler; see slots.returning
	slotReleased bool

	reported bool // its retry without a delay has waited for the report of err

	// The following fields are guarded by locks.mu.
	ends            time.Time // local time until which the lock is certain to last
	begunAt         time.Time // when its handler was called
	handlerDeadline time.Time // when HandlerTimeout ends; zero: no handler is running, or there is no timeout
	extendAt        time.Time // when to extend the lock
	extending       bool      // it is in locks.toExtend, or a request to extend the lock is in flight
	cancel          context.CancelCauseFunc
	begun           bool  // its handler was called
	lost            error // why the lock was given up; nil: it is still held
	index           int   // in locks.held, while lost is nil
}

func newDelivery(m *Message, now time.Time) *delivery {
	return &delivery{
		m: *m, handle: m.Handle, id: m.ID, receives: m.DequeueCount, arrivedAt: now,
		size: len(m.Body) + len(m.Headers) + len(m.Attributes),
	}
}

// repeated reports whether this is not the message's first delivery.
func (d *delivery) repeated() bool { return d.receives > 1 }

// isOverdue reports whether a running handler has reached HandlerTimeout. The caller holds locks.mu.
func (d *delivery) isOverdue(now time.Time) bool {
	return !d.handlerDeadline.IsZero() && !now.Before(d.handlerDeadline)
}

func handlesOf(some []*delivery) []string {
	handles := make([]string, len(some))
	for i, d := range some {
		handles[i] = d.handle
	}
	return handles
}

// locks tracks the locks of all messages that a Consumer holds. It extends each lock at half time, cancels the context of a handler
// whose lock is about to expire, and remembers whether the service can extend locks at all.
type locks struct {
	c      *Consumer
	margin time.Duration // a lock is treated as expired this long before its end
	wakeup chan struct{}
	closed chan struct{}
	work   sync.WaitGroup // run, and the requests in flight

	mu          sync.Mutex
	held        []*delivery // in any order
	toExtend    []*delivery // wait for a request that extends their locks, oldest first
	extends     int         // such requests in flight
	next        time.Time   // when run next calls processDue
	unsupported bool        // the service does not support ChangeVisibility
}

// The safety margin at the end of a lock is a tenth of the visibility timeout, within these bounds. It allows for drift between the
// local clock and the service's clock, and for the time that a handler needs to notice the cancellation.
const (
	marginDivisor = 10
	minMargin     = 100 * time.Millisecond
	maxMargin     = time.Second
)

func (l *locks) init(c *Consumer) {
	l.c = c
	l.margin = min(max(c.visibility/marginDivisor, minMargin), maxMargin)
	l.wakeup, l.closed = make(chan struct{}, 1), make(chan struct{})
}

// close stops run and waits for its requests.
func (l *locks) close() {
	close(l.closed)
	l.work.Wait()
}

// canChange reports whether the service supports ChangeVisibility, as far as is known.
func (l *locks) canChange() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.unsupported
}

// add starts tracking the locks of the messages of one receive, which was sent at begun.
func (l *locks) add(some []*delivery, begun time.Time) {
	if len(some) == 0 {
		return
	}
	ends, extendAt := begun.Add(l.c.visibility), begun.Add(l.c.visibility/2)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range some {
		d.ends, d.extendAt, d.index = ends, extendAt, len(l.held)
		l.held = append(l.held, d)
	}
	l.scheduleLocked(some[0]) // all are due together
}

// cancelHandlers cancels the running handlers, after Consumer.base has ended. begin cancels those that start later.
func (l *locks) cancelHandlers() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range l.held {
		if d.cancel != nil {
			d.cancel(ErrStopping)
		}
	}
}

// begin records that a handler starts, and returns its handlerDeadline. held is false if the lock is lost or too little
// of it remains.
func (l *locks) begin(d *delivery, cancel context.CancelCauseFunc) (deadline time.Time, held bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if d.lost != nil || d.ends.Sub(now) <= l.minRemainingLocked() {
		return time.Time{}, false
	}
	d.begun, d.cancel = true, cancel
	d.begunAt = now
	if l.c.base.Err() != nil {
		cancel(ErrStopping)
	}
	if l.c.handlerTimeout > 0 {
		d.handlerDeadline = now.Add(l.c.handlerTimeout)
		l.scheduleLocked(d)
	}
	return d.handlerDeadline, true
}

// minRemainingLocked returns how much of a lock must remain for a handler to start. It is larger if locks are not extended.
func (l *locks) minRemainingLocked() time.Duration {
	if l.unsupported || l.c.o.NoExtend {
		return max(l.margin, l.c.visibility/4)
	}
	return l.margin
}

// waitsLocked reports whether d waits for a handler and can be released if none starts in time. Releasing it avoids counting a
// receive that no handler has seen.
func (l *locks) waitsLocked(d *delivery) bool { return !d.begun && !l.unsupported }

// unseen reports whether the lock of d is still held and no handler was called for it.
func (l *locks) unseen(d *delivery) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !d.begun && d.lost == nil
}

// ended records that the handler has returned. If the lock was lost in the meantime, it returns the reason. Otherwise the lock is
// kept until remove.
func (l *locks) ended(d *delivery) (lost error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	d.took = time.Since(d.begunAt)
	// A handler that watches its deadline can be quicker than run.
	if d.lost == nil && d.isOverdue(d.begunAt.Add(d.took)) {
		l.loseLocked(d, ErrHandlerTimeout)
	}
	d.cancel, d.handlerDeadline = nil, time.Time{}
	return d.lost
}

// remove stops tracking the locks of settled messages.
func (l *locks) remove(some []*delivery) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range some {
		if d.lost == nil {
			l.loseLocked(d, ErrLockLost)
		}
	}
}

// lastEnd returns the latest time until which one of the locks is certain to last.
func (l *locks) lastEnd(some []*delivery) (last time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range some {
		if d.ends.After(last) {
			last = d.ends
		}
	}
	return last
}

// dueLocked returns the next time at which d needs an action.
func (l *locks) dueLocked(d *delivery) time.Time {
	due := d.ends.Add(-l.margin)
	if l.waitsLocked(d) {
		due = d.ends.Add(-l.minRemainingLocked())
	}
	if !l.unsupported && !l.c.o.NoExtend && !d.extending && d.extendAt.Before(due) {
		due = d.extendAt
	}
	if !d.handlerDeadline.IsZero() && d.handlerDeadline.Before(due) {
		due = d.handlerDeadline
	}
	return due
}

// scheduleLocked wakes run if d needs an action before run's next check.
func (l *locks) scheduleLocked(d *delivery) {
	if due := l.dueLocked(d); l.next.IsZero() || due.Before(l.next) {
		l.next = due
		select {
		case l.wakeup <- struct{}{}:
		default: // a wakeup is already pending
		}
	}
}

// run extends and expires locks until close is called.
func (l *locks) run() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-l.wakeup:
		case <-l.closed:
			return
		}
		timer.Reset(l.processDue(time.Now()))
	}
}

// processDue extends, releases or gives up the locks that are due, and returns the time until the next is due.
func (l *locks) processDue(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	var release []*delivery
	l.next = time.Time{}
	for _, d := range slices.Backward(l.held) { // loseLocked moves only a delivery that was already visited
		switch {
		case l.waitsLocked(d) && !now.Before(d.ends.Add(-l.minRemainingLocked())):
			l.loseLocked(d, ErrLockLost)
			release = append(release, d)
			continue
		case !now.Before(d.ends.Add(-l.margin)):
			l.loseLocked(d, ErrLockLost)
			continue
		case d.isOverdue(now):
			l.loseLocked(d, ErrHandlerTimeout)
			continue
		case !l.unsupported && !l.c.o.NoExtend && !d.extending && !now.Before(d.extendAt):
			d.extending = true
			l.toExtend = append(l.toExtend, d)
		}
		if due := l.dueLocked(d); l.next.IsZero() || due.Before(l.next) {
			l.next = due
		}
	}
	l.startExtendsLocked()
	if len(release) > 0 {
		l.work.Go(func() {
			l.c.pause()
			l.c.try("give back", release, l.c.q.BatchRelease)
		})
	}
	if l.next.IsZero() {
		return time.Hour
	}
	return l.next.Sub(now)
}

// loseLocked gives up a lock, and cancels its handler with the cause why.
func (l *locks) loseLocked(d *delivery, why error) {
	d.lost = why
	last := len(l.held) - 1
	l.held[d.index] = l.held[last]
	l.held[d.index].index = d.index
	l.held[last] = nil
	l.held = l.held[:last]
	if d.cancel != nil {
		d.cancel(why)
		l.work.Go(func() { l.c.logCancelled(d, why) }) // a blocked logger must not stop the renewals
	}
}

// startExtendsLocked starts requests for the locks that are due. Over HTTP they are limited like the other requests.
func (l *locks) startExtendsLocked() {
	c := l.c
	l.toExtend = slices.DeleteFunc(l.toExtend, func(d *delivery) bool { return d.lost != nil })
	for len(l.toExtend) > 0 && (c.q.c.tcp != nil || l.extends < max(maxHTTPRequests, c.o.Polls, c.o.Settlers)) {
		some := slices.Clone(l.toExtend[:min(len(l.toExtend), c.q.c.carrier.maxPerRequest())])
		clear(l.toExtend[:len(some)])
		l.toExtend = l.toExtend[len(some):]
		l.extends++
		l.work.Go(func() { l.extend(some) })
	}
}

// extend asks the service to extend the locks of some messages.
func (l *locks) extend(some []*delivery) {
	begun := time.Now()
	ctx, cancel := context.WithDeadline(l.c.base, begun.Add(l.c.visibility/2))
	defer cancel()
	err := l.c.q.BatchChangeVisibility(ctx, handlesOf(some), l.c.visibility)
	l.finishExtend(some, begun, err)
}

// finishExtend records the result of a request, sent at begun, to extend locks. If the request failed as a whole, it is retried
// soon.
func (l *locks) finishExtend(some []*delivery, begun time.Time, err error) {
	refused := make(map[string]bool)
	var batch *BatchError
	if errors.As(err, &batch) {
		for _, f := range batch.Failed {
			refused[f.Handle] = true
		}
	}
	answered := err == nil || batch != nil // the service has processed every handle
	l.mu.Lock()
	defer l.mu.Unlock()
	if Unsupported(err) && !l.unsupported {
		l.unsupported = true
		l.work.Go(func() {
			l.c.q.c.log.Warn("the service does not support lock renewal; a message is delivered again if its handler "+
				"runs longer than the visibility timeout", "queue", l.c.q.name)
		})
	}
	for _, d := range some {
		d.extending = false
		if d.lost != nil {
			continue
		}
		switch {
		case refused[d.handle], len(some) == 1 && errors.Is(err, ErrHandleInvalid):
			l.loseLocked(d, ErrLockLost)
			continue
		case answered:
			d.ends = begun.Add(l.c.visibility)
			d.extendAt = begun.Add(l.c.visibility / 2)
		default:
			d.extendAt = time.Now().Add(max(l.c.visibility/10, RetryAfter(err)))
		}
		l.scheduleLocked(d)
	}
	l.extends--
	l.startExtendsLocked()
}
