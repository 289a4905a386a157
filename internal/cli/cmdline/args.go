package cmdline

import (
	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/base/nearest"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// MaxArgs accepts at most the named positional arguments. If there are more, it checks whether the first is a misspelled subcommand.
func MaxArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > len(names) {
			if nearest.Word(args[0], subcommandNames(cmd)) != "" {
				return unknownCommand(cmd, args)
			}
			return unexpectedArgument(cmd, args[len(names)])
		}
		return nil
	}
}

// Group sets up a command that only groups subcommands: it shows its help, and suggests the nearest subcommand for an unknown
// argument.
func Group(cmd *cobra.Command) *cobra.Command {
	cmd.Args = RefuseUnknownCommand
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	return cmd
}

// RefuseUnknownCommand checks the arguments of a command that has subcommands and takes no other arguments.
func RefuseUnknownCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return unknownCommand(cmd, args)
}

// subcommandNames lists the names of a command's available subcommands.
func subcommandNames(cmd *cobra.Command) (names []string) {
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	return names
}

// ExactArgs requires exactly the named positional arguments.
func ExactArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > len(names) {
			return unexpectedArgument(cmd, args[len(names)])
		}
		return MinArgs(names...)(cmd, args)
	}
}

// unexpectedArgument returns the error for a surplus argument. If cmd selects messages, the argument is probably a filter.
func unexpectedArgument(cmd *cobra.Command, arg string) error {
	advice := ""
	if cmd.Flag("id") != nil && cmd.Flag("json-path") != nil {
		advice = "; select messages with --id ID, --search TEXT or --json-path PATH=VALUE"
	}
	return exit.Usagef("unexpected argument %q; usage: %s%s", arg, cmd.UseLine(), advice)
}

// MinArgs requires the named positional arguments, and allows more.
func MinArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < len(names) {
			return exit.Usagef("%s is missing; usage: %s", names[len(args)], cmd.UseLine())
		}
		return nil
	}
}
