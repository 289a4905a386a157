package queuecmd

import (
	"context"
	"errors"
	"math"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/notice"
)

// lossFlag adds --yes to a command that can shorten a retention or a rewind window.
func lossFlag(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("yes", false, "do not ask before a shorter --retention or --rewind deletes messages")
}

// currentPeriods calls read if the change has a retention or a rewind window. The client reads only settings, so that a
// longer retention needs no confirmation while the messages are unreachable.
func currentPeriods(
	a *app.App, change notice.Change, read func(*client.Client) (notice.Periods, error),
) (notice.Periods, error) {
	if change.Retention == 0 && change.Window == nil {
		return notice.Periods{}, nil
	}
	c, err := a.Client(client.WithSettingsOnly())
	if err != nil {
		return notice.Periods{}, err
	}
	defer c.Close()
	current, err := read(c)
	if errors.Is(err, client.ErrNoRights) { // the key may still change them, and any value may be shorter
		return notice.Periods{Retention: math.MaxInt64, Window: math.MaxInt64}, nil
	}
	return current, err
}

// confirmLosses prints the losses, and asks the user to type the name of the queue or topic, unless yes is set. It
// first calls set as a dry run, so that an invalid value or a missing permission is reported in place of the question.
func confirmLosses(
	ctx context.Context, a *app.App, losses []string, yes bool, name string, set func(*client.Client) error,
) error {
	dry, err := a.Client(client.WithDryRun())
	if err != nil {
		return err
	}
	defer dry.Close()
	if err := set(dry); err != nil && !client.Unsupported(err) {
		return err
	}
	printNotices(a, losses)
	if yes {
		return nil
	}
	return a.ConfirmLoss(ctx, a.DescribeEndpoints(), name)
}
