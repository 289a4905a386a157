package servercmd

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/quantity"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/output"
)

// This file has the subcommands of cmq dev, which control a server that runs with --in-memory.

func devControlCommands(a *app.App) []*cobra.Command {
	fault := cmdline.Group(&cobra.Command{
		Use: "fault", Short: "make an in-memory server fail in a way that applications should survive",
		Long: "Injects a fault into a server that runs with cmq dev --in-memory. A fault applies to all protocols. cmq dev status shows the\n" +
			"remaining faults, including a current outage.",
	})
	fault.AddCommand(
		countedFault(a, adminapi.FaultDeliverTwice, "QUEUE", "deliver the next deleted message a second time", "messages",
			"The server reports success for the next delete, but makes the message visible again. It deletes the redelivered message normally."),
		countedFault(a, adminapi.FaultDropAck, "QUEUE_OR_TOPIC", "store the next send or publish, but answer it with an error", "requests",
			"The server stores the messages of the next send or publish, and answers with an internal error. A client that repeats the request\n"+
				"without deduplication stores the messages twice."),
		countedFault(a, adminapi.FaultThrottle, "QUEUE_OR_TOPIC", "refuse the next request with a throttling error", "requests",
			"The server refuses the next send, publish, receive, delete or change of visibility. Most clients retry, and each retry uses\n"+
				"one of --count."),
		devOutage(a), devClearFaults(a))
	return []*cobra.Command{devAdvance(a), devReset(a), fault, devStatus(a)}
}

func devAdvance(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "advance DURATION", Short: "move the clock of an in-memory server ahead", Args: cmdline.ExactArgs("DURATION"),
		Long: "Advances the clock of an in-memory server (cmq dev --in-memory), for example by 90s, 12h or 30d. The command returns when\n" +
			"everything that would have happened in that time has happened: delays and visibility timeouts have ended, messages have expired or\n" +
			"moved to dead-letter queues, and push deliveries were retried. It does not wait for clients.",
	}
	o := a.OperatorFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		d, err := durationArgument(args[0])
		if err != nil {
			return err
		}
		status, err := changeAndWait(cmd, o, adminapi.AdvanceClock, &adminapi.Advance{Seconds: d.Seconds()})
		return printDevStatus(o, status, err)
	}
	return cmd
}

func devReset(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "reset", Short: "delete all data of an in-memory server", Args: cmdline.ExactArgs(),
		Long: "Deletes all data of a server that runs with cmq dev --in-memory, ends its faults, and returns its clock to real time. The addresses and\n" +
			"the first access key stay the same; all other keys are deleted. Clients have to connect again, and the traffic of --demo stops.\n\n" +
			"If the server was started with --apply, the reset creates those queues and topics again. It does not read the files again.\n" +
			"If cmq dev advance is running, the reset starts when that command has finished.",
	}
	o := a.OperatorFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		status, err := changeAndWait(cmd, o, adminapi.ResetServer, &adminapi.Empty{})
		return printDevStatus(o, status, err)
	}
	return cmd
}

func devStatus(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "status", Short: "show the time and the faults of an in-memory server", Args: cmdline.ExactArgs()}
	o := a.OperatorFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		status, err := app.Fetch(cmd, o, adminapi.GetDevStatus, nil)
		return printDevStatus(o, status, err)
	}
	return cmd
}

// countedFault builds the command for a fault that affects a number of messages or requests, which unit names.
func countedFault(a *app.App, kind adminapi.FaultKind, argument, short, unit, long string) *cobra.Command {
	cmd := &cobra.Command{
		Use: fmt.Sprintf("%s [%s]", kind, argument), Short: short, Args: cmdline.MaxArgs(argument),
		Long: long + "\n\nWithout a name, the fault is not limited to one queue or topic.",
	}
	count := cmd.Flags().Int("count", 1, "number of "+unit+" to affect")
	o := a.OperatorFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *count < 1 {
			return exit.Usagef("--count is %d, but must be at least 1", *count)
		}
		status, err := app.Change(cmd, o, adminapi.InjectFault, &adminapi.Fault{Kind: kind, Queue: cmp.Or(args...), Count: *count})
		return printDevStatus(o, status, err)
	}
	return cmd
}

func devOutage(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "outage DURATION", Short: "close the connections of all clients for some time", Args: cmdline.ExactArgs("DURATION"),
		Long: "The server closes the connections of all clients, and rejects new connections until DURATION has passed on its clock. No\n" +
			"message is lost. The admin address keeps working, so cmq dev advance and cmq dev fault clear can end the outage early.",
	}
	o := a.OperatorFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		d, err := durationArgument(args[0])
		if err != nil {
			return err
		}
		status, err := app.Change(cmd, o, adminapi.InjectFault, &adminapi.Fault{Kind: adminapi.FaultOutage, Seconds: d.Seconds()})
		return printDevStatus(o, status, err)
	}
	return cmd
}

func devClearFaults(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "clear", Short: "end all injected faults", Args: cmdline.ExactArgs()}
	o := a.OperatorFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		status, err := app.Change(cmd, o, adminapi.ClearFaults, &adminapi.Empty{})
		return printDevStatus(o, status, err)
	}
	return cmd
}

// longChangeTimeout outlasts the server's own limits, whose error says how far the clock has moved. An advance or a
// reset may take a minute, and may first wait for another one.
const longChangeTimeout = 2*time.Minute + adminapi.DefaultTimeout

// changeAndWait is app.Change with longChangeTimeout.
func changeAndWait[Request any](
	cmd *cobra.Command, o *app.Operator, endpoint adminapi.Post[Request, adminapi.DevStatus], request *Request,
) (status adminapi.DevStatus, err error) {
	ctx, stop := interrupt.Context(cmd.Context())
	defer stop()
	err = o.Call(func(c *adminapi.Client) error {
		c.Timeout = longChangeTimeout
		status, err = endpoint.Call(ctx, c, request)
		return err
	})
	if err != nil && ctx.Err() != nil {
		err = app.ErrChangeInterrupted
	}
	return status, err
}

func durationArgument(text string) (time.Duration, error) {
	d, err := quantity.ParseDuration(text)
	if err != nil {
		return 0, exit.Usagef("%q: %v", text, err)
	}
	return d, nil
}

// printDevStatus prints the response to a call, or explains its error.
func printDevStatus(o *app.Operator, status adminapi.DevStatus, err error) error {
	switch {
	case errors.Is(err, app.ErrChangeInterrupted):
		return errors.New("interrupted; the change may have been made, or a part of it; check with: cmq dev status")
	case adminapi.CodeOf(err) == adminapi.CodeUnknownEndpoint:
		return fmt.Errorf("the server at %s does not run in memory, so nothing was changed; start a server with cmq dev --in-memory, "+
			"and give its admin address with --admin", o.Admin)
	case err != nil:
		return err
	case status.Now.IsZero():
		return o.NotAdminError()
	}
	ahead := "real time"
	if status.AheadSeconds > 0 {
		ahead = seconds(status.AheadSeconds) + " ahead of real time"
	}
	lines := []string{fmt.Sprintf("server time: %s (%s)", output.Time(status.Now), ahead)}
	for _, f := range status.Faults {
		if f.Kind == adminapi.FaultOutage {
			lines = append(lines, fmt.Sprintf("fault: outage, %s left", seconds(f.Seconds)))
		} else {
			lines = append(lines, fmt.Sprintf("fault: %s for %s, %d left", f.Kind, cmp.Or(f.Queue, "all queues and topics"), f.Count))
		}
	}
	return o.App.PrintResult(status, lines...)
}

func seconds(n float64) string {
	return output.Duration(time.Duration(n * float64(time.Second)).Round(time.Millisecond))
}
