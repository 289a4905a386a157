package messagecmd

import (
	"context"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
)

// maxLockDuration is the longest time from now for which a message can be locked.
const maxLockDuration = 12 * time.Hour

// Extend builds cmq extend.
func Extend(a *app.App) *cobra.Command {
	var lock time.Duration
	cmd := &cobra.Command{
		Use: "extend QUEUE HANDLE... --for TIME", Short: "extend the visibility timeout of received messages", Args: cmdline.MinArgs("QUEUE", "HANDLE"),
		Long: "Sets the visibility timeout of in-flight messages to end --for from now, whatever it was before. Until then no other consumer\n" +
			"receives them. A timeout that has already ended cannot be extended, because another consumer may have received the message.",
	}
	flagvalue.DurationVar(cmd.Flags(), &lock, "for", 0, "new visibility timeout, counted from now, 1s to 12h")
	return lockCommand(a, cmd, &lock, time.Second, "extended", func(ctx context.Context, q *client.Queue, handles []string) error {
		return q.BatchChangeVisibility(ctx, handles, lock)
	})
}

// Release builds cmq release.
func Release(a *app.App) *cobra.Command {
	var lock time.Duration
	var uncounted bool
	cmd := &cobra.Command{
		Use: "release QUEUE HANDLE...", Short: "make received messages ready again, for any consumer", Args: cmdline.MinArgs("QUEUE", "HANDLE"),
		Long: "Makes in-flight messages ready again, immediately or after the time given with --delay. The receive still counts towards the queue's\n" +
			"--max-receives, unless you give --uncounted.",
	}
	flagvalue.DurationVar(cmd.Flags(), &lock, "delay", 0, "how long to wait before the messages become ready, up to 12h")
	cmd.Flags().BoolVar(&uncounted, "uncounted", false, "do not count this receive towards --max-receives, as for messages that were not processed; cannot be used with --delay")
	return lockCommand(a, cmd, &lock, 0, "released", func(ctx context.Context, q *client.Queue, handles []string) error {
		switch {
		case !uncounted:
			return q.BatchRetry(ctx, handles, lock)
		case lock != 0:
			return exit.Usagef("--uncounted releases messages immediately, and cannot be used with --delay")
		}
		return q.BatchRelease(ctx, handles)
	})
}

// DeadLetter builds cmq dead-letter.
func DeadLetter(a *app.App) *cobra.Command {
	var why string
	var lock time.Duration // always zero; lockCommand requires it
	cmd := &cobra.Command{
		Use: "dead-letter QUEUE HANDLE...", Short: "send received messages to the dead-letter queue now", Args: cmdline.MinArgs("QUEUE", "HANDLE"),
		Long: "Moves in-flight messages to the queue's dead-letter queue, regardless of their receive counts. Use it for messages that a retry\n" +
			"would not help. The text of --error is stored with each dead letter. If the queue has no dead-letter queue, nothing is done, and the\n" +
			"messages stay in flight.",
	}
	cmd.Flags().StringVar(&why, "error", "", "`TEXT` that says why the messages failed; the first 1 KiB is kept")
	return lockCommand(a, cmd, &lock, 0, "dead-lettered", func(ctx context.Context, q *client.Queue, handles []string) error {
		return q.BatchDeadLetter(ctx, handles, why)
	})
}

// lockCommand makes cmd change the locks of the messages whose receipt handles are its arguments.
func lockCommand(
	a *app.App, cmd *cobra.Command, lock *time.Duration, least time.Duration, done string, change func(context.Context, *client.Queue, []string) error,
) *cobra.Command {
	a.TargetFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		const outOfRange = "the time must be between %s and 12h; usage: %s"
		if *lock < least {
			return exit.Usagef(outOfRange, least, cmd.UseLine())
		}
		if *lock > maxLockDuration {
			a.IfRefused(outOfRange, least, cmd.UseLine())
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			if err := change(ctx, c.Queue(args[0]), args[1:]); err != nil {
				return err
			}
			n := len(args) - 1
			return a.Show(map[string]int{done: n}, nil, [][]string{{done, strconv.Itoa(n)}})
		})
	}
	return cmd
}
