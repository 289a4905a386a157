package messagecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/notice"
)

// waitingView is the JSON form of the result of cmq subscription delete-messages --waiting.
type waitingView struct {
	failedView
	Until time.Time `json:"until"`
	// SkipsUnread says that the deletion includes what a replay has not read yet, which Messages does not count.
	SkipsUnread bool `json:"skipsUnread,omitempty"`
}

// deleteWaiting runs cmq subscription delete-messages --waiting.
func (r *failedRunner) deleteWaiting(a *app.App, cmd *cobra.Command, topic, name string) error {
	if err := r.parseWaitingFlags(cmd.Flags(), a, topic, name); err != nil {
		return err
	}
	messages := "waiting messages"
	if name == client.TopicHistory {
		messages = "rewindable messages"
	}
	return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
		t, which := c.Topic(topic), client.WaitingOptions{Until: r.Until, GroupID: r.GroupID}
		if r.dryRun || !r.yes {
			found, err := countWaiting(ctx, t, name, which)
			if err != nil {
				return err
			}
			noteSiblings(ctx, a, t, name)
			if name == client.TopicHistory {
				for _, text := range notice.RunningReplays(ctx, t) {
					fmt.Fprintln(a.Stderr, text)
				}
			}
			if r.dryRun {
				return showWaiting(a, messages+" that would be deleted", found, true)
			}
			which.Until = found.Until
			if err := confirmWaiting(ctx, a, t, name, messages, which, found); err != nil {
				return err
			}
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
		return checkNoDeadLettersStay(ctx, t, name, client.PeekOptions{Until: deleted.Until, GroupID: r.GroupID})
	})
}

// parseWaitingFlags refuses the filters that a deletion of waiting messages lacks, and parses the others.
func (r *failedRunner) parseWaitingFlags(f *pflag.FlagSet, a *app.App, topic, name string) error {
	for _, flag := range slices.Concat(filterFlagNames, []string{"group", "no-group", "unwrap"}) {
		switch {
		case flag == "until" || !f.Changed(flag):
		case name == client.TopicHistory:
			return exit.Usagef("--%s cannot be used for %s, so nothing was done; "+
				"find the messages with cmq subscription peek, "+
				"and then run: cmq message delete %s/%[2]s ID...", flag, name, topic)
		case flag != "group" && flag != "no-group":
			return exit.Usagef("--waiting selects messages only by --until, --group and --no-group, "+
				"so --%s cannot be used; nothing was done", flag)
		}
	}
	if err := r.parseFilters(f, a); err != nil {
		return err
	}
	if r.until != "" && r.Until.IsZero() { // the SDK would read that as no limit
		r.Until = time.Unix(0, 0)
	}
	return r.parseGroup(f, a)
}

func countWaiting(
	ctx context.Context, t *client.Topic, name string, which client.WaitingOptions,
) (client.WaitingResult, error) {
	which.DryRun = true
	found, err := t.DeleteWaiting(ctx, name, which)
	return found, explainWaitingRefusal(err, t.Name(), name)
}

// confirmWaiting asks whether to delete the messages that a dry run has found. It fails if a replay has begun while the
// user was deciding, because the question has not named its unread part.
func confirmWaiting(
	ctx context.Context, a *app.App, t *client.Topic, name, messages string,
	which client.WaitingOptions, found client.WaitingResult,
) error {
	thing, confirmed := "subscription", name
	if name == client.TopicHistory {
		thing, confirmed = "topic", t.Name()
	}
	switch {
	case which.GroupID == nil:
	case *which.GroupID == "":
		messages += " without a group id"
	default:
		messages += " of the group " + *which.GroupID
	}
	if found.SkipsUnread {
		messages += " and all of that group that the replay has not read yet"
	}
	what := fmt.Sprintf("delete %d %s, published before %s, from", found.Messages, messages, formatCutoff(found))
	if err := a.Confirm(ctx, thing, confirmed, what); err != nil || which.GroupID == nil || found.SkipsUnread {
		return err
	}
	now, err := countWaiting(ctx, t, name, which)
	if err == nil && now.SkipsUnread {
		return advice.Error{
			Err:    errors.New("the subscription has begun a replay, so the command would now delete more"),
			Advice: "nothing was deleted; run it again",
		}
	}
	return err
}

// explainWaitingRefusal adds advice to an error of DeleteWaiting.
func explainWaitingRefusal(err error, topic, name string) error {
	if !advice.HasReason(err, api.ErrReplayRunning) {
		return err
	}
	return advice.Error{
		Err: err, Problem: "waiting messages cannot be deleted while the subscription replays",
		Advice: fmt.Sprintf("wait until the replay has finished, or skip its rest with: "+
			"cmq subscription rewind %s %s --cancel\nthen run this command again; "+
			"to give up only one group, add --group ID", topic, name),
	}
}

func formatCutoff(result client.WaitingResult) string {
	return result.Until.UTC().Format(time.RFC3339Nano)
}

func showWaiting(a *app.App, label string, result client.WaitingResult, dryRun bool) error {
	deleted := failedView{Result: "deleted", Messages: result.Messages, DryRun: dryRun}
	view := waitingView{deleted, result.Until.UTC(), result.SkipsUnread}
	rows := [][]string{{label, fmt.Sprint(result.Messages)}, {"published before", formatCutoff(result)}}
	if result.SkipsUnread {
		rows = append(rows, []string{"also, not counted", "the part of the group that the replay has not read yet"})
	}
	return a.Show(view, nil, rows)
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
