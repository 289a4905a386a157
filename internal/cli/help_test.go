package cli

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/help"
)

// listedCommands returns cmq and every command below it that is not hidden.
func listedCommands() []*cobra.Command {
	all := allCommands()[:1]
	for i := 0; i < len(all); i++ {
		all = append(all, all[i].Commands()...)
	}
	return slices.DeleteFunc(all, func(cmd *cobra.Command) bool { return cmd.Hidden })
}

func widestLine(text string) string {
	byWidth := func(a, b string) int { return utf8.RuneCountInString(a) - utf8.RuneCountInString(b) }
	return slices.MaxFunc(strings.Split(text, "\n"), byWidth)
}

func TestEveryHelpBeginsWithAnExampleAndWrapsWithoutLoss(t *testing.T) {
	words := func(text string) string {
		return strings.Join(strings.Fields(strings.ReplaceAll(text, " \\\n", " ")), " ")
	}
	for _, cmd := range listedCommands() {
		path, text := cmd.CommandPath(), help.Text(cmd, help.DefaultWidth)
		assert.Regexp(t, `^(.+\n){1,2}\nExamples:\n  `+path, text, "add an example to help/examples.txt")
		assert.LessOrEqual(t, utf8.RuneCountInString(widestLine(text)), help.DefaultWidth, "%s: %s", path, widestLine(text))
		parts := append(help.Examples(cmd), cmd.Long)
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if _, usage := pflag.UnquoteUsage(f); !f.Hidden {
				parts = append(parts, "--"+f.Name, usage)
			}
		})
		text = words(text)
		for _, part := range parts {
			assert.Contains(t, text, words(part), path)
		}
	}
}

func TestHelpFitsTheScreen(t *testing.T) {
	for columns, want := range map[string]int{"": 80, "wide": 80, "-1": 80, "60": 60, "100": 100, "500": 110} {
		for _, line := range []string{"queue create --help", "help queue create"} {
			var out strings.Builder
			a := &app.App{Stdout: &out, Stderr: &out, Environ: []string{"COLUMNS=" + columns}}
			require.Equal(t, exit.OK, Run(t.Context(), a, StartNode, strings.Fields(line)))
			assert.InDelta(t, want-2, len(widestLine(out.String())), 2, "COLUMNS=%s cmq %s", columns, line)
		}
	}
}

func TestEveryExampleParses(t *testing.T) {
	for _, cmd := range listedCommands() {
		for _, example := range help.Examples(cmd) {
			args := strings.Fields(afterwards.ReplaceAllString(quoted.ReplaceAllString(example, "x=y"), ""))
			found, rest, err := allCommands()[0].Find(args[1:]) // a new tree, because flags keep their values
			require.NoError(t, err, example)
			assert.NoError(t, found.ParseFlags(rest), example)
			assert.NoError(t, found.ValidateArgs(found.Flags().Args()), example)
		}
	}
}

func TestLongListsInHelpAreGrouped(t *testing.T) {
	for _, cmd := range listedCommands() {
		path, sections := cmd.CommandPath(), help.Commands(cmd)
		for _, s := range sections {
			assert.LessOrEqual(t, len(s.Items), 8, "%s, %s: see help/command_groups.go", path, s.Title)
			assert.False(t, s.Title == help.Ungrouped && len(sections) > 1, "add %s to help/command_groups.go", s.Items[0].CommandPath())
		}
		for _, s := range help.Flags(cmd) {
			assert.NotEqual(t, help.Other, s.Title, "add %s --%s to help/flag_groups.go", path, s.Items[0].Name)
			if s.Title == help.Connection || path == "cmq server" {
				continue
			}
			assert.LessOrEqual(t, len(s.Items), 12, "%s, %s: see help/flag_groups.go", path, s.Title)
			for _, f := range s.Items {
				assert.NotContains(t, []string{"endpoint", "admin", "context", "operator-id", "client-cert"}, f.Name, path)
			}
		}
	}
}

// A new flag must take the name that its idea already has.
func TestOneIdeaHasOneName(t *testing.T) {
	ideas := map[string]*regexp.Regexp{
		"since":   regexp.MustCompile("`TIME` or later|begin at this `TIME`"),
		"until":   regexp.MustCompile("before this `TIME`|end at this `TIME`"),
		"limit":   regexp.MustCompile(`number of .* to (show|list|receive)\b`),
		"no-wait": regexp.MustCompile(`do not wait`),
		"yes":     regexp.MustCompile(`ask for confirmation`),
	}
	retired := regexp.MustCompile(`--(max|last|detach|parallel|after|batch|bring|copies|json)[^\w-]|` +
		`--(sort|state|metric)\s+(active|locked|dead|out)[^\w-]|queue\s+attributes|site\s+go-on`)
	for _, cmd := range listedCommands() {
		path, text := cmd.CommandPath(), help.Text(cmd, help.DefaultWidth)
		assert.Empty(t, retired.FindString(text), path)
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			for name, usage := range ideas {
				assert.False(t, usage.MatchString(f.Usage) && f.Name != name, "%s --%s should be --%s", path, f.Name, name)
			}
		})
	}
}

// An argument that names an existing object is completed. Message ids are not, because listing them reads the messages.
func TestEveryArgumentIsCompletedOrFreeText(t *testing.T) {
	free := strings.Fields("ACTION ADDRESS BODY CODE DIR DURATION FILE HANDLE HOST HOST:PORT NUMBER PLACE SECRET " +
		"STATEFULSET SUBJECT")
	for _, cmd := range allCommands() {
		for _, place := range placeholders(cmd) {
			parent := cmd.Parent().Name()
			isNew := parent == "cert" || (place == "NAME" && (cmd.Name() == "create" || cmd.Name() == "add"))
			isMessage := place == "ID" && slices.Contains([]string{"cmq", "queue", "message", "subscription"}, parent)
			if !isNew && !isMessage && !slices.Contains(free, place) {
				assert.NotNil(t, completions{}.argCompleter(cmd, place), "%s of %s", place, cmd.CommandPath())
			}
		}
	}
}
