package messagecmd

import (
	"context"
	"fmt"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/app"
)

// This file makes the job that follows a preview do what the preview has shown.

// checkNoJobRuns fails if the queue is known to have an unfinished job. A key may lack the permission to list jobs.
func checkNoJobRuns(ctx context.Context, c *client.Client, q *client.Queue) error {
	last, err := jobOf(ctx, c, q.Name())
	if err != nil || (last.Over() && last.Leaving == 0) {
		return nil
	}
	return advice.Error{
		Err:    fmt.Errorf("another job is running on queue %s", q.Name()),
		Advice: "nothing was done; wait until it has ended, or cancel it with: cmq job cancel " + q.Name(),
	}
}

// endSelection restricts the filter to the messages that the queue has now. Filters have whole seconds, so it waits for
// the next one. It also looks at the newest message, because this machine's clock may be behind the servers'.
func (m *jobRunner) endSelection(ctx context.Context, a *app.App, q *client.Queue) {
	now := a.Now()
	if !m.Until.IsZero() && !m.Until.After(now) {
		return
	}
	end := now.Truncate(time.Second).Add(time.Second)
	select {
	case <-time.After(end.Sub(now)):
	case <-ctx.Done():
	}
	tail := client.PeekOptions{State: client.StateReady, NewestFirst: true, Max: 1, MaxBody: 1}
	page, err := q.Peek(ctx, tail)
	if err == nil && len(page.Messages) > 0 && !page.Messages[0].Enqueued.Before(end) {
		end = page.Messages[0].Enqueued.Truncate(time.Second).Add(time.Second)
	}
	if m.Until.IsZero() || end.Before(m.Until) {
		m.Until = end
		m.Which.Until = end
	}
}

// checkNotGrown fails if a deletion would now take more messages than its preview has counted. Despite endSelection,
// that happens if messages have become due, were returned by a consumer, or were moved into the queue.
func (m *jobRunner) checkNotGrown(ctx context.Context, c *client.Client, q *client.Queue) error {
	n := 0
	err := m.eachMatch(ctx, c, q, func(msg client.PeekedMessage, _ string) bool {
		if msg.State == client.StateReady || msg.WaitsForRetry {
			n++
		}
		return true
	})
	if err != nil || n <= m.previewed {
		return err
	}
	return advice.Error{
		Err:    fmt.Errorf("the command now selects %d messages, not %d", n, m.previewed),
		Advice: "nothing was deleted; run it again",
	}
}
