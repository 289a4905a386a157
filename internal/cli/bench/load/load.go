// Package load is the project's load generator: workers, pacing and statistics. cmq bench, test/bench and test/bench/peers all use it.
//
// A Spec lists producers and consumers, which are small drivers for one protocol; sdk.go has those of the Go SDK. Start runs them until
// they are stopped, and Complete until a number of messages has passed.
package load

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// Producer sends messages. One goroutine uses it.
type Producer interface {
	// Send sends one request, and calls done once, from any goroutine, with its outcome. bodies does not change until then.
	Send(ctx context.Context, bodies []string, done func(error))
}

// Consumer receives messages. One goroutine uses it.
type Consumer interface {
	// Receive returns the available messages, or nil if none has arrived within about a second.
	Receive(ctx context.Context) (Batch, error)
}

// Batch is the result of a receive. It is valid until the next receive.
type Batch interface {
	Len() int
	Body(i int) string
	// Delete returns when the service has confirmed the delete or, if its protocol has no confirmation, when the request is sent.
	Delete(ctx context.Context) error
}

// SendFunc is a Producer that waits for each response.
type SendFunc func(ctx context.Context, bodies []string) error

// Send implements Producer.
func (f SendFunc) Send(ctx context.Context, bodies []string, done func(error)) { done(f(ctx, bodies)) }

// Spec describes a load. Each producer and each consumer gets a goroutine.
type Spec struct {
	Producers []Producer
	Window    int   // unanswered requests of each producer; 0 means 1
	Batch     int   // messages in a send; 0 means 1
	Size      int   // bytes of a body
	Stamp     bool  // each body begins with its send time, for Period.EndToEnd; Size must be at least StampSize
	Sends     int64 // the producers end after this many messages; 0: no limit

	// Without a Rate, a producer sends whenever its window has room (a closed loop). With a Rate, each request has a planned time, from
	// which its latency counts (an open loop).
	Rate   float64 // messages a second
	Random bool    // the pauses are exponentially distributed, as with many independent clients, instead of equal
	Shed   bool    // a request that is due while the window is full is dropped instead of delayed
	AtMost bool    // the rate is only a limit: producers do not catch up, and latency counts from the actual send

	StampPlanned bool // Stamp uses the planned time, so that Period.EndToEnd includes the delay of a late send

	Consumers []Consumer
	Receives  int64         // the load ends once at least this many messages are deleted; 0: no limit
	Idle      time.Duration // a consumer ends when it has found no message for this long; 0: never

	RetryAfter func(error) time.Duration // if not nil, how long the service asks a worker to pause after an error
}

// AtOnce is the Spec.Idle with which a consumer ends after its first empty receive.
const AtOnce = time.Nanosecond

// errorPause keeps workers from calling an unavailable service in a tight loop.
const errorPause = 10 * time.Millisecond

// Run is a running load. Its methods are safe for concurrent use.
type Run struct {
	spec        Spec
	stopOnError bool
	text        string // random letters, from which the bodies are cut
	cancel      context.CancelFunc

	rate     atomic.Uint64 // Spec.Rate, as the bits of a float64
	claimed  atomic.Int64  // messages that producers have begun to send
	deleted  atomic.Int64
	ending   context.Context // ends when the workers must begin no further request
	end      context.CancelFunc
	returned chan struct{} // closed when all workers have returned

	mu     sync.Mutex
	period *Period
}

// Start starts the load and its first period. The caller must call Stop or Finish.
func Start(ctx context.Context, s Spec) *Run { return start(ctx, s, false) }

// Complete runs a load until it ends by its limits, or until a request fails. The period ends with the last successful request.
func Complete(ctx context.Context, s Spec) (*Period, error) {
	r := start(ctx, s, true)
	<-r.returned
	r.Stop()
	p := r.Take()
	p.Trim()
	if p.FirstError == nil {
		return p, ctx.Err()
	}
	return p, p.FirstError
}

func start(ctx context.Context, s Spec, stopOnError bool) *Run {
	s.Window, s.Batch = max(s.Window, 1), max(s.Batch, 1)
	r := &Run{spec: s, stopOnError: stopOnError, text: randomText(s.Size + bodyOffsets), returned: make(chan struct{}), period: newPeriod()}
	ctx, r.cancel = context.WithCancel(ctx)
	r.ending, r.end = context.WithCancel(ctx)
	r.SetRate(s.Rate)
	var workers sync.WaitGroup
	shared := newSchedule(r, 1) // equal pauses: any free producer sends the next request
	for _, p := range s.Producers {
		plan := shared
		if s.Random {
			plan = newSchedule(r, len(s.Producers))
		}
		workers.Go(func() { r.produce(ctx, p, plan) })
	}
	for _, c := range s.Consumers {
		workers.Go(func() { r.consume(ctx, c) })
	}
	go func() {
		workers.Wait()
		r.end()
		close(r.returned)
	}()
	return r
}

// SetRate changes the rate of an open loop.
func (r *Run) SetRate(rate float64) { r.rate.Store(math.Float64bits(rate)) }

// Ended is closed when the load has reached its limits, or was stopped.
func (r *Run) Ended() <-chan struct{} { return r.ending.Done() }

// Stop cancels the requests in flight, and waits for the workers.
func (r *Run) Stop() {
	r.cancel()
	<-r.returned
}

// Finish is like Stop, but first gives the requests in flight up to 20 s to end.
func (r *Run) Finish() {
	r.end()
	defer time.AfterFunc(20*time.Second, r.cancel).Stop()
	<-r.returned
	r.cancel()
}

// Take ends the current period, returns it, and begins the next.
func (r *Run) Take() *Period {
	next := newPeriod()
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.period
	next.Begin = time.Now()
	p.End, r.period = next.Begin, next
	return p
}

// Counts returns the counts of the current period so far.
func (r *Run) Counts() Counts {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.period.Counts
}

func (r *Run) record(change func(*Period)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(r.period)
}

// produce sends until the load ends, and then waits for the responses.
func (r *Run) produce(ctx context.Context, p Producer, plan *schedule) {
	free := make(chan []string, r.spec.Window) // one list of bodies for each request that may be in flight
	for range r.spec.Window {
		free <- make([]string, r.spec.Batch)
	}
	for {
		bodies, planned := r.nextRequest(free, plan)
		if bodies == nil {
			break
		}
		n := r.claim()
		if n == 0 {
			free <- bodies
			break
		}
		for i := range n {
			bodies[i] = r.newBody(planned)
		}
		p.Send(ctx, bodies[:n], func(err error) {
			if err != nil {
				time.AfterFunc(r.fail(ctx, err), func() { free <- bodies })
				return
			}
			now := time.Now()
			r.record(func(p *Period) { p.addSend(n, planned, now) })
			free <- bodies
		})
	}
	for range r.spec.Window {
		select {
		case <-free:
		case <-ctx.Done():
			return
		}
	}
}

// nextRequest waits until a request is due and the window has room for it. bodies is nil if the load has ended.
func (r *Run) nextRequest(free chan []string, plan *schedule) (bodies []string, planned time.Time) {
	for r.spec.Shed {
		planned, ok := plan.await()
		if !ok {
			return nil, planned
		}
		select {
		case bodies = <-free:
			return bodies, planned
		default:
			r.record(func(p *Period) { p.Dropped += int64(r.spec.Batch) })
		}
	}
	select {
	case bodies = <-free:
	case <-r.ending.Done():
		return nil, planned
	}
	planned, ok := plan.await()
	if !ok {
		free <- bodies
		return nil, planned
	}
	return bodies, planned
}

// claim returns the number of messages of the next send, which is 0 once Spec.Sends is reached.
func (r *Run) claim() int {
	n := int64(r.spec.Batch)
	if r.spec.Sends > 0 {
		before := r.claimed.Add(n) - n
		n = min(n, max(0, r.spec.Sends-before))
	}
	return int(n)
}

// consume receives and deletes until the load ends, or until the consumer is idle.
func (r *Run) consume(ctx context.Context, c Consumer) {
	lastMessage := time.Now()
	for r.ending.Err() == nil {
		found, err := r.consumeBatch(ctx, c)
		switch {
		case err != nil:
			sleepUntil(r.ending, time.Now().Add(r.fail(ctx, err)))
		case found:
			lastMessage = time.Now()
		case r.spec.Idle > 0 && time.Since(lastMessage) >= r.spec.Idle:
			return
		}
	}
}

func (r *Run) consumeBatch(ctx context.Context, c Consumer) (found bool, err error) {
	asked := time.Now()
	b, err := c.Receive(ctx)
	if err != nil || b == nil || b.Len() == 0 {
		return false, err
	}
	received, n := time.Now(), b.Len()
	var ages []time.Duration
	if r.spec.Stamp {
		ages = agesOf(b, received)
	}
	if err := b.Delete(ctx); err != nil {
		return true, err
	}
	deleted := time.Now()
	r.record(func(p *Period) { p.addReceive(n, asked, received, deleted, ages) })
	if r.spec.Receives > 0 && r.deleted.Add(int64(n)) >= r.spec.Receives {
		r.end()
	}
	return true, nil
}

// fail counts an error, unless Stop caused it, and returns how long the worker must pause.
func (r *Run) fail(ctx context.Context, err error) time.Duration {
	if ctx.Err() != nil {
		return 0
	}
	r.record(func(p *Period) { p.addError(err) })
	if r.stopOnError {
		r.end()
		return 0
	}
	if r.spec.RetryAfter == nil {
		return errorPause
	}
	return max(errorPause, r.spec.RetryAfter(err))
}
