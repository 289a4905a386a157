//go:build integration

package surface

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	releaseCommit = regexp.MustCompile(`(?m)^This release is commit ([0-9a-f]+)`)
	codeSpan      = regexp.MustCompile("```[^`]*```|`[^`]+`")
	word          = regexp.MustCompile(`[\w-]+`)

	// connectives are the words that the lists put between names.
	connectives = strings.Fields("is also called if it not given gives takes may give take has of each with " +
		"const func type var struct interface")

	// notInterfaces matches the lines in the lists of 0.9.0 that describe no interface of that release: headings, and
	// defaults that earlier releases had. The lists of later releases have no such lines.
	notInterfaces = regexp.MustCompile(`^## |^cmq (queue|topic) create --max-size is 65536 |` +
		`^cmq topic create --retention is 24h0m0s |^cmq queue create --max-messages is 100000000 `)
)

// TestRemovedLinesHaveUpgradeSteps compares the lists with those in the last release's commit. It checks that the
// changelog names what was removed; whether the step is right is for the reviewer to judge.
func TestRemovedLinesHaveUpgradeSteps(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	require.NoError(t, err)
	_, unreleased, found := strings.Cut(string(changelog), "\n## Unreleased\n")
	require.True(t, found, "the changelog has no section Unreleased")
	unreleased, releases, _ := strings.Cut(unreleased, "\n## ")
	commit := releaseCommit.FindStringSubmatch(releases)
	require.NotNil(t, commit, "the changelog names no release's commit")

	files := git(t, "ls-tree", "--name-only", commit[1], "test/surface/", "client/api.txt", "cmqtest/api.txt")
	require.Contains(t, files, "test/surface/cli.txt")
	for file := range strings.FieldsSeq(files) {
		if filepath.Ext(file) != ".txt" {
			continue
		}
		released := slices.DeleteFunc(parseList(git(t, "show", commit[1]+":"+file)), notInterfaces.MatchString)
		now, err := Lines(filepath.Join("../..", file))
		require.NoError(t, err)
		if missing := removalsWithoutStep(released, now, unreleased); len(missing) > 0 {
			t.Errorf("%s lacks lines that the last release had. Restore them, or give the upgrade step under "+
				"Unreleased in CHANGELOG.md, with each of these names in backquotes:\n\n\t%s",
				file, strings.Join(missing, "\n\t"))
		}
	}
}

func git(t *testing.T, args ...string) string {
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "git", args...)
	cmd.Dir = "../.."
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "%sIn a shallow clone, run: git fetch --unshallow", stderr.String())
	return string(out)
}

// removalsWithoutStep returns the removed names that no code span of the steps contains, each with a line that had it.
//
// The removed name of a line is the first name at which it differs from all present lines. So one step covers a
// command with all its flags, or a type with all its fields.
func removalsWithoutStep(released, now []string, steps string) (missing []string) {
	present := map[string]bool{} // each beginning of a present line
	for _, line := range now {
		names := namesIn(line)
		for i := range names {
			present[strings.Join(names[:i+1], " ")] = true
		}
	}
	known := word.FindAllString(strings.Join(codeSpan.FindAllString(steps, -1), " "), -1)
	for _, line := range without(released, now) {
		names := namesIn(line)
		i := 0
		for i < len(names)-1 && present[strings.Join(names[:i+1], " ")] {
			i++
		}
		if !slices.Contains(known, names[i]) {
			known = append(known, names[i])
			missing = append(missing, names[i]+", in: "+line)
		}
	}
	return missing
}

func namesIn(line string) []string {
	return slices.DeleteFunc(word.FindAllString(line, -1), func(w string) bool { return slices.Contains(connectives, w) })
}

func TestAStepMustHaveTheRemovedName(t *testing.T) {
	now := []string{"cmq send", "cmq send --delay duration", "cmq send --wait is 2s if it is not given",
		"cmq send gives list[].id text", "client: type Job struct", "client: type Job struct, ID string"}
	for _, c := range []struct{ name, removed, steps, missing string }{
		{"nothing removed", "", "", ""},
		{"flag", "cmq send --after duration", "", "--after"},
		{"flag with a step", "cmq send --after duration", "Replace `cmq send --after` with `--delay`.", ""},
		{"name outside a code span", "cmq send --after duration", "`cmq send` loses --after, use `--delay`.", "--after"},
		{"part of a longer name", "cmq send --after duration", "`--after-all`", "--after"},
		{"letter of a flag", "cmq send --delay is -d", "`--delay is`", "-d"},
		{"default", "cmq send --wait is 1s if it is not given", "`--wait`", "1s"},
		{"command with its flags", "cmq post\ncmq post --delay duration", "", "post"},
		{"command with a step", "cmq post\ncmq post --delay duration", "`cmq post`", ""},
		{"nested field", "cmq send gives list[].msgId text", "`list`", "msgId"},
		{"field of a type", "client: type Job struct, Unknown bool", "`Job`", "Unknown"},
		{"beginning of a present line", "cmq send --delay", "", "--delay"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var names []string
			for _, removal := range removalsWithoutStep(append(parseList(preamble+c.removed), now...), now, c.steps) {
				name, _, _ := strings.Cut(removal, ",")
				names = append(names, name)
			}
			require.Equal(t, c.missing, strings.Join(names, " "))
		})
	}
}
