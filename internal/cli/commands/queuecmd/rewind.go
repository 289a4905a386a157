package queuecmd

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// rewoundView is the JSON form of the result.
type rewoundView struct {
	ID       string `json:"id,omitempty"`
	Name     string `json:"name"`
	Position string `json:"position,omitempty"`
	To       string `json:"to,omitempty"`
	Restored *int64 `json:"restored,omitempty"` // nil: unknown
}

func queueRewind(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rewind NAME", Short: "restore deleted messages, from a time or a message on", Args: cmdline.ExactArgs("NAME"),
		Long: "Makes deleted messages ready again, beginning at --to, --id or --position. That start must be within the queue's\n" +
			"rewind period (see --rewind in cmq queue set).\n" +
			"In a standard queue, a delayed message counts from its due time.\n" +
			"Send times can be a second late, so a time with a fraction of a second goes back one more second. If the queue\n" +
			"has several shards, only one has the given message. The others go back to one second before its time.",
	}
	to := cmd.Flags().String("to", "",
		"earliest send or due time to restore: 2026-01-31T12:00:00.250Z, Unix seconds, or a duration before now")
	id := cmd.Flags().String("id", "", "id of the first message to restore")
	position := cmd.Flags().String("position", "", "position of the first message to restore, from cmq queue peek -o json")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case *to != "" && *id == "" && *position == "":
			return rewindToTime(a, cmd, args[0], *to)
		case *id != "" && *to == "" && *position == "":
			if parsed, ok := api.ParseMsgID(*id); !ok || parsed == 0 {
				a.IfRefused("--id %q is not a message id, which is a number or a UUID", *id)
			}
			return rewindToMessage(a, cmd, args[0], client.RewindStart{MessageID: *id})
		case *position != "" && *to == "" && *id == "":
			if err := new(api.Position).UnmarshalText([]byte(*position)); err != nil {
				a.IfRefused("--position %q: %v", *position, err)
			}
			return rewindToMessage(a, cmd, args[0], client.RewindStart{Position: *position})
		}
		return exit.Usagef("give exactly one of --to TIME, --id ID and --position POSITION")
	}
	return cmd
}

func rewindToMessage(a *app.App, cmd *cobra.Command, queue string, start client.RewindStart) error {
	return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
		result, err := c.Queue(queue).RewindFrom(ctx, start)
		if err != nil {
			return err
		}
		return showRewound(a, rewoundView{Name: queue, ID: start.MessageID, Position: start.Position, Restored: result.Restored})
	})
}

func rewindToTime(a *app.App, cmd *cobra.Command, queue, text string) error {
	start := settings.Start{Flag: "to", Text: text}
	if _, err := start.Time(a.Now()); err != nil {
		return err
	}
	return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
		var result *client.Rewound
		at, err := start.Use(a.Now, func(at time.Time) (err error) {
			result, err = c.Queue(queue).RewindFrom(ctx, client.RewindStart{Time: at})
			return err
		})
		if err != nil {
			return explainRewindTime(ctx, c.Queue(queue), err, a.Now())
		}
		if at.Nanosecond() != 0 {
			cmd.PrintErrln("note: the queue went back up to one more second, because send times can be that late")
		}
		to := at.Truncate(time.Millisecond).UTC().Format(time.RFC3339Nano)
		return showRewound(a, rewoundView{Name: queue, To: to, Restored: result.Restored})
	})
}

// showRewound prints the result. The count goes to standard error, because scripts read the three columns of the row.
func showRewound(a *app.App, v rewoundView) error {
	if err := a.Show(v, nil, [][]string{{"rewound", v.Name, cmp.Or(v.To, v.ID, v.Position)}}); err != nil {
		return err
	}
	switch {
	case v.Restored == nil:
		fmt.Fprintln(a.Stderr, "messages restored: unknown")
	case *v.Restored == 0:
		fmt.Fprintln(a.Stderr, "messages restored: 0; a rewind restores only deleted messages, and does not skip waiting ones")
	default:
		fmt.Fprintln(a.Stderr, "messages restored:", *v.Restored)
	}
	return nil
}

// explainRewindTime adds the valid range to the error for a time that is out of range.
func explainRewindTime(ctx context.Context, q *client.Queue, err error, now time.Time) error {
	if !advice.IsServiceError(err, api.ErrRewindTime) {
		return err
	}
	at, unknown := q.Attributes(ctx)
	if unknown != nil {
		return err
	}
	first := now.Add(-at.Rewind)
	return advice.Error{Err: err, Advice: fmt.Sprintf("--to must be between %s (%s ago) and now, "+
		"because deleted messages are kept only for the rewind period", first.UTC().Format(time.RFC3339),
		output.Duration(at.Rewind))}
}
