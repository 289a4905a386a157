package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"
)

// GiveUp wraps the error of a Handler to show that delivering the message again would not help. The message then goes to the
// dead-letter queue at once, with the text of err; see Queue.DeadLetter. If the queue has no dead-letter queue, or the service does
// not support this, the message is retried like other failed messages. GiveUp(nil) also gives the message up.
func GiveUp(err error) error {
	if err == nil {
		return giveUpError{errors.New("the handler gave no reason")}
	}
	return giveUpError{safeError(err)}
}

type giveUpError struct{ error }

func (g giveUpError) Unwrap() error { return g.error }

var errGoexit = errors.New("the handler called runtime.Goexit")

// maybeStartWorkerLocked starts a goroutine for handlers if a message waits and Concurrency allows it. Workers start one
// after another: each starts the next before it calls a handler. So slow handlers all begin at once, and quick ones
// get through a batch on a few goroutines.
func (c *Consumer) maybeStartWorkerLocked() {
	if !c.starting && c.workers < c.o.Concurrency && c.mayBeginLocked() {
		c.starting = true
		c.workers++
		c.tasks.Go(c.runWorker)
	}
}

// mayBeginLocked reports whether a handler may take the next waiting message.
func (c *Consumer) mayBeginLocked() bool {
	return len(c.arrived) > 0 && !c.slots.exposesTooMany() && !c.returnsPrefetched()
}

// runWorker handles messages until none is waiting, or a handler ends the goroutine with runtime.Goexit.
func (c *Consumer) runWorker() {
	d := c.next(nil, true)
	defer func() {
		if d != nil {
			c.next(d, false)
		}
	}()
	for d != nil {
		c.work(d)
		d = c.next(d, true)
	}
}

// next passes a worker's finished delivery, which is nil at its start, to the settlers. It returns the worker's next
// delivery if it wants more and one is waiting. After nil, the worker must end.
func (c *Consumer) next(finished *delivery, more bool) (d *delivery) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if finished == nil {
		c.starting = false
	} else {
		c.growth.handled(finished.took)
		c.done = append(c.done, finished)
	}
	if more && c.mayBeginLocked() {
		d = c.arrived[0]
		c.arrived[0] = nil
		c.arrived = c.arrived[1:]
	} else {
		c.workers--
	}
	c.advanceLocked()
	return d
}

// work runs the handler for one message. All steps after the handler are deferred, so that they also run after runtime.Goexit.
func (c *Consumer) work(d *delivery) {
	// A parent that can end would cost a lock and a map entry.
	ctx, cancel := context.WithCancelCause(c.extracted(d))
	defer cancel(nil)
	deadline, held := c.locks.begin(d, cancel)
	if !held {
		d.err = ErrLockLost
		return
	}
	if !deadline.IsZero() {
		ctx = deadlineContext{ctx, deadline, cancel}
	}
	ctx, op := c.q.c.start(ctx, Operation{Kind: OpProcess, Destination: c.q.name, Count: 1, MessageID: d.m.ID, Message: &d.m})
	body := d.m.Body
	defer func() {
		lost := c.locks.ended(d)
		if lost != nil && d.err != nil {
			d.err = lost
		}
		op.end(ctx, d.err)
		if lost == nil && d.err != nil {
			c.logFailure(d, body)
		}
	}()
	d.err = errGoexit // stays if call does not return
	d.err = c.call(ctx, &d.m)
}

// extracted returns the parent of a handler's context. A message whose headers make the function of WithPropagation
// panic is handled without their values.
func (c *Consumer) extracted(d *delivery) (ctx context.Context) {
	defer func() {
		if r := recover(); r != nil {
			c.q.c.log.Error("the function that extracts headers panicked", "queue", c.q.name, "msg_id", d.id,
				"panic", r, "stack", string(debug.Stack()))
		}
		if ctx == nil {
			ctx = c.endless
		}
	}()
	return c.q.c.propagation.extracted(c.endless, d.m.Headers)
}

// logFailure logs the error of a handler. One that only says that the program is stopping is no warning.
func (c *Consumer) logFailure(d *delivery, body string) {
	level := slog.LevelWarn
	if c.receiving.Err() != nil && (errors.Is(d.err, context.Canceled) || errors.Is(d.err, ErrStopping)) {
		level = slog.LevelInfo
	}
	c.q.c.log.Log(c.endless, level, "a handler failed", "queue", c.q.name, "msg_id", d.id,
		"receives", d.receives, "error", handlerText{d.err, body, d.handle})
}

// logCancelled logs that a running handler was cancelled. It does not wait for the handler, which may never return.
func (c *Consumer) logCancelled(d *delivery, why error) {
	if why == ErrHandlerTimeout {
		c.q.c.log.Warn("a handler was cancelled at its timeout, which counts as a failure; if it needs more time, "+
			"raise ConsumerOptions.HandlerTimeout", "queue", c.q.name, "msg_id", d.id, "timeout", c.handlerTimeout)
		return
	}
	c.q.c.log.Warn("a handler was cancelled, because the lock on its message was lost", "queue", c.q.name,
		"msg_id", d.id)
}

// deadlineContext reports the deadline at which locks cancels a handler's context. With context.WithDeadline, Err would
// be context.DeadlineExceeded, but programs may depend on context.Canceled.
type deadlineContext struct {
	context.Context
	deadline time.Time
	cancel   context.CancelCauseFunc
}

func (c deadlineContext) Deadline() (time.Time, bool) { return c.deadline, true }

// Err does not wait for the timer of locks, because a socket that was given the deadline can time out before it.
func (c deadlineContext) Err() error {
	if !time.Now().Before(c.deadline) {
		c.cancel(ErrHandlerTimeout)
	}
	return c.Context.Err()
}

// call calls the handler and converts a panic to an error.
func (c *Consumer) call(ctx context.Context, m *Message) (err error) {
	returned := false
	body, handle := m.Body, m.Handle
	defer func() {
		r := recover()
		if !returned { // r is nil after runtime.Goexit, and after panic(nil) with GODEBUG=panicnil=1
			err = fmt.Errorf("the handler panicked: %v", r)
		}
		if r != nil {
			c.q.c.log.Error("a handler panicked", "queue", c.q.name, "msg_id", m.ID,
				"panic", handlerText{r, body, handle}, "stack", string(debug.Stack()))
		}
	}()
	err = safeError(c.handler(ctx, m))
	returned = true
	return err
}

// safeError returns err, or a replacement if examining err would panic or never end. The usual cause is a nil pointer of an error
// type.
func safeError(err error) (checked error) {
	if err == nil {
		return nil
	}
	defer func() {
		if r := recover(); r != nil {
			checked = fmt.Errorf("the handler's error of type %T panics when it is used; is it a nil pointer? %v", err, r)
		}
	}()
	if budget := maxWrapped; !unwrapEnds(err, &budget) {
		return fmt.Errorf("the handler's error of type %T wraps itself, or more than %d errors", err, maxWrapped)
	}
	_, _, _ = err.Error(), errors.Is(err, errGoexit), errors.As(err, new(giveUpError)) // calls each method that the Consumer calls later
	return err
}

// maxWrapped is the number of wrapped errors beyond which an error is assumed to contain a cycle.
const maxWrapped = 100_000

// unwrapEnds reports whether err and all errors that it wraps are within the budget.
func unwrapEnds(err error, budget *int) bool {
	*budget--
	if *budget < 0 {
		return false
	}
	switch e := err.(type) {
	case interface{ Unwrap() error }:
		return unwrapEnds(e.Unwrap(), budget)
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			if !unwrapEnds(inner, budget) {
				return false
			}
		}
	}
	return true
}
