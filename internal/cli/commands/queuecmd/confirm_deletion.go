package queuecmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/app"
)

// deletion describes what a command is about to delete.
type deletion struct {
	text    string
	created time.Time // tells the object from a later one with its name; zero if it is unknown
	kinds   []string  // the kinds of data that text names, beside the ordinary messages
}

// also adds a kind of data, if the object has any.
func (d *deletion) also(count int64, format string) {
	if count > 0 {
		d.text += "\n" + fmt.Sprintf(format, count)
		d.kinds = append(d.kinds, format)
	}
}

// exceeds reports whether d is about another object than the question, or deletes a kind of data that it has not named.
func (d *deletion) exceeds(asked deletion) bool {
	if d.created.IsZero() || asked.created.IsZero() {
		return false
	}
	isNew := func(kind string) bool { return !slices.Contains(asked.kinds, kind) }
	return !d.created.Equal(asked.created) || slices.ContainsFunc(d.kinds, isNew)
}

func describeQueueLoss(ctx context.Context, c *client.Client, args []string) deletion {
	at, err := c.Queue(args[0]).Attributes(ctx)
	if err != nil { // a key may have the permission to delete, but not to read
		return deletion{text: fmt.Sprintf("Its messages will be deleted, and cannot be counted: %v", err)}
	}
	d := deletion{created: at.Created}
	d.text = fmt.Sprintf("Its %d message(s) will be deleted, and all that arrive before you confirm.",
		at.ActiveMsgNum+at.InactiveMsgNum+at.DelayMsgNum)
	d.also(at.PreparedMsgNum, "So will %d prepared message(s), whose transactions may have succeeded.")
	d.also(at.RewindMsgNum, "So will the %d message(s) in its rewind window.")
	return d
}

// runAfterConfirmation makes cmd call do after the user has typed its last argument again, or with --yes.
func runAfterConfirmation(
	a *app.App, cmd *cobra.Command, thing, verb, done string,
	describe func(context.Context, *client.Client, []string) deletion,
	do func(context.Context, *client.Client, []string) error,
) {
	yes := cmd.Flags().Bool("yes", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name := args[len(args)-1]
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			if !*yes {
				asked := describe(ctx, c, args)
				fmt.Fprintf(a.Stderr, "The %s is at %s.\n%s\n", thing, a.DescribeEndpoints(), asked.text)
				if err := a.Confirm(ctx, thing, name, verb); err != nil {
					return err
				}
				if now := describe(ctx, c, args); now.exceeds(asked) {
					return advice.Error{
						Err:    fmt.Errorf("%s %s has been replaced, or has got data that was not named", thing, name),
						Advice: "nothing was deleted; run the command again",
					}
				}
			}
			if err := do(ctx, c, args); err != nil {
				return err
			}
			return a.PrintDone(done, name)
		})
	}
}
