package messagecmd

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/importer"
	"github.com/opencmq/cmq/internal/cli/interrupt"
)

// Send builds cmq send.
func Send(a *app.App) *cobra.Command {
	var (
		delay time.Duration
		flags importer.FieldFlags
		in    importer.Input
	)
	cmd := &cobra.Command{
		Use: "send QUEUE [BODY]...", Short: "send messages", Args: cmdline.MinArgs("QUEUE"),
		Long: "Sends each BODY as one message and prints its id. Without BODY, it reads one message from standard input or --file. With --lines,\n" +
			"--null, --jsonl or --csv, the input has many messages. If any message in a --file is invalid, none is sent.\n" +
			"An id is printed once the message is on the disks of a majority of the nodes. If the queue drops a message as a duplicate, the id of\n" +
			"its original is printed, and standard error says so.\n" +
			"A terminal shows the MessageId of SQS. Pipes, files and -o json get the id as a number. All commands accept both.",
		Example: "  cmq send orders 'order 4711' --delay 1h\n" +
			"  cmq send orders 'order 4711 paid' --group customer-7 --dedup-id paid-4711\n" +
			"  cmq send orders 'order 4711' --attribute region=eu --attribute total:Number=17.5\n" +
			"  cmq send orders --csv --file orders.csv\n" +
			"  cmq receive failed --raw | cmq send orders\n" +
			"  cmq receive failed --null --limit 100 | cmq send orders --null\n" +
			"  cmq receive failed -o json --limit 100 > saved.jsonl\n" +
			"  cmq send orders --jsonl --file saved.jsonl --resume",
	}
	flagvalue.DurationVar(cmd.Flags(), &delay, "delay", 0, "how long the messages are delayed before they can be received; by default, copies of delayed messages keep their due times")
	flags.Add(cmd.Flags())
	in.AddFlags(cmd.Flags())
	cmd.Flags().BoolVar(&in.Resume, "resume", false,
		"record the progress in a file next to --file, so that the same command continues after an interruption and sends no message twice")
	a.TargetFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := in.Check(args[1:]); err != nil {
			return err
		}
		fields, err := flags.Fields(args[1:], &in)
		if err != nil {
			return err
		}
		flags.NoteIgnoredPriority(a.Stderr)
		defaults := importer.Defaults{Delay: delay, HasDelay: cmd.Flags().Changed("delay"), Fields: fields}
		if err := in.CheckNotPartlySent(args[0]); err != nil {
			return err
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			config := importConfig(a, shownIDs(ctx, a, c, api.MsgID.UUID))
			return reportBrokenPipe(a, func() error {
				return importer.SendToQueue(ctx, config, c.Queue(args[0]), args[1:], &in, defaults)
			})
		})
	}
	return cmd
}

// reportBrokenPipe runs an import. A broken pipe ends other commands silently, but here it leaves input unsent.
func reportBrokenPipe(a *app.App, run func() error) error {
	return interrupt.CatchBrokenPipe(func() error {
		err := run()
		if interrupt.IsBrokenPipe(err) {
			fmt.Fprintln(a.Stderr, "cmq:", err)
		}
		return err
	})
}

// importConfig connects the importer to the command's standard streams.
func importConfig(a *app.App, ids idFormat) importer.Config {
	return importer.Config{
		Stdin: a.Stdin, PromptStdin: a.PromptStdin, Stdout: a.Stdout, Stderr: a.Stderr, JSON: a.Output == "json",
		RetryTimeout: cmp.Or(a.WaitTimeout, resumeRetryTimeout), Now: a.Now, ShownID: ids,
		FetchLimits: func(ctx context.Context, response any) error {
			dry, err := a.Client(client.WithDryRun())
			if err != nil {
				return err
			}
			defer dry.Close()
			return dry.Call(ctx, "Limits", nil, response)
		},
	}
}

// resumeRetryTimeout is how long cmq send --resume retries a request.
const resumeRetryTimeout = 30 * time.Second
