package cli

import (
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/help"
	"github.com/opencmq/cmq/internal/node/config"
	_ "github.com/opencmq/cmq/test/support/ballast"
)

var update = flag.Bool("update", false, "write docs/reference/command-line.md anew")

const referencePage = "../../docs/reference/command-line.md"

const referenceIntro = "# Command line\n\n" +
	"`cmq` is the server and all commands. `cmq COMMAND --help` says what stands here. This page is written by a test\n" +
	"(`go test ./internal/cli -run Reference -update`).\n\n" +
	"A queue URL or an ARN can stand for the name of a queue or topic, and the ARN of a subscription for `TOPIC NAME`. The cluster checks the account\n" +
	"in it, which needs an HTTP endpoint. A message id is a number, or the UUID that an SQS or SNS client got.\n\n" +
	"The Tab key completes commands, flags and their values, and names of queues, topics, subscriptions, contexts, accounts,\n" +
	"users, keys, policies and rules. The Linux packages set that up. Otherwise:\n\n" +
	"| shell | run this once; it applies to new shells |\n|---|---|\n" +
	"| bash | `echo 'source <(cmq completion bash)' >> ~/.bashrc` |\n" +
	"| zsh | `echo 'autoload -Uz compinit; compinit; source <(cmq completion zsh)' >> ~/.zshrc` |\n" +
	"| fish | `echo 'cmq completion fish \\| source' >> ~/.config/fish/config.fish` |\n" +
	"| PowerShell | `'cmq completion powershell \\| Out-String \\| Invoke-Expression' >> $PROFILE` |\n"

const referenceOutcome = "\n## Output and exit codes\n\n" +
	"By default, commands print tables. With `-o json` they print one JSON object; `list` prints an array, and messages are one object on each line.\n" +
	"Errors go to standard error; with `-o json` there is also an object on standard output:\n" +
	"`{\"error\": {\"exit\": 1, \"message\": \"…\", \"code\": 4440, \"module\": 10100, \"requestId\": \"…\"}}`.\n\n" +
	"| JSON field | meaning |\n|---|---|\n" +
	"| `name`, `id` | the name and id of a queue, topic, subscription or context |\n" +
	"| `msgId`, `msgBody`, `receiptHandle` | the id, body and receipt handle of a message; `msgBodyBase64` has the exact body if it is not UTF-8 |\n" +
	"| `secretId`, `secretKey` | the id and the secret of an access key |\n" +
	"| `…Seconds` | a duration in seconds; a point in time looks like `2026-01-31T12:00:00Z` |\n\n" +
	"JSON and CSV output write `active`, `locked`, `dead` and `out` for ready, in-flight, dead-lettered and deleted\n" +
	"messages. `--sort` and `--metric` accept these words too, and `--state` accepts `locked` and `dead`.\n\n" +
	"| exit code | meaning |\n|---|---|\n" +
	"| 0 | success |\n| 1 | the request was refused or failed |\n| 2 | wrong usage or configuration; nothing was done |\n| 3 | there was no message |\n" +
	"| 4 | the endpoint cannot be reached |\n| 5 | `cmq diff` found differences |\n| 130 | interrupted by Ctrl-C or another signal |\n\n" +
	"`cmq doctor` exits with 0 if all is healthy, 1 if it found problems, and 2 if it found none but could not run every check.\n"

// TestReferenceIsCurrent checks that the reference page has every command and flag.
func TestReferenceIsCurrent(t *testing.T) {
	a := &app.App{Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: io.Discard, Environ: []string{"HOME=/"}}
	root := newRootCommand(a, StartNode)
	r := reference{shared: sharedFlags(root)}
	r.WriteString(referenceIntro)
	r.overview(root)
	r.WriteString(referenceOutcome)
	r.WriteString("\n## Flags of client commands\n\nCommands for queues, topics and messages have these, to say where the service is and who asks. " +
		"[`cmq context`](#cmq-context)\nsays what goes before what.\n\n")
	r.flags(r.shared)
	for _, cmd := range root.Commands() {
		r.command(cmd, "##")
	}
	if *update {
		require.NoError(t, os.WriteFile(referencePage, []byte(r.String()), 0o644))
	}
	page, err := os.ReadFile(referencePage)
	require.NoError(t, err)
	require.Equal(t, r.String(), string(page), "run: go test ./internal/cli -run Reference -update")
}

// reference builds the reference page.
type reference struct {
	strings.Builder
	shared []*pflag.Flag // the flags that all client commands share
}

// sharedFlags returns the flags that cmq send and cmq receive both have, with the same help text.
func sharedFlags(root *cobra.Command) (shared []*pflag.Flag) {
	send, _, _ := root.Find([]string{"send"})
	receive, _, _ := root.Find([]string{"receive"})
	send.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if other := receive.Flags().Lookup(f.Name); other != nil && other.Usage == f.Usage {
			shared = append(shared, f)
		}
	})
	return shared
}

// isDocumented reports whether a command appears on the page. The commands that cobra adds do not.
func isDocumented(cmd *cobra.Command) bool {
	return cmd.IsAvailableCommand() && !slices.Contains([]string{"help", "completion"}, cmd.Name())
}

func (r *reference) overview(root *cobra.Command) {
	for _, section := range help.Commands(root) {
		fmt.Fprintf(r, "\n| %s | description |\n|---|---|\n", strings.ToLower(section.Title))
		for _, cmd := range section.Items {
			if isDocumented(cmd) {
				fmt.Fprintf(r, "| [`cmq %[1]s`](#cmq-%[1]s) | %s |\n", cmd.Name(), cell(cmd.Short))
			}
		}
	}
}

func (r *reference) command(cmd *cobra.Command, heading string) {
	if !isDocumented(cmd) {
		return
	}
	fmt.Fprintf(r, "\n%s %s\n\n", heading, cmd.CommandPath())
	if cmd.Long != "" {
		r.text(cmd.Long)
	} else {
		r.text(strings.ToUpper(cmd.Short[:1]) + cmd.Short[1:] + ".")
	}
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(r, "\nAlso: `%s`\n", strings.Join(cmd.Aliases, "`, `"))
	}
	if !cmd.HasAvailableSubCommands() || strings.Contains(cmd.Use, " ") { // the command can be run itself
		r.usage(cmd)
	}
	for _, sub := range cmd.Commands() {
		r.command(sub, heading+"#")
	}
}

func (r *reference) usage(cmd *cobra.Command) {
	use := strings.TrimSuffix(cmd.UseLine(), " [flags]")
	fmt.Fprintf(r, "\n```\n%s\n```\n", use)
	fmt.Fprintf(r, "\n```\n%s\n```\n", strings.Join(help.Examples(cmd), "\n"))
	own, asks := r.localFlags(cmd)
	if len(own) > 0 {
		r.WriteString("\n")
		r.flags(own)
	}
	switch {
	case cmd.Name() == "server" || cmd.Name() == "agent":
		r.WriteString("\nEvery key of the [configuration](configuration.md) is a flag, too.\n")
	case asks:
		r.WriteString("\nAnd the [flags of client commands](#flags-of-client-commands).\n")
	}
}

// localFlags returns the flags that are listed with the command, and whether the command also has the shared flags.
func (r *reference) localFlags(cmd *cobra.Command) (own []*pflag.Flag, asks bool) {
	var settings []string
	if cmd.Name() == "server" || cmd.Name() == "agent" {
		for _, k := range append(config.Keys(), config.AgentKeys()...) {
			settings = append(settings, k.Flag)
		}
	}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		isShared := slices.ContainsFunc(r.shared, func(s *pflag.Flag) bool { return s.Name == f.Name && s.Usage == f.Usage })
		isShared = isShared && cmd.Flags().Lookup("secret-id") != nil // cmq login and operator commands have only some of them
		asks = asks || isShared
		if !isShared && !f.Hidden && f.Name != "help" && f.Name != "output" && !slices.Contains(settings, f.Name) {
			own = append(own, f)
		}
	})
	return own, asks
}

func (r *reference) flags(list []*pflag.Flag) {
	r.WriteString("| flag | default | description |\n|---|---|---|\n")
	for _, f := range list {
		kind, usage := pflag.UnquoteUsage(f)
		name := strings.TrimSpace("--" + f.Name + " " + kind)
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		def := ""
		if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
			def = "`" + f.DefValue + "`"
		}
		fmt.Fprintf(r, "| `%s` | %s | %s |\n", name, def, cell(usage))
	}
}

// text writes a help text as paragraphs, with indented lines as code.
func (r *reference) text(long string) {
	for i, part := range strings.Split(strings.TrimSpace(long), "\n\n") {
		if i > 0 {
			r.WriteString("\n")
		}
		if strings.HasPrefix(part, "  ") {
			fmt.Fprintf(r, "```\n%s\n```\n", regexp.MustCompile(`(?m)^  `).ReplaceAllString(part, ""))
			continue
		}
		r.WriteString(markdownEscaper.Replace(part) + "\n")
	}
}

// markdownEscaper escapes the characters that have a meaning in Markdown.
var markdownEscaper = strings.NewReplacer("*", `\*`, "|", `\|`, "<", `\<`)

func cell(text string) string { return strings.ReplaceAll(markdownEscaper.Replace(text), "\n", " ") }

var (
	fencedCode = regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```$")
	inlineCode = regexp.MustCompile("`([^`\n]+)`")
	typed      = regexp.MustCompile(`(?m)^(?:\$ )?(?:go run \./cmd/)?cmq ([a-z].*)$`)
	quoted     = regexp.MustCompile(`'[^']*'|"[^"]*"`)
	afterwards = regexp.MustCompile(` +(?:#|\||&|>).*$| ….*$`)
)

// TestPagesNameCommands checks that every command and flag in the documentation exists.
func TestPagesNameCommands(t *testing.T) {
	t.Parallel()
	tried := map[string]bool{}
	require.NoError(t, filepath.WalkDir("../../docs", func(path string, d os.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".md") || filepath.Base(path) == filepath.Base(referencePage) {
			return err
		}
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		var lines []string
		for _, pattern := range []*regexp.Regexp{fencedCode, inlineCode} {
			for _, code := range pattern.FindAllSubmatch(text, -1) {
				for _, line := range typed.FindAllSubmatch(code[1], -1) {
					lines = append(lines, string(line[1]))
				}
			}
			text = fencedCode.ReplaceAll(text, nil)
		}
		for _, line := range lines {
			args := strings.Fields(afterwards.ReplaceAllString(quoted.ReplaceAllString(line, "x"), ""))
			if tried[strings.Join(args, " ")] {
				continue
			}
			tried[strings.Join(args, " ")] = true
			a := &app.App{Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: io.Discard, Environ: []string{"HOME=/"}}
			cmd, rest, err := newRootCommand(a, StartNode).Find(args)
			require.NoError(t, err, "%s: cmq %s", path, line)
			isGroup := cmd.HasParent() && cmd.HasAvailableSubCommands() && !strings.Contains(cmd.Use, " ")
			takesFlags := cmd.LocalNonPersistentFlags().HasFlags() && len(rest) > 0 && strings.HasPrefix(rest[0], "-") // as cmq dev does
			require.False(t, isGroup && len(rest) > 0 && !takesFlags, "%s: cmq %s: no such command", path, line)
			if err := cmd.ParseFlags(rest); err != nil && !strings.HasPrefix(err.Error(), "flag needs an argument") { // a page may name a flag without its value
				require.NoError(t, err, "%s: cmq %s", path, line)
			}
		}
		return nil
	}))
	require.Greater(t, len(tried), 100)
}
