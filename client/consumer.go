package client

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// Handler processes one message. If it returns nil, the message is deleted. After an error, a panic or runtime.Goexit, the message
// is delivered again. A nil pointer of an error type counts as an error, as everywhere in Go.
//
// ctx is cancelled when the message's lock is lost (cause ErrLockLost), when HandlerTimeout has passed (ErrHandlerTimeout), or when
// the Consumer is stopping and StopTimeout has passed (ErrStopping). The handler must then stop processing the message and return
// soon, because another consumer may have received the message. Its result may no longer take effect.
type Handler func(ctx context.Context, m *Message) error

// The causes with which a Handler's context is cancelled; see context.Cause.
var (
	ErrLockLost       = errors.New("the lock on the message was lost")
	ErrHandlerTimeout = errors.New("the handler took too long")
	ErrStopping       = errors.New("the consumer is stopping")
)

// ConsumerOptions configures a Consumer. Zero values select the defaults.
type ConsumerOptions struct {
	Concurrency int // number of concurrent handlers; default 16
	Prefetch    int // received messages that may wait for a handler; default Concurrency, negative: none
	Polls       int // number of concurrent receives, each for up to Batch messages; default 1
	Settlers    int // concurrent requests that delete or return up to Batch messages each; default 2

	// Batch is the maximum number of messages per request. It is also limited by Concurrency plus Prefetch. The default is MaxBatch,
	// which every service accepts. Over TCP, cmq accepts up to MaxWide, which more than halves the cost per message.
	Batch int

	// Wait is how long a receive waits for a message; default 10 s, at most 30 s. The Consumer waits for at most a third of the
	// visibility timeout, because a lock may have begun at any time during the wait.
	Wait time.Duration

	// Visibility is how long a receive locks its messages, in whole seconds from 1 s to 12 h. The default is the queue's
	// VisibilityTimeout, or 30 s if the Client has no HTTP endpoint to read that setting from. Over HTTP, only cmq supports a value
	// that differs from the queue's.
	Visibility time.Duration

	// NoExtend lets a lock expire even if its handler is still running. By default the Consumer extends the lock for as long as
	// HandlerTimeout allows, if the service supports ChangeVisibility.
	NoExtend bool

	HandlerTimeout time.Duration // time limit for one handler; default 0: as long as its lock can be kept
	StopTimeout    time.Duration // how long handlers may continue after the context of Run has ended; default 30 s

	// RetryDelay returns how long a message stays invisible after its handler has failed. The default is 1 s, doubled with each
	// receive, up to 5 minutes. A negative result leaves the lock unchanged. If the service does not support ChangeVisibility, the
	// message is delivered again when its lock expires.
	//
	// A queue with a RetryDelay of its own adds its pause to this time. So for such a queue the default is 0, if the Consumer reads the
	// queue's settings: see Visibility.
	RetryDelay func(m *Message, err error) time.Duration
}

func (o ConsumerOptions) withDefaults() ConsumerOptions {
	setDefault(&o.Concurrency, 16)
	if o.Prefetch < 0 {
		o.Prefetch = 0
	} else {
		setDefault(&o.Prefetch, o.Concurrency)
	}
	setDefault(&o.Polls, 1)
	setDefault(&o.Settlers, 2)
	setDefault(&o.Batch, MaxBatch)
	o.Batch = min(o.Batch, MaxWide)
	setDefault(&o.Wait, 10*time.Second)
	setDefault(&o.StopTimeout, 30*time.Second)
	return o
}

// retryDelay returns how long a message stays locked after its handler has failed; see ConsumerOptions.RetryDelay.
func (c *Consumer) retryDelay(d *delivery) time.Duration {
	switch {
	case c.o.RetryDelay != nil:
		return c.o.RetryDelay(d.m, d.err)
	case c.queueBackoff:
		return 0
	}
	return min(time.Second<<min(max(d.m.DequeueCount-1, 0), 20), 5*time.Minute)
}

// Consumer receives messages from a queue and calls a Handler for each, several concurrently. It extends the messages' locks while
// handlers run, deletes processed messages in batches, and makes failed messages visible again.
//
// A message may be delivered more than once: after a handler has failed, after a lock could not be extended, and when a delete was
// lost. But two handlers never process it at the same time, provided that handlers stop when their contexts end. The Consumer counts
// a lock's time from when it sent the receive, which is before the service locked the message, and subtracts a margin for clock
// drift.
//
// The Consumer does not wait for the answer to a delete before it receives the next message, unless it does not use long polls or the
// queue has reached its MaxInFlight. So while deletes fail, it may hold up to Settlers times Batch processed messages in addition to
// Concurrency plus Prefetch.
//
// A FIFO queue delivers the next message of a group only after the previous one is deleted or dead-lettered. So the handlers process
// each group in order, with any Concurrency and Prefetch, and a failed message is retried before the later messages of its group.
//
//	receive ──► arrived ──► handlers ──► settlers: delete, or make visible again
//	                 locks: extend at half time, cancel contexts
type Consumer struct {
	q       *Queue
	handler Handler
	o       ConsumerOptions

	slots   chan struct{} // one token for each further message that the Consumer may hold
	arrived chan *delivery
	done    chan *delivery // deliveries that wait to be settled
	locks   locks

	reachedMaxInFlight atomic.Bool // the service has refused a receive, because the queue had too many locked messages

	visibility   time.Duration
	queueBackoff bool            // the queue is known to have a RetryDelay
	base         context.Context // parent of the handlers' contexts
	stop         context.CancelCauseFunc

	mu    sync.Mutex
	fatal error // why the Consumer cannot continue
}

// NewConsumer returns a Consumer for the queue. It does nothing until Run is called.
func (q *Queue) NewConsumer(h Handler, o ConsumerOptions) *Consumer {
	o = o.withDefaults()
	if _, http := q.c.carrier.(httpCarrier); http {
		o.Batch = min(o.Batch, MaxBatch)
	}
	return &Consumer{q: q, handler: h, o: o}
}

// Consume calls NewConsumer and then Run.
func (q *Queue) Consume(ctx context.Context, h Handler, o ConsumerOptions) error {
	return q.NewConsumer(h, o).Run(ctx)
}

// Run consumes messages until ctx ends, and then returns nil. If the service rejects a receive with a permanent error, such as
// ErrQueueNotExist or ErrSignature, Run returns that error. It retries all other failures, with a backoff of up to several seconds.
//
// When ctx ends, Run stops receiving. Running handlers have StopTimeout to finish. Prefetched messages are released, or are still
// handled if the service is known not to support ChangeVisibility. Run returns when all handlers have returned and their results
// have been reported to the service. It may be called only once.
func (c *Consumer) Run(ctx context.Context) error {
	if err := c.resolveVisibility(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	c.prepare(ctx)
	receiving, stopReceiving := context.WithCancel(ctx)
	defer stopReceiving()
	var pollers, handlers, settlers sync.WaitGroup
	for range c.o.Settlers {
		settlers.Go(c.settle)
	}
	for range c.o.Concurrency {
		c.startHandler(receiving, &handlers)
	}
	for range c.o.Polls {
		pollers.Go(func() {
			if err := c.poll(receiving); err != nil {
				c.fail(err)
				stopReceiving()
			}
		})
	}
	locked := make(chan struct{})
	go func() {
		defer close(locked)
		c.locks.run()
	}()

	pollers.Wait()
	stopTimer := time.AfterFunc(c.o.StopTimeout, func() { c.stop(ErrStopping) })
	close(c.arrived)
	handlers.Wait()
	stopTimer.Stop()
	close(c.done)
	settlers.Wait()
	c.locks.close()
	<-locked
	c.stop(ErrStopping)
	return c.fatal
}

// fail records why the Consumer cannot continue. Only the first error is kept.
func (c *Consumer) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fatal == nil {
		c.fatal = err
	}
}

// resolveVisibility determines the visibility timeout, from the options or from the queue's attributes. It returns nil if ctx ends
// first.
func (c *Consumer) resolveVisibility(ctx context.Context) error {
	c.visibility = c.o.Visibility
	for attempt := 0; c.visibility == 0; attempt++ {
		a, err := c.q.Attributes(ctx)
		switch needs := (*NeedsEndpointError)(nil); {
		case err == nil:
			c.visibility, c.queueBackoff = a.VisibilityTimeout, a.RetryDelay > 0
		case errors.As(err, &needs):
			c.visibility = 30 * time.Second
		case ctx.Err() != nil:
			return nil
		case !Temporary(err):
			return err
		default:
			c.logReceiveError(err)
			pause(ctx, attempt, err)
		}
	}
	c.visibility = time.Duration(wholeSeconds(c.visibility)) * time.Second
	return nil
}

// prepare creates the channels, the context and the lock table that Run needs.
func (c *Consumer) prepare(ctx context.Context) {
	held := c.o.Concurrency + c.o.Prefetch
	c.slots, c.arrived, c.done = make(chan struct{}, held), make(chan *delivery, held), make(chan *delivery, held)
	c.releaseSlots(held)
	c.base, c.stop = context.WithCancelCause(context.WithoutCancel(ctx))
	c.locks.init(c)
}

// poll receives messages until ctx ends or the service returns a permanent error.
func (c *Consumer) poll(ctx context.Context) error {
	ctx = withCallerWaiting(ctx) // locks are counted from the start of a receive, so a receive must not include a wait for a quota
	for failures, empty := 0, 0; ; {
		n := c.acquireSlots(ctx)
		if n == 0 {
			return nil
		}
		begun := time.Now()
		messages, err := c.q.ReceiveWith(ctx, ReceiveOptions{Max: n, Wait: c.wait(), Visibility: c.visibility})
		c.dispatch(messages, begun)
		c.releaseSlots(n - len(messages))
		switch {
		case len(messages) > 0:
			failures, empty = 0, 0
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, ErrNoMessage):
			failures = 0
			empty++
			if c.wait() == 0 { // the visibility timeout is too short for long polls, so back off
				pause(ctx, min(empty, 5), nil)
			}
		case !Temporary(err):
			return err
		case errors.Is(err, ErrTooMany) && !c.reachedMaxInFlight.Swap(true): // the receive may only have overtaken a delete
			pause(ctx, 0, err)
		default:
			c.logReceiveError(err)
			pause(ctx, failures, err)
			failures++
		}
	}
}

// logReceiveError logs a failed receive. Short waits for a rate quota are normal for a busy account, and are not logged.
func (c *Consumer) logReceiveError(err error) {
	if exceedsRate(err) && RetryAfter(err) < time.Second {
		return
	}
	c.q.c.log.Warn("the receive failed; retrying", "queue", c.q.name, "tried", "receive", "error", err)
}

// wait returns how long a receive may wait, in whole seconds.
func (c *Consumer) wait() time.Duration {
	return min(c.o.Wait, maxWait, c.visibility/3).Truncate(time.Second)
}

// acquireSlots waits until the Consumer may hold another message, and takes up to Batch free slots. It returns their number, or 0
// when ctx ends.
func (c *Consumer) acquireSlots(ctx context.Context) (n int) {
	if ctx.Err() != nil {
		return 0
	}
	select {
	case <-c.slots:
		n = 1
	case <-ctx.Done():
		return 0
	}
	for n < c.o.Batch {
		select {
		case <-c.slots:
			n++
			continue
		default:
		}
		break
	}
	return n
}

func (c *Consumer) releaseSlots(n int) {
	for range n {
		c.slots <- struct{}{}
	}
}

// dispatch registers the locks of received messages and queues the messages for the handlers. begun is when the receive was sent.
func (c *Consumer) dispatch(messages []Message, begun time.Time) {
	for i := range messages {
		d := &delivery{m: &messages[i], handle: messages[i].Handle, ends: begun.Add(c.visibility)}
		c.locks.add(d)
		c.arrived <- d
	}
}
