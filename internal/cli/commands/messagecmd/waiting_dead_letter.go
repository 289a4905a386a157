package messagecmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cli/advice"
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

// checkNoDeadLettersStay follows a deletion of the waiting messages that which selects. It fails if such dead letters
// cannot leave the subscription, because they count as undelivered, and the deletion has spared them.
func checkNoDeadLettersStay(ctx context.Context, t *client.Topic, name string, which client.PeekOptions) error {
	if which.Until.Unix() <= 0 { // a peek would read that as no limit
		return nil
	}
	for attempt := range backoff.Attempts(ctx, clock.Real(), 10*time.Millisecond, time.Second) {
		// A subscription that delivers to a queue lists its dead letters as ready.
		if !hasMessage(ctx, t, name, client.StateDead, which) && !hasMessage(ctx, t, name, client.StateReady, which) {
			return nil
		}
		if attempt == transferChecks {
			return advice.Error{
				Err: errors.New("the subscription still has messages that are on their way to its dead-letter queue " +
					"or another queue; they can be deleted only there"),
				Advice: "on a full disk, start a consumer of the dead-letter queue, or free or add disk space",
			}
		}
	}
	return ctx.Err()
}

// hasMessage reports whether a peek finds a message in this state that look selects. It returns false if
// the peek fails, as for a key without that permission.
func hasMessage(ctx context.Context, t *client.Topic, name, state string, look client.PeekOptions) bool {
	look.State = state
	look.Max = 1
	look.MaxBody = 1
	for {
		page, err := t.Peek(ctx, name, look)
		if err != nil {
			return false
		}
		if len(page.Messages) > 0 || page.Next == "" {
			return len(page.Messages) > 0
		}
		look.Position = page.Next
	}
}

func peekByID(ctx context.Context, c *client.Client, source, id string) (*client.PeekPage, error) {
	options := client.PeekOptions{ID: id, MaxBody: 1}
	if topic, subscription, is := strings.Cut(source, "/"); is {
		return c.Topic(topic).Peek(ctx, subscription, options)
	}
	return c.Queue(source).Peek(ctx, options)
}
