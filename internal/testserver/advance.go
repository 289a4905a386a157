package testserver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/node"
)

const (
	// advanceTimeout limits an Advance in real time. errStillBusy names the causes that make it take that long.
	advanceTimeout = time.Minute
	// Some work repeats without end, such as the retries of a transfer to a full queue. So only the first exactSteps jumps stop at the next
	// scheduled work. At most coarseSteps larger jumps cover the rest of the time, and may pass scheduled work. A subscription
	// whose endpoint fails for a whole day needs about 6,000 steps, because it looks for new messages every 30 seconds.
	exactSteps, coarseSteps = 20_000, 500
)

var errStillBusy = errors.New("the server was busy for a minute, probably with a push endpoint that answers slowly, " +
	"with a constant flow of messages, or with constant changes to queues and topics")

// Advance moves the clock of the nodes ahead by d, and returns when they have done all work that became due.
//
// One jump would give wrong results. If a message's last lock ends after 12 hours and its retention after 4 days, one jump of 5 days would
// let it expire instead of dead-lettering it. So the clock jumps from one piece of work to the next, and only while the nodes are idle.
// Advance waits for sweeps, transfers, status queries, push deliveries and job steps that are due. It does not wait for clients.
func Advance(ctx context.Context, c *clock.Offset, d time.Duration, nodes ...*node.Node) error {
	ctx, cancel := context.WithTimeout(ctx, advanceTimeout)
	defer cancel()
	left := d
	for step := 0; ; step++ {
		next, err := awaitIdle(ctx, c, nodes)
		if err != nil {
			if errors.Is(err, context.DeadlineExceeded) {
				err = errStillBusy
			}
			return fmt.Errorf("the clock has advanced by only %v of %v: %w", d-left, d, err)
		}
		if left == 0 {
			return nil
		}
		jump := left
		if next != 0 {
			jump = min(next, left)
		}
		if step >= exactSteps {
			jump = max(jump, left/time.Duration(exactSteps+coarseSteps-step))
		}
		c.Jump(jump)
		left -= jump
	}
}

// awaitIdle waits until the nodes have no work that is due. It returns the time until more work is due, or 0 if none is scheduled.
//
// Each round waits for the clock's tasks and for one iteration of each replica set's event loop. A few rounds are normally enough. If
// more are needed, as during an election, awaitIdle pauses between them.
func awaitIdle(ctx context.Context, c *clock.Offset, nodes []*node.Node) (next time.Duration, err error) {
	for round := 0; ctx.Err() == nil; round++ {
		work, err := timedWork(ctx, c, nodes)
		if err != nil || !work.Busy {
			return work.Next, err
		}
		if round >= 10 {
			clock.Wait(ctx, clock.Real(), time.Millisecond, nil)
		}
	}
	return 0, ctx.Err()
}

// timedWork starts the work that is due in the replica sets, and combines their state with the state of the clock's tasks.
//
// Replica sets start tasks, and tasks write to replica sets. So the nodes are idle only if no task ran while the sets were queried. A
// blocked task is a push worker in a long poll, and its key is the polled shard. It is idle only if the set has not answered that poll.
// The same applies to the task that polls for the status queries of a transactional queue.
func timedWork(ctx context.Context, c *clock.Offset, nodes []*node.Node) (all engine.TimedWork, err error) {
	before := c.AwaitTasks(ctx)
	var pushed []api.ShardID
	for _, key := range before.Blocked {
		if key != frontend.QueryPollKey {
			pushed = append(pushed, api.ShardID(key))
		}
	}
	queryPolls := len(before.Blocked) - len(pushed)
	for _, n := range nodes {
		work, err := n.RunTimedWork(ctx, pushed)
		if err != nil {
			return all, err
		}
		all.Add(work)
	}
	after := c.Tasks()
	tasksRan := before.Running || after.Running || before.Resumes != after.Resumes
	all.Add(engine.TimedWork{Busy: tasksRan || all.Polled < len(pushed) || all.QueryPolls < queryPolls, Next: after.Next})
	return all, nil
}
