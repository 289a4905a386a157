package messagecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// waitingView is the JSON form of the result of cmq subscription delete-messages --waiting.
type waitingView struct {
	failedView
	Until time.Time `json:"until"`
}

// deleteWaiting runs cmq subscription delete-messages --waiting.
func (r *failedRunner) deleteWaiting(a *app.App, cmd *cobra.Command, topic, name string) error {
	for _, flag := range slices.Concat(filterFlagNames, []string{"group", "no-group", "unwrap"}) {
		if flag != "until" && cmd.Flags().Changed(flag) {
			if name == client.TopicHistory {
				return exit.Usagef("--%s cannot be used for %s, so nothing was done; "+
					"find the messages with cmq subscription peek, "+
					"and then run: cmq message delete %s/%[2]s ID...", flag, name, topic)
			}
			return exit.Usagef("--waiting selects messages only by --until, so --%s cannot be used; nothing was done", flag)
		}
	}
	if err := r.parseFilters(cmd.Flags(), a); err != nil {
		return err
	}
	if r.until != "" && r.Until.IsZero() { // the SDK would read that as no limit
		r.Until = time.Unix(0, 0)
	}
	messages, thing, confirmed := "waiting messages", "subscription", name
	if name == client.TopicHistory {
		messages, thing, confirmed = "rewindable messages", "topic", topic
	}
	return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
		t, which := c.Topic(topic), client.WaitingOptions{Until: r.Until}
		if r.dryRun || !r.yes {
			found, err := t.DeleteWaiting(ctx, name, client.WaitingOptions{Until: r.Until, DryRun: true})
			if err != nil {
				return explainWaitingRefusal(err, topic, name)
			}
			noteSiblings(ctx, a, t, name)
			if r.dryRun {
				return showWaiting(a, messages+" that would be deleted", found, true)
			}
			what := fmt.Sprintf("delete %d %s, published before %s, from",
				found.Messages, messages, formatCutoff(found))
			if err := a.Confirm(ctx, thing, confirmed, what); err != nil {
				return err
			}
			which.Until = found.Until
		}
		deleted, err := t.DeleteWaiting(ctx, name, which)
		if err != nil {
			if deleted.Messages > 0 {
				fmt.Fprintf(a.Stderr, "cmq: at least %d messages were deleted; run the command again for the others\n", deleted.Messages)
			}
			return explainWaitingRefusal(err, topic, name)
		}
		defer noteHistory(ctx, a, t, name, "")
		if err := showWaiting(a, messages+" deleted", deleted, false); err != nil {
			return err
		}
		if name == client.TopicHistory {
			return nil
		}
		return checkNoDeadLettersStay(ctx, t, name, deleted.Until)
	})
}

// explainWaitingRefusal adds advice to an error of DeleteWaiting.
func explainWaitingRefusal(err error, topic, name string) error {
	if !advice.HasReason(err, api.ErrReplayRunning) {
		return err
	}
	return advice.Error{
		Err: err, Problem: "waiting messages cannot be deleted while the subscription replays",
		Advice: fmt.Sprintf("wait until the replay has finished, or skip its rest with: "+
			"cmq subscription rewind %s %s --cancel\nthen run this command again", topic, name),
	}
}

func formatCutoff(result client.WaitingResult) string {
	return result.Until.UTC().Format(time.RFC3339Nano)
}

func showWaiting(a *app.App, label string, result client.WaitingResult, dryRun bool) error {
	view := waitingView{failedView{"deleted", result.Messages, dryRun}, result.Until.UTC()}
	return a.Show(view, nil, [][]string{{label, fmt.Sprint(result.Messages)}, {"published before", formatCutoff(result)}})
}

// maxSiblings limits the subscriptions that noteSiblings names.
const maxSiblings = 10

// noteSiblings names the topic's other subscriptions that keep messages. The note is optional, because the key may not be
// allowed to list them.
func noteSiblings(ctx context.Context, a *app.App, t *client.Topic, name string) {
	var siblings []string
	for offset, more := 0, true; more; {
		page, err := t.Subscriptions(ctx, client.ListOptions{Offset: offset, Limit: 50, WithLoad: true})
		if err != nil {
			break
		}
		for _, s := range page.Subscriptions {
			if s.MsgCount != nil && *s.MsgCount+s.FailedMessages > 0 && !strings.EqualFold(s.Name, name) {
				siblings = append(siblings, fmt.Sprintf("%s (%d)", s.Name, *s.MsgCount+s.FailedMessages))
			}
		}
		offset += len(page.Subscriptions)
		more = len(page.Subscriptions) > 0 && offset < page.Total
	}
	if len(siblings) > maxSiblings {
		siblings = append(siblings[:maxSiblings], fmt.Sprintf("and %d more", len(siblings)-maxSiblings))
	}
	if len(siblings) > 0 {
		fmt.Fprintf(a.Stderr, "a message's disk space is freed only when no subscription has it; these also have messages: %s\n",
			strings.Join(siblings, ", "))
	}
}
