package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/output"
)

func queueRewind(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rewind NAME", Short: "restore deleted messages, from a time or a message on", Args: cmdline.ExactArgs("NAME"),
		Long: "Makes deleted messages ready again, beginning at --to, --id or --position. That start must be within the queue's\n" +
			"rewind period (see --rewind in cmq queue set).\n" +
			"If the queue has several shards, only one has the given message. The other shards go back to its send time.",
	}
	to := cmd.Flags().String("to", "", "earliest send time to restore: 2026-01-31T12:00:00.250Z, Unix seconds, or a duration before now")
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
			return rewindToMessage(a, cmd, args[0], "id", *id, (*client.Queue).RewindToMessage)
		case *position != "" && *to == "" && *id == "":
			if err := new(api.Position).UnmarshalText([]byte(*position)); err != nil {
				a.IfRefused("--position %q: %v", *position, err)
			}
			return rewindToMessage(a, cmd, args[0], "position", *position, (*client.Queue).RewindToPosition)
		}
		return exit.Usagef("give exactly one of --to TIME, --id ID and --position POSITION")
	}
	return cmd
}

func rewindToMessage(
	a *app.App, cmd *cobra.Command, queue, flag, value string, rewind func(*client.Queue, context.Context, string) error,
) error {
	return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
		err := rewind(c.Queue(queue), ctx, value)
		if errors.Is(err, client.ErrCannotRewindToMessage) {
			return advice.Error{Err: client.ErrCannotRewindToMessage, Advice: "use --to for now; " + advice.Finalize}
		}
		if err != nil {
			return err
		}
		return a.Show(map[string]string{"name": queue, flag: value}, nil, [][]string{{"rewound", queue, value}})
	})
}

func rewindToTime(a *app.App, cmd *cobra.Command, queue, text string) error {
	at, err := flagvalue.ParseTime("to", text, a.Now().Truncate(time.Second))
	if err != nil {
		return err
	}
	return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
		used, err := rewindExactly(ctx, c, queue, at.Truncate(time.Millisecond))
		if err != nil {
			return explainRewindTime(ctx, c.Queue(queue), err, a.Now())
		}
		if used.UnixMilli() != at.UnixMilli() {
			cmd.PrintErrln("note: the server is older than 0.6, so the queue went back to the beginning of that second")
		}
		text := used.UTC().Format(time.RFC3339Nano)
		return a.Show(map[string]string{"name": queue, "to": text}, nil, [][]string{{"rewound", queue, text}})
	})
}

// rewindExactly is Queue.Rewind, but returns the time that the server has used.
func rewindExactly(ctx context.Context, c *client.Client, queue string, at time.Time) (time.Time, error) {
	second := at.Truncate(time.Second)
	if !at.Equal(second) {
		millis := strconv.FormatInt(at.UnixMilli(), 10)
		params := []client.Param{{Name: "queueName", Value: queue}, {Name: "startConsumeTimeMs", Value: millis}}
		err := c.Call(ctx, "RewindQueue", params, nil)
		if !advice.IsServiceError(err, api.ErrParameterMissing("startConsumeTime")) {
			return at, err
		}
	}
	return second, c.Queue(queue).Rewind(ctx, second)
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
	first, last := now.Add(-at.Rewind), at.MinMsgTime
	if last.Before(first) {
		return advice.Error{Err: err, Advice: fmt.Sprintf("the oldest message, sent at %s, "+
			"is older than the rewind period; the queue can be rewound only "+
			"after that message is deleted", last.UTC().Format(time.RFC3339))}
	}
	if isQueueEmpty(at) {
		return advice.Error{Err: err, Advice: fmt.Sprintf("--to must be between %s (%s ago) and now, "+
			"because deleted messages are kept only for the rewind period", first.UTC().Format(time.RFC3339),
			output.Duration(at.Rewind))}
	}
	return advice.Error{Err: err, Advice: fmt.Sprintf("--to must be between %s (%s ago) and %s, "+
		"the send time of the oldest message that is not deleted. "+
		"The first limit is the start of the rewind period. The second limit exists because a rewind can only move the head of the queue back in time",
		first.UTC().Format(time.RFC3339), output.Duration(at.Rewind), last.UTC().Format(time.RFC3339))}
}
