//go:build integration || soak

package upgrade

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// step is a line of a script in testdata/compare. An indented line continues the line before it.
//
//	[fails] [await=REGEXP] KIND ARGUMENTS
//
// The kinds are:
//
//	sqs, sns, sts ACTION NAME=VALUE…   AWS's Query protocol
//	sqs-json ACTION BODY               AWS's JSON protocol
//	api ACTION NAME=VALUE…             CMQ's API 2.0, or 3.0 with the parameter Version
//	GET, POST PATH [BODY]              the admin API
//	pushed NAME                        the next request that {hook}/NAME has received
//	$ COMMANDS                         bash; cmq is the program under test, cmq-old the old one, cmq-server the node's
//
// {NAME} stands for the latest value of a field with that name. {hook} is the URL of an endpoint that accepts pushes,
// {tcpURL} is the node's TCP endpoint, {sqs} and {sns} begin an ARN, and {idToken} is anna's token from the issuer corp.
type step struct {
	fails      bool           // the old release refuses the step, or some releases do; otherwise it must succeed there
	await      *regexp.Regexp // the step is repeated until its output matches
	kind, args string
}

func (s step) String() string { return s.kind + " " + s.args }

var stepSyntax = regexp.MustCompile(`^(fails )?(?:await=(\S+) )?(sqs|sns|sts|sqs-json|api|GET|POST|pushed|\$) (.+)$`)

// readScripts returns the scripts by name.
func readScripts(t *testing.T) map[string][]step {
	paths, err := filepath.Glob("testdata/compare/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	scripts := make(map[string][]step)
	for _, path := range paths {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		name := strings.TrimSuffix(filepath.Base(path), ".txt")
		for line := range strings.SplitSeq(regexp.MustCompile(`\n +`).ReplaceAllString(string(text), " "), "\n") {
			if line == "" || line[0] == '#' {
				continue
			}
			parts := stepSyntax.FindStringSubmatch(line)
			require.NotNil(t, parts, "%s: %s", path, line)
			scripts[name] = append(scripts[name], step{parts[1] != "", regexp.MustCompile(parts[2]), parts[3], parts[4]})
		}
	}
	return scripts
}

// releasedSurface returns a list of test/surface as it was in the last release.
func releasedSurface(t *testing.T, file string) string {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	require.NoError(t, err)
	commit := regexp.MustCompile(`(?m)^This release is commit (\w+)`).FindStringSubmatch(string(changelog))
	require.NotNil(t, commit, "the changelog names no release's commit")
	list, err := exec.CommandContext(t.Context(), "git", "show", commit[1]+":test/surface/"+file).CombinedOutput()
	require.NoError(t, err, "%sIn a shallow clone, run: git fetch --unshallow", list)
	return string(list)
}

func TestComparedScriptsHaveEveryReleasedAction(t *testing.T) {
	used := make(map[string]bool)
	for _, steps := range readScripts(t) {
		for _, s := range steps {
			used[strings.TrimSuffix(s.kind, "-json")+" "+strings.Fields(s.args)[0]] = true
		}
	}
	for _, list := range []struct{ kind, file, action string }{
		{"sqs", "aws.txt", `^SQS (\w+)$`}, {"sns", "aws.txt", `^SNS (\w+)$`}, {"api", "http.txt", `^([A-Z]\w+) (?:takes|gives) `},
	} {
		actions := regexp.MustCompile("(?m)"+list.action).FindAllStringSubmatch(releasedSurface(t, list.file), -1)
		require.NotEmpty(t, actions)
		for _, found := range actions {
			action := list.kind + " " + found[1]
			assert.True(t, used[action], "add a step %q to a script in testdata/compare", action)
			used[action] = true
		}
	}
}
