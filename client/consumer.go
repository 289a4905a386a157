package client

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// Handler processes one message. If it returns nil, the message is deleted. After an error, a panic or runtime.Goexit, the message
// is delivered again, and its trace shows the error; see ConsumerOptions.NoErrorReports. A nil pointer of an error type
// counts as an error, as everywhere in Go.
//
// ctx is cancelled when the message's lock is lost (cause ErrLockLost), when HandlerTimeout has passed (ErrHandlerTimeout), or when
// the Consumer is stopping and StopTimeout has passed (ErrStopping). The handler must then stop processing the message and return
// soon, because another consumer may have received the message. Its result may no longer take effect.
//
// ctx.Deadline reports when HandlerTimeout ends. ctx.Err is context.Canceled for all three causes.
type Handler func(ctx context.Context, m *Message) error

// The causes with which a Handler's context is cancelled; see context.Cause.
var (
	ErrLockLost       = errors.New("the lock on the message was lost")
	ErrHandlerTimeout = errors.New("the handler ran longer than ConsumerOptions.HandlerTimeout")
	ErrStopping       = errors.New("the consumer is stopping")
)

// ConsumerOptions configures a Consumer. Zero values select the defaults. Most programs set only Concurrency.
type ConsumerOptions struct {
	Concurrency int // number of concurrent handlers; default 16

	// Prefetch is the number of received messages that may wait for a handler; negative: none. By default it is
	// Concurrency, and grows during a backlog to about 10 ms of the handlers' work, until the Consumer holds 1,000
	// messages or 32 MiB. A crash delays these messages by a visibility timeout, and costs each one receive. So the
	// prefetch grows only for first deliveries, and not in a queue that allows fewer than three receives.
	Prefetch int

	// Polls is the number of concurrent receives, each a long poll for up to Batch messages. By default the Consumer has
	// one long poll, and adds receives during a backlog, unless Concurrency is 1. Over HTTP it adds at most six,
	// because each needs a connection.
	Polls int

	// Settlers limits the concurrent requests that delete or return up to Batch messages each. By default there are two,
	// and more while full batches are waiting: over HTTP at most six.
	Settlers int

	// Batch is the maximum number of messages per request. It is also limited by Concurrency plus Prefetch. Every service
	// accepts MaxBatch, and cmq accepts MaxWide. By default requests start with MaxBatch messages, and grow up to
	// the service's limit during a backlog.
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

	// HandlerTimeout is the time limit for one handler; negative: none. The default is 30 minutes or the visibility
	// timeout, whichever is longer. At the limit the handler's context ends, and the handler counts as failed.
	HandlerTimeout time.Duration

	StopTimeout time.Duration // how long handlers may continue after the context of Run has ended; default 30 s

	// RetryDelay returns how long a message stays invisible after its handler has failed. The default is 1 s, doubled with each
	// receive, up to 5 minutes. A negative result leaves the lock unchanged. If the service does not support ChangeVisibility, the
	// message is delivered again when its lock expires.
	//
	// A queue with a RetryDelay of its own adds its pause to this time. So for such a queue the default is 0, if the Consumer reads the
	// queue's settings: see Visibility.
	RetryDelay func(m *Message, err error) time.Duration

	// NoErrorReports stops the Consumer from sending the errors and panics of handlers to the service. By default it adds
	// their first 256 bytes to the message's trace, if the Client has an HTTP endpoint and the service supports it. A
	// dead letter then has the last of them. The text of GiveUp goes to the dead letter in any case.
	//
	// Reports are sent in the background, and dropped if they fail or pile up. Only a retry without a delay and the end
	// of Run wait for them, for at most 200 ms.
	NoErrorReports bool
}

// defaultHandlerTimeout is the shortest default of ConsumerOptions.HandlerTimeout.
const defaultHandlerTimeout = 30 * time.Minute

func (o ConsumerOptions) withDefaults() ConsumerOptions {
	setDefault(&o.Concurrency, 16)
	if o.Prefetch < 0 {
		o.Prefetch = 0
	} else {
		setDefault(&o.Prefetch, o.Concurrency)
	}
	o.Polls, o.Settlers = max(o.Polls, 0), max(o.Settlers, 0)
	o.Batch = min(max(o.Batch, 0), MaxWide)
	if o.Concurrency == 1 { // receives could overtake each other, and a single handler expects the queue's order
		setDefault(&o.Polls, 1)
	}
	setDefault(&o.Wait, 10*time.Second)
	setDefault(&o.StopTimeout, 30*time.Second)
	return o
}

// retryDelay returns how long a message stays locked after its handler has failed; see ConsumerOptions.RetryDelay.
func (c *Consumer) retryDelay(d *delivery) time.Duration {
	switch {
	case c.o.RetryDelay != nil:
		return c.o.RetryDelay(&d.m, d.err)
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
// During a backlog the Consumer receives a new message as soon as it has processed one, so that a long round trip leaves
// no handler idle. It also takes MaxBatch further messages in each round trip, until it holds Concurrency plus Prefetch.
// Because it takes no more than that, several consumers share a small backlog. If a message has waited for a handler
// for a visibility timeout, the Consumer releases all waiting messages, and receives no more until a handler is free.
//
// The Consumer does not wait for the answer to a delete before it receives the next message, unless it does not use long polls or the
// queue has reached its MaxInFlight. So while deletes fail, it may also hold processed messages: at most Settlers times
// Batch, or by default twice the sum of Concurrency and Prefetch.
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

	locks   locks
	reports reporter
	tasks   sync.WaitGroup // the goroutines that receive, run handlers and settle
	buffers sync.Pool      // of *[]Message, empty and zeroed; a receive's messages are copied into their deliveries

	reachedMaxInFlight atomic.Bool // the service has refused a receive, because the queue had too many locked messages
	narrow             atomic.Bool // the service has refused a request for more than MaxBatch messages

	unsettled atomic.Int64 // messages whose settlers have given up because requests had ended

	outage outage // of receives

	visibility     time.Duration
	handlerTimeout time.Duration // negative: none
	queueBackoff   bool          // the queue is known to have a RetryDelay

	receiving context.Context // ends when the Consumer begins to stop
	base      context.Context // ends StopTimeout later
	requests  context.Context // for receives and settlers; see timeRequestsLocked for its end
	endless   context.Context // has the values of Run's context, and never ends

	mu        sync.Mutex
	slots     slots
	growth    growth
	watch     *time.Timer // calls checkWaiting
	watching  bool        // watch is running
	slotFreed sync.Cond   // wakes the long polls that wait for a slot
	starved   int         // the number of those polls
	polls     int         // goroutines that make long polls
	arrived   []*delivery // wait for a handler, oldest first
	done      []*delivery // wait to be settled, oldest first
	workers   int         // goroutines that run handlers; at most Concurrency
	starting  bool        // one of the workers has not looked for its first message yet
	receivers int         // goroutines that replace processed messages
	settlers  int         // goroutines that settle
	settling  int         // the deliveries that they have
	deleting  int         // those of them whose slots are released already
	fatal     error       // why the Consumer cannot continue
	stop      stopTimer
}

// NewConsumer returns a Consumer for the queue. It does nothing until Run is called.
func (q *Queue) NewConsumer(h Handler, o ConsumerOptions) *Consumer {
	return &Consumer{q: q, handler: h, o: o.withDefaults(), growth: growth{off: o.Prefetch != 0}}
}

// Consume calls NewConsumer and then Run.
func (q *Queue) Consume(ctx context.Context, h Handler, o ConsumerOptions) error {
	return q.NewConsumer(h, o).Run(ctx)
}

// Run consumes messages until ctx ends, and then returns nil. If the service rejects a receive with a permanent error, such as
// ErrQueueNotExist or ErrSignature, Run returns that error. It retries all other failures, with a backoff of up to several seconds.
//
// When ctx ends, Run stops receiving. Running handlers have StopTimeout to finish. An open long poll gets a round trip
// and 200 ms to return its messages. The prefetched messages are then released, or are still handled if the service is
// known not to support ChangeVisibility.
//
// Run always waits for its handlers, and returns when their results have been reported to the service. It gives that up
// five seconds after the last handler, but not before StopTimeout has passed, and logs how many messages are unsettled.
// It may be called only once.
func (c *Consumer) Run(ctx context.Context) error {
	if err := c.resolveTimeouts(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	c.watch = time.AfterFunc(maxGrownWait, c.checkWaiting)
	c.watch.Stop() // watchWaitingLocked starts it
	defer c.watch.Stop()
	receiving, stopReceiving := context.WithCancel(ctx)
	defer stopReceiving()
	c.receiving, c.endless = receiving, context.WithoutCancel(ctx)
	requests, cancelRequests := context.WithCancel(c.endless)
	defer cancelRequests()
	base, cancelBase := context.WithCancel(requests)
	defer cancelBase()
	c.requests, c.base = requests, base
	c.slots.usual = c.o.Concurrency + c.o.Prefetch
	c.slots.free = c.slots.usual
	c.slots.repeated.limit = c.slots.usual
	c.slots.last.limit = c.maxLastDeliveries()
	c.slotFreed.L = &c.mu
	c.locks.init(c)
	c.locks.work.Go(c.locks.run)
	c.reports.q, c.reports.ctx, c.reports.off = c.q, base, c.o.NoErrorReports
	polling, cancelPolls := context.WithCancel(requests)
	defer cancelPolls()
	c.polls = max(c.o.Polls, 1)
	for range c.polls {
		c.tasks.Go(func() {
			defer c.pollEnded()
			if err := c.poll(polling); err != nil {
				c.fail(err)
				stopReceiving()
			}
		})
	}

	<-receiving.Done()
	c.finish(cancelPolls, cancelBase, cancelRequests)
	return c.fatal
}

// batch returns the maximum number of messages in one request.
func (c *Consumer) batch() int {
	switch {
	case c.o.Batch > 0:
		return min(c.o.Batch, c.q.c.carrier.maxPerRequest())
	case c.narrow.Load():
		return MaxBatch
	}
	return c.q.c.carrier.maxPerRequest()
}

// maxRequests returns the limit for the receives that replace processed messages, and for the settlers.
func (c *Consumer) maxRequests() int {
	switch {
	case c.q.c.tcp == nil:
		return maxHTTPRequests
	case c.batch() > MaxBatch:
		return maxWideRequests
	}
	return maxNarrowRequests
}

// maybeNarrow reports whether the service may have refused a request because n messages are too many. It then limits
// later requests to MaxBatch, unless the program has set Batch. Any permanent refusal counts, because other services have
// their own error codes. If the refusal has another cause, the next request fails too.
func (c *Consumer) maybeNarrow(n int, err error) bool {
	if err == nil || n <= MaxBatch || c.o.Batch > 0 {
		return false
	}
	refused := errors.As(err, new(*Error)) && !Temporary(err)
	if !refused || errors.Is(err, ErrNoMessage) || errors.As(err, new(*BatchError)) {
		return false
	}
	c.narrow.Store(true)
	return true
}

// advanceLocked starts the goroutines for all work that can begin. Each change of the state under c.mu ends with it. So
// no work is left when the last task has ended.
func (c *Consumer) advanceLocked() {
	c.maybeResumeLocked()
	c.maybeStartWorkerLocked()
	c.timeRequestsLocked()
	c.startSettlersLocked()
	c.startReceivesLocked()
}

// fail records why the Consumer cannot continue. Only the first error is kept.
func (c *Consumer) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fatal == nil {
		c.fatal = err
	}
}

// resolveTimeouts determines the visibility timeout and the handlers' timeout, from the options or from the queue's
// attributes. It returns nil if ctx ends first.
func (c *Consumer) resolveTimeouts(ctx context.Context) error {
	c.visibility = c.o.Visibility
	longest := defaultHandlerTimeout
	if c.visibility != 0 && c.o.HandlerTimeout == 0 { // such a program needs no permission to read the attributes
		briefly, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if a := c.readSettings(briefly); a != nil {
			longest = max(longest, a.VisibilityTimeout)
		}
	}
	for attempt := 0; c.visibility == 0; attempt++ {
		a, err := c.q.Attributes(ctx)
		switch needs := (*NeedsEndpointError)(nil); {
		case err == nil:
			c.visibility, c.queueBackoff = a.VisibilityTimeout, a.RetryDelay > 0
			c.growth.setSettings(a)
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
	c.handlerTimeout = cmp.Or(c.o.HandlerTimeout, max(longest, c.visibility))
	return nil
}
