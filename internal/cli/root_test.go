package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/app"
)

// A new command whose usage line has an unknown placeholder fails this test, so that its author decides whether it names a queue.
func TestEveryArgumentIsKnownToNameAQueueOrNot(t *testing.T) {
	others := strings.Fields("ACCOUNT ACTION ADDRESS BODY CODE CONTEXT DIR DURATION FILE HANDLE HOST HOST:PORT ID KIND NEW NODE NUMBER OLD PLACE POLICY SET " +
		"SECRET STATEFULSET SUBJECT USER commit|rollback on|off")
	otherNames := strings.Fields("account cert channel context policy rule user") // the parents of commands whose NAME is something else
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		places := placeholders(cmd)
		for i, place := range places {
			known := slices.Contains(others, place) || place == "NAME" && slices.Contains(otherNames, cmd.Parent().Name())
			require.True(t, known || kindOfArgument(cmd, i, len(places)) != "", "%s of %s", place, cmd.CommandPath())
		}
		for _, below := range cmd.Commands() {
			if below.Name() != "help" {
				visit(below)
			}
		}
	}
	visit(newRootCommand(&app.App{Environ: []string{"HOME=/"}}, StartNode))
}

// Every alias and suggestion points to an existing command, and is not itself the name of a command.
func TestSuggestedWordsAreNotCommands(t *testing.T) {
	a := &app.App{Environ: []string{"HOME=/"}}
	root := newRootCommand(a, StartNode)
	for path, group := range commandSuggestions {
		cmd, _, err := root.Find(strings.Fields(path)[1:])
		require.NoError(t, err)
		require.Equal(t, path, cmd.CommandPath())
		seen := map[string]bool{}
		for ours, words := range group {
			found, _, err := root.Find(strings.Fields(ours))
			require.NoError(t, err)
			require.Equal(t, "cmq "+ours, found.CommandPath())
			for word := range strings.FieldsSeq(words) {
				require.False(t, seen[word], "%s %s leads to two commands", path, word)
				seen[word] = true
				for _, c := range cmd.Commands() {
					require.False(t, c.Name() == word || c.HasAlias(word), "%s %s is a command", path, word)
				}
			}
		}
	}
}

func TestEveryIntegerFlagIsDecimal(t *testing.T) {
	numbers := 0
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			if !strings.Contains(flag.Value.Type(), "int") || strings.Contains(flag.Value.Type(), "Slice") {
				return
			}
			for text, want := range map[string]string{"010": "10", "0": "0", "00": "0", "0_10": "10", "1_0": "10", "0x10": "16", "089": "89"} {
				if flag.Value.Set(text) == nil {
					numbers++
					require.Equal(t, want, flag.Value.String(), "%s --%s %s", cmd.CommandPath(), flag.Name, text)
				} else {
					require.Regexp(t, "[_x]", text, "%s --%s %s", cmd.CommandPath(), flag.Name, text)
				}
			}
		})
		for _, below := range cmd.Commands() {
			visit(below)
		}
	}
	visit(newRootCommand(new(app.App), StartNode))
	require.Greater(t, numbers, 100)
}
