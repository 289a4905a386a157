package cmdline

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
)

// AccountFlag adds --account, which selects the account in which a command looks for users and policies.
func AccountFlag(cmd *cobra.Command) *string {
	return cmd.Flags().String("account", "", "name or number of the `ACCOUNT` (default: an administrator's own account, or the first account)")
}

// RejectEmptyFlags rejects flags that were given an empty value. Commands that grant access use it where the default would be the
// first account or all queues, so that an unset shell variable grants nothing.
func RejectEmptyFlags(cmd *cobra.Command, flags ...string) error {
	for _, name := range flags {
		flag := cmd.Flags().Lookup(name)
		values := []string{flag.Value.String()}
		if list, ok := flag.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		if flag.Changed && slices.Contains(values, "") {
			return exit.Usagef("--%s is empty; give it a name, or leave the flag out", name)
		}
	}
	return nil
}

// ForceDecimalFlags makes the integer flags of cmd and its subcommands ignore leading zeros.
func ForceDecimalFlags(cmd *cobra.Command) {
	flagvalue.ForceDecimal(cmd.Flags())
	flagvalue.ForceDecimal(cmd.PersistentFlags())
	for _, below := range cmd.Commands() {
		ForceDecimalFlags(below)
	}
}

// clientFlags are the flags of client commands that users may pass to an operator command by mistake.
var clientFlags = []string{"endpoint", "secret-id", "secret-key", "role-arn", "token-file", "context"}

// FlagError turns a flag parsing error into a usage error. For an unknown flag it suggests similar flags.
func FlagError(cmd *cobra.Command, err error) error {
	if errors.Is(err, pflag.ErrHelp) {
		return err
	}
	if typed := cmd.Flags().Args(); cmd.HasSubCommands() && len(typed) > 0 { // the subcommand is misspelled, and the flag belongs to it
		return unknownCommand(cmd, typed)
	}
	text := err.Error()
	var unknown *pflag.NotExistError
	if errors.As(err, &unknown) && cmd.Flags().Lookup("operator-id") != nil && slices.Contains(clientFlags, unknown.GetSpecifiedName()) {
		text += "\nthis is an operator command: it connects to --admin, and from another machine it needs --operator-id and --operator-key, not " +
			"an account's key"
	} else if unknown != nil {
		var names []string
		add := func(f *pflag.Flag) {
			if !f.Hidden {
				names = append(names, f.Name)
			}
		}
		cmd.Flags().VisitAll(add)
		cmd.InheritedFlags().VisitAll(add)
		if similar := flagvalue.SimilarFlags(unknown.GetSpecifiedName(), names); len(similar) > 0 {
			text += fmt.Sprintf("; did you mean --%s?", strings.Join(similar, " or --"))
		}
	}
	if number, ok := errors.AsType[*strconv.NumError](err); ok {
		what := "is not a whole number"
		if errors.Is(number, strconv.ErrRange) {
			what = "is too large or too small"
		}
		text = strings.TrimSuffix(text, number.Error()) + strconv.Quote(number.Num) + " " + what
	}
	if unknown != nil && strings.Contains(cmd.Use, "[BODY]") {
		text += "\nto send a message that begins with -, put -- before it, as in: " + cmd.CommandPath() + " orders -- -5"
	}
	return exit.UsageError{Text: text + "\nsee: " + cmd.CommandPath() + " --help"}
}
