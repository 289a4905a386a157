package route

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// watch waits until a receive from the queue may find a message, and locks nothing. Reply.Ready is 0 after a timeout.
func (c *call) watch(ctx context.Context, q *api.Queue) (*api.Reply, error) {
	if q.Ordered() && len(q.Shards) > 1 { // a ready message may have to wait for another shard
		return &api.Reply{Ready: 1}, clock.Sleep(ctx, c.r.cfg.Clock, min(c.wait, orderedRecheckInterval))
	}
	group := c.r.pollGroups.join(c.r, q)
	defer c.r.pollGroups.leave(group)
	deadline := c.r.cfg.Clock.NewTimer(c.wait)
	defer deadline.Stop()
	w := &waiter{maxMessages: 1, wakeups: make(chan wakeup, 1)}
	group.addWaiter(w)
	defer group.removeWaiter(w)
	select {
	case woken := <-w.wakeups:
		woken.done <- false // the watcher backs off, or it would wake all waiters for one message
		return &api.Reply{Ready: 1}, nil
	case <-deadline.C():
		return &api.Reply{}, nil
	case <-group.ctx.Done():
		return nil, context.Cause(group.ctx)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
