package worker

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/output"
)

const (
	settleTimeout = time.Minute // outlasts a change of leader
	settlePause   = 200 * time.Millisecond

	maxLoggedChars = 1000 // of a handler's error; about as much as a dead letter keeps
)

// locks extends the locks of the messages of one call, whenever a third of the visibility timeout has passed. It uses a timer and no
// goroutine, because most calls end before that.
//
// A lost lock does not end the call, because the handler may have deleted the message itself with its receipt handle.
// The cluster does not extend a lock whose timeout the handler has set.
type locks struct {
	d *dispatcher

	mu      sync.Mutex // held during an extension
	handles []string
	timer   *time.Timer // nil before the first message, and after stop
}

func (l *locks) add(m message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.handles = append(l.handles, m.handle)
	if l.timer == nil {
		l.timer = time.AfterFunc(l.d.visibility/3, l.extend)
	}
}

func (l *locks) extend() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer == nil {
		return
	}
	next := time.Now().Add(l.d.visibility / 3)
	ctx, cancel := context.WithTimeout(l.d.killCtx, min(l.d.visibility, settleTimeout))
	defer cancel()
	err := l.d.q.BatchRenew(ctx, l.handles, l.d.visibility)
	if client.Temporary(err) {
		next = time.Now()
	} else if err != nil && !isStale(err) && l.d.killCtx.Err() == nil {
		l.d.logf("the locks of %d message(s) could not be extended: %v", len(l.handles), err)
	}
	l.timer.Reset(max(time.Until(next), settlePause))
}

// stop waits for a running extension, which could otherwise overwrite the delay of a retry. It may be called again.
func (l *locks) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer != nil {
		l.timer.Stop()
		l.timer = nil
	}
}

// isStale reports whether a request was refused only for handles whose locks have ended.
func isStale(err error) bool {
	return errors.Is(err, client.ErrHandleInvalid) || errors.As(err, new(*client.BatchError))
}

// delete deletes messages, and adds those that are gone to a counter.
func (d *dispatcher) delete(messages []message, counter *atomic.Int64) {
	if len(messages) == 0 {
		return
	}
	left, err := d.handler.delete(d.killCtx, messages)
	counter.Add(int64(len(messages) - left))
	d.status.undeleted.Add(int64(left))
	if left > 0 {
		d.logf("%d message(s) were processed but could not be deleted, and may be delivered again: %v", left, err)
	}
}

// release returns messages that the handler has not seen, without counting their receives.
func (d *dispatcher) release(messages []message) {
	if d.settle("released", handlesOf(messages), d.q.BatchRelease) {
		d.status.released.Add(int64(len(messages)))
	}
}

func (d *dispatcher) retry(messages []message, delay time.Duration) {
	d.settle("given a retry delay", handlesOf(messages), func(ctx context.Context, handles []string) error {
		return d.q.BatchRetry(ctx, handles, delay)
	})
}

// settleFailed logs failed messages, and arranges their retries. It dead-letters a message after its last allowed receive, at once
// and with the reason "consumer".
func (d *dispatcher) settleFailed(failed []message, cause error) {
	policy, known := d.noteFailure(failed, cause.Error(), errorText(cause)+"; ")
	if known {
		d.oneReceive.Store(isLastReceive(policy, 1))
	}
	var exhausted []message
	for _, m := range failed {
		if isLastReceive(policy, m.receives) {
			exhausted = append(exhausted, m)
		} else if d.config.Post != nil { // Lambda leaves the lock alone, and some of its handlers set their own delay
			d.retry([]message{m}, d.postRetryDelay(m, cause))
		}
	}
	deadLetter := func(ctx context.Context, handles []string) error {
		return d.q.BatchDeadLetter(ctx, handles, cause.Error())
	}
	if d.settle("dead-lettered", handlesOf(exhausted), deadLetter) {
		d.status.deadLettered.Add(int64(len(exhausted)))
	}
}

// noteFailure reports the failure of messages with the text why, and logs a line for each that begins with logged. It
// returns the result of Worker.policy. The caller arranges the retries.
func (w *Worker) noteFailure(failed []message, why, logged string) (policy *client.DeadLetterPolicy, known bool) {
	w.reportFailure(handlesOf(failed), why)
	policy, known = w.policy()
	for _, m := range failed {
		w.logMessage(m, logged+nextStep(policy, m.receives))
	}
	return policy, known
}

// reportFailure counts failed messages, and adds the handler's error to their traces and their future dead letters. If
// that fails, only the log has the error.
func (w *Worker) reportFailure(handles []string, text string) {
	w.status.failed.Add(int64(len(handles)))
	ctx, cancel := context.WithTimeout(w.killCtx, commandGracePeriod)
	defer cancel()
	_ = retryTemporary(ctx, func(ctx context.Context) error { return w.q.BatchReportFailure(ctx, handles, text) })
}

func handlesOf(messages []message) []string {
	return output.Map(messages, func(m message) string { return m.handle })
}

// partition splits messages by whether their ids are listed.
func partition(messages []message, ids map[string]bool) (others, listed []message) {
	for _, m := range messages {
		if ids[m.id] {
			listed = append(listed, m)
		} else {
			others = append(others, m)
		}
	}
	return others, listed
}

// settle makes a request whose failure loses nothing, because the locks end by themselves. It reports whether the request succeeded.
func (d *dispatcher) settle(what string, handles []string, request func(ctx context.Context, handles []string) error) bool {
	if len(handles) == 0 {
		return true
	}
	// After the second signal the request still gets a moment, so that other consumers get the messages at once.
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer context.AfterFunc(d.killCtx, func() { time.AfterFunc(commandGracePeriod, cancel) })()
	err := retryTemporary(ctx, func(ctx context.Context) error { return request(ctx, handles) })
	if err != nil && !isStale(err) {
		d.logf("%d message(s) could not be %s, and stay in flight until their visibility timeout ends: %v", len(handles), what, err)
	}
	return err == nil
}

// retryTemporary repeats a request while it fails temporarily, for at most settleTimeout.
func retryTemporary(ctx context.Context, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for {
		err := request(ctx)
		if !client.Temporary(err) || interrupt.Sleep(ctx, max(settlePause, client.RetryAfter(err))) != nil {
			return err
		}
	}
}

// errorText returns a handler's error in a form that is safe to print.
func errorText(err error) string { return output.OneLine(err.Error(), maxLoggedChars) }
