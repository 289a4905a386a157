package node

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
)

// releaseWait is the time for two commits: that of an interrupted receive, and that of its release. If they take longer,
// the messages stay locked until their visibility timeout ends.
const releaseWait = 200 * time.Millisecond

// interruptedReceives delays a shutdown that has cancelled receives. Such a receive may have locked messages. The leader
// or the router releases them, but only while this node keeps its leaderships and its connections. The wait is fixed,
// because a leader on another node does not answer a cancelled request.
type interruptedReceives struct{ seen atomic.Bool }

// observe gets the outcome of each receive.
func (r *interruptedReceives) observe(err error) {
	if errors.Is(err, context.Canceled) {
		r.seen.Store(true)
	}
}

// waitAfter runs stop, and then waits for releaseWait if it has cancelled a receive.
func (r *interruptedReceives) waitAfter(ctx context.Context, c clock.Clock, stop func(context.Context) error) error {
	r.seen.Store(false)
	err := stop(ctx)
	if r.seen.Load() {
		_ = clock.Sleep(ctx, c, releaseWait) // the shutdown continues when ctx ends
	}
	return err
}
