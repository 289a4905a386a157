package notice

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/client"
)

// RunningReplays names the replays that miss the messages which leave a topic's rewind window.
func RunningReplays(ctx context.Context, t *client.Topic) (notices []string) {
	const unknown = "a running replay misses the deleted messages that it has not read yet"
	for offset, more := 0, true; more; {
		page, err := t.Subscriptions(ctx, client.ListOptions{Offset: offset, Limit: 50})
		if err != nil { // the key may lack the permission
			return append(notices, unknown)
		}
		for _, s := range page.Subscriptions {
			at, err := t.Subscription(ctx, s.Name)
			if err != nil {
				return append(notices, unknown)
			}
			if at.Replay.State == client.ReplayRunning {
				notices = append(notices, fmt.Sprintf("subscription %s is replaying, with %d messages left, "+
					"and misses the deleted messages that it has not read yet", s.Name, at.Replay.Remaining))
			}
		}
		offset += len(page.Subscriptions)
		more = len(page.Subscriptions) > 0 && offset < page.Total
	}
	return notices
}
