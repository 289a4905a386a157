package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/sqsclient"
	"github.com/opencmq/cmq/internal/cli/worker/lambda"
	"github.com/opencmq/cmq/internal/delivery/pacing"
	"github.com/opencmq/cmq/internal/delivery/push"
)

const (
	defaultWait = 10 * time.Second // of a long poll
	maxWait     = 20 * time.Second // SQS's limit

	// minDefaultTimeout bounds the default for the timeout of a call, which is the visibility timeout. Lambda requires a function's timeout
	// to be within the visibility timeout, so that default suits every handler that has run there.
	minDefaultTimeout = time.Minute

	// cancelDelay lets a receive finish when the worker stops. If it were cancelled while its response is on the way, its messages would
	// stay locked, and would lose a receive.
	cancelDelay = 500 * time.Millisecond

	settlersPerLoop = 4 // a failed call needs up to three requests in a row

	receiveMargin  = 10 * time.Second // a node that exceeds the wait of a receive by this much is given up
	minOutagePause = 100 * time.Millisecond
	maxOutagePause = 2 * time.Second
)

// message is a received message, as far as the dispatcher needs it.
type message struct {
	id       string // as the handler sees it
	handle   string // for CMQ's API
	receives int
	receipt  *sqsclient.Message // if it was received through SQS
}

// handler is a Lambda handler or an HTTP service.
type handler interface {
	// await waits until the handler can take a call. It returns nil when ctx ends.
	await(ctx context.Context) call
	// delete deletes messages, with retries, and returns how many it could not delete.
	delete(ctx context.Context, messages []message) (left int, err error)
	// problem says why the handler cannot take calls, or is "".
	problem() string
	close()
}

// call is one call of a handler. The dispatcher uses its methods in this order.
type call interface {
	// receive receives at most limit messages, or none, and adds them to locks. It may return messages together with an error.
	receive(ctx context.Context, limit int, locks *locks) ([]message, error)
	// invoke passes a prefix of the received messages to the handler. If err is nil, all messages except those in failed have succeeded.
	invoke(ctx context.Context, messages []message) (failed map[string]bool, err error)
	end()
}

// errUnreachable marks a failure before the handler could see the messages. Their receives do not count.
var errUnreachable = errors.New("the handler cannot be reached")

// dispatcher drives a handler that can be down. Each of its Concurrency loops repeats these steps:
//
//	wait for the breaker ──► wait for the handler ──► receive ──► invoke ──► settle
//	                                                  └─ locks are extended ─┘
//
// Invariant: a message is deleted only if invoke has reported its success, or if the user's filter has rejected it.
type dispatcher struct {
	*Worker

	settlers sync.WaitGroup // settle failed calls, so that bad messages take no more of the handler's time than good ones
	settling chan struct{}  // has a token for each settler; if it is full, the loops wait

	oneReceive atomic.Bool // the queue's dead-letter policy, as last read, allows only one receive

	explaining  sync.Mutex // guards explainNext
	explainNext time.Time  // explainSlowdown does nothing before this time

	// These fields are set before the loops start.
	handler             handler
	settings            *client.Attributes // of the queue, at the start
	visibility, timeout time.Duration
	batchSize           int
}

// run dispatches messages until ctx ends, and then waits for the running calls.
func (d *dispatcher) run(ctx context.Context) error {
	defer d.serveStatus(d.problem)()
	d.repeat(ctx, func() (done bool, err error) {
		err = d.open(ctx)
		return err == nil, err
	})
	if d.handler == nil {
		return nil
	}
	defer d.handler.close()
	d.status.opened.Store(true)
	d.settling = make(chan struct{}, settlersPerLoop*d.config.Consumer.Concurrency)
	var loops sync.WaitGroup
	for range d.config.Consumer.Concurrency {
		loops.Go(func() {
			deletes := make(chan []message)
			defer close(deletes)
			loops.Go(func() {
				for messages := range deletes {
					d.delete(messages, &d.status.deleted)
				}
			})
			d.repeat(ctx, func() (done bool, err error) { return false, d.dispatch(ctx, deletes) })
		})
	}
	loops.Wait()
	d.settlers.Wait()
	return nil
}

// repeat calls step until it is done or ctx ends. It pauses after a temporary error, and stops the worker after any other error.
func (d *dispatcher) repeat(ctx context.Context, step func() (done bool, err error)) {
	pause := minOutagePause
	for {
		done, err := step()
		switch {
		case done || ctx.Err() != nil:
			return
		case err == nil:
			pause = minOutagePause
		case isTemporary(err):
			d.noteOutage(err)
			interrupt.SleepUntil(ctx, time.Now().Add(max(pause, client.RetryAfter(err))))
			pause = backoff.Next(pause, minOutagePause, maxOutagePause)
		default:
			d.fail(err)
		}
	}
}

// isTemporary classifies the errors of both clients.
func isTemporary(err error) bool {
	if renewal, ok := errors.AsType[*client.CredentialsError](err); ok {
		return !renewal.Permanent
	}
	if refusal, ok := errors.AsType[*sqsclient.Error](err); ok && refusal.Code == "ExpiredToken" { // the next request gets new credentials
		return true
	}
	return client.Temporary(err) || sqsclient.IsTemporary(err) || errors.Is(err, context.DeadlineExceeded)
}

// open reads the queue's settings, and starts the handler.
func (d *dispatcher) open(ctx context.Context) error {
	settings, err := d.q.Attributes(ctx)
	if err != nil {
		return err
	}
	d.settings = settings
	d.oneReceive.Store(isLastReceive(settings.DeadLetter, 1))
	d.visibility = max(cmp.Or(d.config.Consumer.Visibility, settings.VisibilityTimeout), time.Second).Round(time.Second)
	d.timeout = cmp.Or(d.config.Consumer.HandlerTimeout, max(d.visibility, minDefaultTimeout))
	if d.config.Post != nil {
		d.handler, d.batchSize = &poster{d, d.config.Post.newWebClient(2 * d.timeout)}, 1 // the dispatcher's timeout ends first
	} else {
		function, err := openFunction(ctx, d)
		if err != nil {
			return err
		}
		d.handler, d.batchSize = function, d.config.Lambda.BatchSize
	}
	d.noteOutage(nil)
	return nil
}

// dispatch makes at most one call of the handler. Its error is that of the receive.
//
// The loop's second goroutine reads deletes, so that the cluster can store a delete together with the next receive.
func (d *dispatcher) dispatch(ctx context.Context, deletes chan<- []message) error {
	limit := min(d.batchSize, cmp.Or(d.config.MaxMessages, d.batchSize))
	d.explainSlowdown(ctx)
	probe := d.breaker.await(ctx)
	if probe {
		defer d.breaker.endProbe()
		limit = 1
	}
	call := d.handler.await(ctx)
	if call == nil {
		return nil
	}
	defer call.end()
	locks := &locks{d: d}
	defer locks.stop()
	messages, err := call.receive(ctx, limit, locks)
	admitted := 0
	isHeld := probe && len(messages) > 0 && messages[0].receives > 1 && d.breaker.maybeHold()
	if ctx.Err() == nil && !isHeld {
		admitted = d.admit(len(messages))
	}
	d.release(messages[admitted:])
	if admitted == 0 {
		return err
	}
	deletes <- d.process(call, messages[:admitted], locks, probe)
	// A receive that overtakes the delete must not find the queue at its limit, because it would then pause.
	if limit := d.settings.MaxInFlight; limit > 0 && limit < 2*d.batchSize*d.config.Consumer.Concurrency {
		deletes <- nil // waits for the delete
	}
	return err
}

// poll runs one receive, which may wait for at most limit. See cancelDelay for what happens when ctx ends.
func (d *dispatcher) poll(ctx context.Context, limit time.Duration, receive func(ctx context.Context, wait time.Duration) error) error {
	if ctx.Err() != nil {
		return nil
	}
	wait := min(cmp.Or(d.config.Consumer.Wait, defaultWait), limit, maxWait)
	wait = (wait + time.Second - 1).Truncate(time.Second)
	request, cancel := context.WithTimeout(d.killCtx, wait+receiveMargin)
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(cancelDelay, cancel) })()
	err := receive(request, wait)
	if ctx.Err() != nil {
		return nil
	}
	if err == nil {
		d.noteOutage(nil)
	}
	return err
}

// process invokes the handler, and returns the messages that have succeeded. It settles the others.
func (d *dispatcher) process(call call, messages []message, locks *locks, probe bool) (succeeded []message) {
	ctx, cancel := context.WithTimeoutCause(d.killCtx, d.timeout, fmt.Errorf("the handler did not respond within %v (--exec-timeout)", d.timeout))
	defer cancel()
	endCall := d.status.beginCall()
	failed, err := call.invoke(ctx, messages)
	endCall()
	locks.stop()
	switch {
	case errors.Is(err, errUnreachable) || errors.Is(err, lambda.ErrRuntimeGone):
		d.noteResult(pacing.Outcome{Result: pacing.Unreached, Probe: probe}, messages[0].id, err)
		d.release(messages)
		return nil
	case err != nil && d.killCtx.Err() != nil:
		d.retry(messages, 0)
		return nil
	}
	succeeded, unsuccessful := partition(messages, failed)
	if err != nil {
		succeeded, unsuccessful = nil, messages
	}
	outcome := pacing.Outcome{Result: resultOfCall(err), Retry: messages[0].receives > 1, Probe: probe}
	outcome.HasRetryAfter = retryAfter(err) > 0
	outcome.SlowProbes = d.oneReceive.Load()
	d.noteResult(outcome, messages[0].id, err)
	if len(unsuccessful) > 0 {
		d.settling <- struct{}{}
		d.settlers.Go(func() {
			d.settleFailed(unsuccessful, cmp.Or(err, errReported))
			<-d.settling
		})
	}
	return succeeded
}

// resultOfCall classifies the error of a call that has reached the handler.
func resultOfCall(err error) pacing.Result {
	response, isResponse := errors.AsType[*push.Failure](err)
	switch {
	case err == nil:
		return pacing.Succeeded
	case isResponse:
		return pacing.OfStatus(response.Status)
	case errors.Is(err, lambda.ErrNoEnvelope), errors.Is(err, errTaskPath):
		return pacing.Rejected
	}
	return pacing.Failed
}

var errReported = errors.New("the handler listed the message in batchItemFailures")
