package cli

import (
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/terms"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/test/surface"
)

const surfaceLists = "../../test/surface/"

// allCommands returns cmq and the commands below it, without those that cobra adds.
func allCommands() []*cobra.Command {
	a := &app.App{Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: io.Discard, Environ: []string{"HOME=/"}}
	all := []*cobra.Command{newRootCommand(a, StartNode)}
	all[0].InitDefaultVersionFlag()
	for i := 0; i < len(all); i++ {
		for _, sub := range all[i].Commands() {
			if !slices.Contains([]string{"help", "completion"}, sub.Name()) {
				all = append(all, sub)
			}
		}
	}
	return all
}

// flagUsage matches the help for a flag: its letter, name, type and default.
var flagUsage = regexp.MustCompile(`(?m)^ +(?:-(\w), )?--([a-z0-9-]+)(?: ([^\s\[]+))?(?:\[=\S*\])? {2,}.*?(?:\(default (.*)\))?$`)

// tunedCommands are the commands whose flag defaults may change. The defaults of servers and agents are in test/surface/config.txt.
var tunedCommands = []string{"cmq server", "cmq agent", "cmq bench", "cmq sim"}

// flagLines describes the flags of a command, under each name by which the parser finds them.
func flagLines(cmd *cobra.Command, path string) (lines []string) {
	usages := strings.ReplaceAll(cmd.LocalFlags().FlagUsages(), "[=true|false]", "")
	for _, f := range flagUsage.FindAllStringSubmatch(usages, -1) {
		letter, names, kind, byDefault := f[1], []string{f[2]}, f[3], f[4]
		if path == "cmq node status" && f[2] == "replicas" {
			names = append(names, "copies") // see acceptFormerNames
		}
		if f[2] == "sort" && byDefault != "" { // the list has the key that the server gets
			byDefault = strconv.Quote(terms.MetricName(strings.Trim(byDefault, `"`)))
		}
		for _, name := range names {
			flag := path + " --" + name
			lines = append(lines, strings.TrimSpace(flag+" "+kind))
			if letter != "" {
				lines = append(lines, flag+" is -"+letter)
			}
			if byDefault != "" && !slices.Contains(tunedCommands, path) && cmd.Name() != "set" {
				lines = append(lines, flag+" is "+byDefault+" if it is not given")
			}
		}
	}
	return lines
}

// TestSurfaceOfFlags: every command, alias and flag is in test/surface/cli.txt, and those of releases still exist.
func TestSurfaceOfFlags(t *testing.T) {
	var lines []string
	for _, cmd := range allCommands() {
		cmd.Flags().VisitAll(func(f *pflag.Flag) { f.Hidden = false })
		described := strings.Fields(strings.Join(flagLines(cmd, cmd.CommandPath()), " "))
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if !slices.Contains(described, "--"+f.Name) {
				t.Errorf("flagUsage does not match the help of %s --%s", cmd.CommandPath(), f.Name)
			}
		})
		name := cmd.CommandPath()
		lines = append(lines, name)
		for _, alias := range cmd.Aliases {
			lines = append(lines, name+" is also called "+alias)
		}
		lines = append(lines, flagLines(cmd, name)...)
	}
	if err := surface.Check(surfaceLists+"cli.txt", lines, *update); err != nil {
		t.Error(err)
	}
}

// withoutJSON are the commands that print no JSON of their own with -o json. cmq audit export copies the lines of GET /cluster/audit, which
// are in test/surface/admin.txt.
var withoutJSON = []string{
	"cmq agent", "cmq server", "cmq witness", "cmq audit export", "cmq cluster secret",
	"cmq cert ca", "cmq cert client", "cmq cert node", "cmq cert server",
	"cmq kubernetes node-config", "cmq kubernetes prepare", "cmq kubernetes rollout",
	"cmq kubernetes await-restore", "cmq kubernetes metrics-token", "cmq kubernetes secret",
}

// TestSurfaceOfJSON: every field that a command may print with -o json is in test/surface/cli-json.txt, and those of releases still exist.
func TestSurfaceOfJSON(t *testing.T) {
	t.Parallel()
	code, err := surface.LoadCommands("./...", "newRootCommand")
	require.NoError(t, err)
	observed, err := surface.Lines(surfaceLists + "cli-runs.txt")
	require.NoError(t, err)
	var lines, silent []string
	for _, cmd := range allCommands() {
		name := cmd.CommandPath()
		fields, err := code.JSON(cmd.Short, cmd.RunE)
		require.NoError(t, err, name)
		if name == "cmq dev" {
			fields = slices.DeleteFunc(fields, func(field string) bool { // --apply shares the code of cmq apply, but never turns its JSON output on
				return !regexp.MustCompile(`(?i)endpoint|admin|secret(Id|Key)`).MatchString(field)
			})
		}
		for _, field := range fields {
			lines = append(lines, name+" gives "+field)
		}
		isRun := slices.ContainsFunc(observed, func(line string) bool { return strings.HasPrefix(line, name+" gives ") })
		if len(fields) == 0 && !isRun && !cmd.HasSubCommands() {
			silent = append(silent, name)
		}
	}
	assert.ElementsMatch(t, withoutJSON, silent,
		"no JSON output was found in the code of these commands; add a command to withoutJSON if it prints none, else to commands in test/surface/cli_test.go")
	if err := surface.Check(surfaceLists+"cli-json.txt", lines, *update); err != nil {
		t.Error(err)
	}
}
