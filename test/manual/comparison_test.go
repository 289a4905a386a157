//go:build integration

package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const comparisonPage, chineseComparisonPage = "../../docs/beside-cmq.md", "../../docs/zh-CN/beside-cmq.md"

var (
	commandAndOutput = regexp.MustCompile("^`(cmq [^`]+)`(?: prints `([^`]+)`)?$")
	linkToTest       = regexp.MustCompile(`^\[(Test\w+)\]\((.+)\)$`)
	exampleCommand   = regexp.MustCompile("^`go run (\\./examples/\\w+)`$")
)

// evidenceOf returns the entries in the last column of a page's tables.
func evidenceOf(t *testing.T, page string) (entries []string) {
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "| ") || strings.HasPrefix(line, "| CMQ |") {
			continue
		}
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		require.Len(t, cells, 3, line)
		entries = append(entries, strings.Split(cells[2], "<br>")...)
	}
	require.NotEmpty(t, entries)
	return entries
}

// The commands run against cmq dev, and the tests and examples must exist. test/examples runs the examples, test/soak
// checks the names of soak tests, and test/lint checks the links.
func TestComparisonWithCMQHasWorkingEvidence(t *testing.T) {
	t.Parallel()
	printed, _ := startDev(t, filepath.Dir(build(t)), "./cmq dev", filepath.Join(t.TempDir(), "cmq-data"))
	exports := printed[0]
	require.Contains(t, exports, "CMQ_ADMIN=", "operators' commands must not go to the default address")
	for _, entry := range evidenceOf(t, comparisonPage) {
		if m := commandAndOutput.FindStringSubmatch(entry); m != nil {
			output := paste(t, "", exports, m[1])
			t.Logf("$ %s\n%s", m[1], output)
			if m[2] != "" {
				require.Equal(t, m[2]+"\n", output, m[1])
			}
		} else if m := linkToTest.FindStringSubmatch(entry); m != nil {
			source, err := os.ReadFile(filepath.Join(filepath.Dir(comparisonPage), m[2]))
			require.NoError(t, err)
			require.True(t, strings.Contains(string(source), "\nfunc "+m[1]+"("), "%s has no %s", m[2], m[1])
		} else if m := exampleCommand.FindStringSubmatch(entry); m != nil {
			require.FileExists(t, filepath.Join("../..", m[1], "main.go"))
		} else {
			require.Regexp(t, "^`make soak [^`]+`$|\\.md\\)$", entry, "no test checks this kind of evidence")
		}
	}
}

func TestChineseComparisonHasTheSameEvidence(t *testing.T) {
	t.Parallel()
	toEnglish := strings.NewReplacer("](../", "](", "输出", "prints")
	chinese := strings.Join(evidenceOf(t, chineseComparisonPage), "\n")
	require.Equal(t, strings.Join(evidenceOf(t, comparisonPage), "\n"), toEnglish.Replace(chinese))
}
