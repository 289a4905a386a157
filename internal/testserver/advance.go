package testserver

import (
	"context"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/node"
)

const (
	// advanceTimeout limits an Advance in real time. Only a slow push endpoint or constant heavy traffic makes it take that long.
	advanceTimeout = time.Minute
	// Some work repeats without end, such as the retries of a transfer to a full queue. So only the first exactSteps steps follow the
	// work exactly, and the rest of the time is covered in at most coarseSteps more steps.
	exactSteps, coarseSteps = 2000, 500
)

// Advance moves the clock of the nodes ahead by d, and returns when they have done all work that became due.
//
// One jump would give wrong results. A message whose last lock ends after 12 hours must reach its dead-letter queue then, and not
// expire after 4 days in its first queue. So the clock jumps from one piece of work to the next, and only while the nodes are idle.
// Advance waits for sweeps, transfers, jobs and push deliveries. It does not wait for clients.
func Advance(ctx context.Context, c *clock.Offset, d time.Duration, nodes ...*node.Node) error {
	ctx, cancel := context.WithTimeout(ctx, advanceTimeout)
	defer cancel()
	left := d
	for step := 0; ; step++ {
		next, err := awaitIdle(ctx, c, nodes)
		if err != nil {
			return fmt.Errorf("the clock has advanced by only %v of %v, because the server is still busy, probably with a push endpoint that "+
				"answers slowly, or with a constant flow of messages: %w", d-left, d, err)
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
// Each round waits for the tasks and for one turn of each set, and a set normally needs a few turns. If it needs many, as during an
// election, awaitIdle pauses between the rounds.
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
// Sets start tasks, and tasks change sets. So the nodes are idle only if no task has run from before the first set was asked until after
// the last. A task that is blocked in a long poll is idle only if its set still has that poll.
func timedWork(ctx context.Context, c *clock.Offset, nodes []*node.Node) (all engine.TimedWork, err error) {
	before := c.AwaitTasks(ctx)
	pushed := make([]api.ShardID, len(before.Blocked))
	for i, key := range before.Blocked {
		pushed[i] = api.ShardID(key)
	}
	for _, n := range nodes {
		work, err := n.RunTimedWork(ctx, pushed)
		if err != nil {
			return all, err
		}
		all.Add(work)
	}
	after := c.Tasks()
	tasksRan := before.Running || after.Running || before.Resumes != after.Resumes
	all.Add(engine.TimedWork{Busy: tasksRan || all.Polled < len(pushed), Next: after.Next})
	return all, nil
}
