package messagecmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cli/app"
)

// transferChecks is how often a command looks for a dead letter in its source. They take about 0.6 s together, which is
// enough for an ordinary transfer.
const transferChecks = 7

// warnIfWaiting prints a warning if a dead letter stays in its source. The change is already stored, so a peek that fails,
// as for a key without that permission, does not fail the command.
func warnIfWaiting(ctx context.Context, a *app.App, c *client.Client, source, id string) {
	for attempt := range backoff.Attempts(ctx, clock.Real(), 10*time.Millisecond, time.Second) {
		page, err := peekByID(ctx, c, source, id)
		if err != nil || len(page.Messages) == 0 || page.Messages[0].State != client.StateDead {
			return
		}
		if attempt == transferChecks {
			fmt.Fprintf(a.Stderr, "cmq: message %s is still in %s; it has not reached the dead-letter queue yet\n", id, source)
			return
		}
	}
}

func peekByID(ctx context.Context, c *client.Client, source, id string) (*client.PeekPage, error) {
	options := client.PeekOptions{ID: id, MaxBody: 1}
	if topic, subscription, is := strings.Cut(source, "/"); is {
		return c.Topic(topic).Peek(ctx, subscription, options)
	}
	return c.Queue(source).Peek(ctx, options)
}
