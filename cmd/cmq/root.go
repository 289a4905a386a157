package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// app is what a command may touch of the world outside.
type app struct {
	stdin   io.Reader
	stdout  io.Writer
	stderr  io.Writer
	environ []string
	exit    func(code int) // for a second signal
	start   starter
	admin   string // instead of defaultAdmin
	asks    bool   // somebody sits at a terminal and can answer

	patience time.Duration // how long a command waits for the service, for example in cmq send --resume; 0: the command's own limit

	output string // -o
	target target // where client commands go, as far as flags say it
	went   target // where this one goes

	idAt, secretAt string // where the access key of a client command comes from, for people

	ran *cobra.Command // nil: it did not come to that
}

// run carries out one command line and gives the exit code.
func (a *app) run(args []string) int {
	root := a.command()
	if slices.Contains(args, cobra.ShellCompRequestCmd) || slices.Contains(args, cobra.ShellCompNoDescRequestCmd) {
		a.addCompletions(root) // only for a shell's request: it takes longer than building all commands
	}
	root.SetArgs(args)
	err := root.ExecuteContext(context.Background())
	end := time.Now().Add(lastWords)
	a.flush(end) // so that there is room for the reason
	if err != nil {
		a.report(err)
	}
	a.flush(end)
	return exitCode(err)
}

// interrupted gives a context that ends with Ctrl-C, SIGTERM or the terminal, for client commands: they say how far they have come. Servers
// look at signals themselves.
func interrupted(ctx context.Context) (context.Context, context.CancelFunc) {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // as nohup wants it
		signals = append(signals, syscall.SIGHUP)
	}
	return signal.NotifyContext(ctx, signals...)
}

// stopped is how a command ends that goes on until a signal: after Ctrl-C as shells expect, so that a loop around it ends too, and well when a
// service manager stops it.
func stopped(ctx context.Context) error {
	if cause := context.Cause(ctx); cause != nil && strings.HasPrefix(cause.Error(), os.Interrupt.String()) {
		return quietError(exitInterrupted)
	}
	return nil
}

func (a *app) env(name string) string {
	for _, e := range a.environ {
		if k, v, _ := strings.Cut(e, "="); k == name {
			return v
		}
	}
	return ""
}

func (a *app) command() *cobra.Command {
	root := &cobra.Command{
		Use:   "cmq",
		Short: "a distributed message queue for work that must not be lost",
		Long: "cmq is a distributed message queue for work that must not be lost. It speaks Tencent CMQ's protocol.\n\n" +
			"Start with:  cmq dev\n\n" + exitHelp,
		SilenceErrors: true,
		SilenceUsage:  true,
		Version:       version().String(), // also as --version
	}
	root.SetOut(a.stdout)
	root.SetErr(a.stderr)
	root.SetIn(a.stdin)
	root.PersistentFlags().StringVarP(&a.output, "output", "o", "table", "output form: table or json")
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		a.ran = cmd
		a.applyDefaults(cmd)
		if csv := cmd.Annotations[writesCSV] != ""; a.output != "table" && a.output != "json" && !(csv && a.output == "csv") {
			return usagef("unknown output form %q; -o is table or json%s", a.output, map[bool]string{true: ", or csv"}[csv])
		}
		a.wholeSeconds(cmd)
		return nil
	}
	root.PersistentPostRun = a.noteIncompleteOutput
	root.SetFlagErrorFunc(flagError)
	root.AddGroup(&cobra.Group{ID: "server", Title: "Servers:"}, &cobra.Group{ID: "client", Title: "Clients:"}, &cobra.Group{ID: "tools", Title: "Tools:"})
	root.SetHelpCommandGroupID("tools")
	root.SetCompletionCommandGroupID("tools")
	root.AddCommand(
		inGroup("server", a.devCommand(), a.serverCommand(), a.agentCommand(), a.witnessCommand(), a.readyCommand(), a.kubernetesCommand())...)
	root.AddCommand(
		inGroup("client", a.queueCommand(), a.topCommand(), a.sendCommand(), a.receiveCommand(), a.extendCommand(), a.releaseCommand(), a.deadLetterCommand(), a.deleteCommand(), a.traceCommand(), a.jobCommand(), a.topicCommand(), a.subscriptionCommand(), a.exportCommand(), a.applyCommand(), a.diffCommand(), a.contextCommand())...)
	root.AddCommand(
		inGroup("tools", a.certCommand(), a.clusterCommand(), a.siteCommand(), a.nodeCommand(), a.accountCommand(), a.userCommand(), a.policyCommand(), a.shareCommand(), a.accessCommand(), a.keyCommand(), a.historyCommand(), a.alarmCommand(), a.usageCommand(), a.auditCommand(), a.inspectCommand(), a.doctorCommand(), a.recoverCommand(), a.backupCommand(), a.benchCommand(), a.simCommand(), a.versionCommand())...)
	parent(root)
	addAliases(root)
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for name, short := range map[string]string{"help": "say more about a command", "completion": "let a shell complete commands, flags and names"} {
		if cmd, _, err := root.Find([]string{name}); err == nil {
			cmd.Short = short
		}
	}
	if bash, _, err := root.Find([]string{"completion", "bash"}); err == nil {
		bash.RunE = func(cmd *cobra.Command, _ []string) error { return a.bashCompletion(cmd) }
	}
	countInDecimal(root)
	return root
}

func inGroup(id string, cmds ...*cobra.Command) []*cobra.Command {
	for _, c := range cmds {
		c.GroupID = id
	}
	return cmds
}

// parent makes a command that has only subcommands show its help, and name the nearest one for an unknown word.
func parent(cmd *cobra.Command) *cobra.Command {
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return unknownCommand(cmd, args)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	return cmd
}

// available lists the names of a command's subcommands.
func available(cmd *cobra.Command) (names []string) {
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	return names
}

// exactly wants these arguments.
func exactly(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > len(names) {
			return usagef("unexpected argument %q; usage: %s", args[len(names)], cmd.UseLine())
		}
		return atLeast(names...)(cmd, args)
	}
}

// clientFlags are those that people may give to an operator's command out of habit.
var clientFlags = []string{"endpoint", "secret-id", "secret-key", "context"}

// flagError names the nearest flag for an unknown one.
func flagError(cmd *cobra.Command, err error) error {
	if errors.Is(err, pflag.ErrHelp) {
		return err
	}
	if typed := cmd.Flags().Args(); cmd.HasSubCommands() && len(typed) > 0 { // the flag is one of the command that was meant
		return unknownCommand(cmd, typed)
	}
	text := err.Error()
	var unknown *pflag.NotExistError
	if errors.As(err, &unknown) && cmd.Flags().Lookup("operator-id") != nil && slices.Contains(clientFlags, unknown.GetSpecifiedName()) {
		text += "\nthis is an operator's command: it goes to --admin, and from another machine it takes --operator-id and --operator-key, not an account's key"
	} else if unknown != nil {
		var names []string
		add := func(f *pflag.Flag) { names = append(names, f.Name) }
		cmd.Flags().VisitAll(add)
		cmd.InheritedFlags().VisitAll(add)
		if similar := flagsLike(unknown.GetSpecifiedName(), names); len(similar) > 0 {
			text += fmt.Sprintf("; did you mean --%s?", strings.Join(similar, " or --"))
		}
	}
	var number *strconv.NumError
	if errors.As(err, &number) {
		what := "is no whole number"
		if errors.Is(number, strconv.ErrRange) {
			what = "is too large or too small"
		}
		text = strings.TrimSuffix(text, number.Error()) + strconv.Quote(number.Num) + " " + what
	}
	if unknown != nil && strings.Contains(cmd.Use, "[BODY]") {
		text += "\na message that begins with - stands behind --, as in: " + cmd.CommandPath() + " orders -- -5"
	}
	return usageError{text + "\nsee: " + cmd.CommandPath() + " --help"}
}

// atLeast wants these arguments and allows more.
func atLeast(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < len(names) {
			return usagef("%s is missing; usage: %s", names[len(args)], cmd.UseLine())
		}
		return nil
	}
}
