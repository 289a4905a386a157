package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/commands/accountcmd"
	"github.com/opencmq/cmq/internal/cli/commands/applycmd"
	"github.com/opencmq/cmq/internal/cli/commands/benchcmd"
	"github.com/opencmq/cmq/internal/cli/commands/clustercmd"
	"github.com/opencmq/cmq/internal/cli/commands/contextcmd"
	"github.com/opencmq/cmq/internal/cli/commands/importcmd"
	"github.com/opencmq/cmq/internal/cli/commands/logincmd"
	"github.com/opencmq/cmq/internal/cli/commands/messagecmd"
	"github.com/opencmq/cmq/internal/cli/commands/monitorcmd"
	"github.com/opencmq/cmq/internal/cli/commands/queuecmd"
	"github.com/opencmq/cmq/internal/cli/commands/recoverycmd"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/commands/simcmd"
	"github.com/opencmq/cmq/internal/cli/commands/sitecmd"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/help"
	"github.com/opencmq/cmq/internal/cli/output"
)

// Run executes one command line and returns the exit code. cmq dev and cmq server start their nodes with start.
func Run(ctx context.Context, a *app.App, start servercmd.NodeStarter, args []string) int {
	root := newRootCommand(a, start)
	if slices.Contains(args, cobra.ShellCompRequestCmd) || slices.Contains(args, cobra.ShellCompNoDescRequestCmd) {
		completions{a}.addCompletions(root) // only for a shell's request: it takes longer than building all commands
	}
	acceptAddresses(a, root)
	root.SetArgs(args)
	err := explainRefusal(a, root.ExecuteContext(ctx))
	a.Close()
	end := time.Now().Add(servercmd.LogFlushTimeout)
	servercmd.FlushOutput(a, end) // so that the output buffer has room for the error
	if err != nil {
		reportError(a, err)
	}
	servercmd.FlushOutput(a, end)
	return exit.Code(err)
}

// newRootCommand builds the tree of all commands.
func newRootCommand(a *app.App, start servercmd.NodeStarter) *cobra.Command {
	root := &cobra.Command{
		Use:   "cmq",
		Short: "a distributed message queue for work that must not be lost",
		Long: "cmq implements the protocols of Amazon SQS, Amazon SNS and Tencent CMQ. Commands accept a queue URL or an ARN in place\n" +
			"of a name, and the message ids of all three.\n\nTo try it, start a local cluster with: cmq dev\n\n" + exit.Help,
		Example:       "  cmq queue create orders\n  cmq send orders 'order 17'\n  cmq receive orders --delete",
		SilenceErrors: true,
		SilenceUsage:  true,
		Version:       a.Version.String(), // also as --version
	}
	root.SetOut(a.Stdout)
	root.SetErr(a.Stderr)
	root.SetIn(a.Stdin)
	root.PersistentFlags().StringVarP(&a.Output, "output", "o", "table", "output format: table or json")
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		a.CurrentCmd = cmd
		servercmd.ApplyDefaults(a, cmd)
		a.UseOperatorLogin(cmd)
		if csv := cmd.Annotations[app.WritesCSV] != ""; a.Output != "table" && a.Output != "json" && !(csv && a.Output == "csv") {
			return exit.Usagef("unknown output format %q; -o must be table or json%s", a.Output, map[bool]string{true: ", or csv"}[csv])
		}
		flagvalue.RoundDurations(cmd.Flags(), a.Stderr)
		return nil
	}
	root.PersistentPostRun = func(cmd *cobra.Command, _ []string) { noteIncompleteOutput(a, cmd) }
	root.SetFlagErrorFunc(cmdline.FlagError)
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { fmt.Fprint(a.Stdout, help.Text(cmd, helpWidth(a))) })
	queue, topic, subscription := queuecmd.Queue(a), queuecmd.Topic(a), queuecmd.Subscription(a)
	subscription.AddCommand(messagecmd.SubscriptionSubcommands(a)...)
	queue.AddCommand(slices.Concat(messagecmd.QueueSubcommands(a), clustercmd.QueueSubcommands(a))...)
	topic.AddCommand(append(clustercmd.TopicSubcommands(a), messagecmd.Publish(a))...)
	root.AddCommand(
		servercmd.Dev(a, start), servercmd.Server(a, start), servercmd.Agent(a), servercmd.Witness(a), servercmd.Ready(a), servercmd.Kubernetes(a),
		queue, topic, subscription, queuecmd.Top(a),
		messagecmd.Send(a), messagecmd.Receive(a), messagecmd.Extend(a), messagecmd.Release(a), messagecmd.DeadLetter(a), messagecmd.Delete(a),
		messagecmd.Message(a), messagecmd.Trace(a), messagecmd.Job(a),
		applycmd.Export(a), applycmd.Apply(a), applycmd.Diff(a), importcmd.Import(a), contextcmd.Context(a),
		logincmd.Login(a), logincmd.Logout(a),
		servercmd.Cert(a), clustercmd.Cluster(a), clustercmd.Node(a), clustercmd.Doctor(a), sitecmd.Site(a),
		accountcmd.Account(a), accountcmd.User(a), accountcmd.Policy(a), accountcmd.Share(a), accountcmd.Access(a), accountcmd.Key(a), accountcmd.Trust(a),
		accountcmd.Usage(a), accountcmd.Audit(a), monitorcmd.History(a), monitorcmd.Alarm(a),
		recoverycmd.Inspect(a), recoverycmd.Recover(a), recoverycmd.Backup(a), benchcmd.Bench(a), simcmd.Sim(a), versionCommand(a))
	cmdline.Group(root)
	addAliases(root)
	acceptFormerNames(root)
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for name, short := range map[string]string{"help": "show help for a command",
		"completion": "print a shell completion script for commands, flags and names"} {
		if cmd, _, err := root.Find([]string{name}); err == nil {
			cmd.Short = short
		}
	}
	if bash, _, err := root.Find([]string{"completion", "bash"}); err == nil {
		bash.RunE = func(cmd *cobra.Command, _ []string) error { return bashCompletion(a, cmd) }
	}
	mustFind(root, "help").RunE = showHelp
	cmdline.ForceDecimalFlags(root)
	return root
}

// showHelp runs cmq help. Unlike cobra's function, it fails for an unknown command.
func showHelp(cmd *cobra.Command, args []string) error {
	found, rest, err := cmd.Root().Find(args)
	if err != nil {
		return err
	}
	if found.HasSubCommands() && len(rest) > 0 {
		return cmdline.RefuseUnknownCommand(found, rest)
	}
	found.InitDefaultHelpFlag()
	found.InitDefaultVersionFlag()
	return found.Help()
}

// helpWidth returns the number of columns for help: COLUMNS, or the width of the terminal.
func helpWidth(a *app.App) int {
	if columns, err := strconv.Atoi(a.Env("COLUMNS")); err == nil && columns > 0 {
		return columns
	}
	if screen, ok := a.Stdout.(output.TerminalWriter); ok {
		if columns, _, err := term.GetSize(int(screen.Fd())); err == nil && columns > 0 {
			return columns
		}
	}
	return help.DefaultWidth
}
