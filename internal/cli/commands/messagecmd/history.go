package messagecmd

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/app"
)

const historyHelp = "\nIn place of a subscription's name, " + client.TopicHistory +
	" means the messages in the topic's rewind window."

// noteHistory follows a deletion from the named subscription or from the history. It says where the messages can still
// be. id is empty if many were deleted. The note is optional, because the key may not be allowed to read the topic.
func noteHistory(ctx context.Context, a *app.App, t *client.Topic, name, id string) {
	if name == client.TopicHistory {
		fmt.Fprintln(a.Stderr, "cmq: copies in subscriptions and queues are not deleted, "+
			"also those that a running replay has read")
		return
	}
	at, err := t.Attributes(ctx)
	if err != nil || at.RewindMsgNum == 0 {
		return
	}
	if id == "" {
		fmt.Fprintf(a.Stderr, "cmq: the topic's rewind window keeps its copies; "+
			"see them with: cmq subscription peek %s %s\n",
			t.Name(), client.TopicHistory)
		return
	}
	page, err := t.Peek(ctx, client.TopicHistory, client.PeekOptions{ID: id, Max: 1, MaxBody: 1})
	has := "may still have"
	switch {
	case err != nil:
	case len(page.Messages) > 0:
		has = "still has"
	case page.Next == "":
		return
	}
	fmt.Fprintf(a.Stderr, "cmq: the topic's rewind window %s the message; "+
		"delete it there with: cmq message delete %s/%s %s\n",
		has, t.Name(), client.TopicHistory, id)
}

// noteRunningReplay follows a search of the named subscription that has found nothing. The note is optional, because
// the key may not be allowed to read the subscription.
func noteRunningReplay(ctx context.Context, a *app.App, t *client.Topic, name string) {
	if name == client.TopicHistory {
		return
	}
	if at, err := t.Subscription(ctx, name); err == nil && at.Replay.State == client.ReplayRunning {
		fmt.Fprintf(a.Stderr, "cmq: the subscription's replay may still copy the message from the rewind window; "+
			"search there with: cmq subscription peek %s %s\n", t.Name(), client.TopicHistory)
	}
}
