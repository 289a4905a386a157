//go:build integration

package manual

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestGoCode: each line of Go code in the documentation appears, in the same order, in the SDK's examples, which are compiled and run.
// The documentation may omit lines. It may also quote the example with a database.
func TestGoCode(t *testing.T) {
	t.Parallel()
	code, err := os.ReadFile("../../client/example_test.go")
	require.NoError(t, err)
	examples := strings.Split(string(code), "\nfunc Example")
	database, err := os.ReadFile("../../examples/database/prepared.go")
	require.NoError(t, err)
	examples = append(examples, string(database))
	tried := 0
	for _, pattern := range []string{"../../docs/guides/*.md", "../../docs/*.md", "../../README*.md"} {
		pages, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, name := range pages {
			text, err := os.ReadFile(name)
			require.NoError(t, err)
			for _, b := range blocks(string(text)) {
				if b.language != "go" {
					continue
				}
				require.True(t, isIn(examples, b.text), "%s: no example of package client has these lines:\n%s", name, b.text)
				tried++
			}
		}
	}
	require.Greater(t, tried, 5)
}

func isIn(examples []string, code string) bool {
	for _, example := range examples {
		have, missing := strings.Split(example, "\n"), false
		for line := range strings.Lines(code) {
			for len(have) > 0 && strings.TrimSpace(have[0]) != strings.TrimSpace(line) {
				have = have[1:]
			}
			missing = len(have) == 0
			if missing {
				break
			}
			have = have[1:]
		}
		if !missing {
			return true
		}
	}
	return false
}
