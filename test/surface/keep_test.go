//go:build integration

package surface

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite the unreleased lines of the lists, and the table of permissions")

func keep(t *testing.T, file string, now []string) {
	t.Helper()
	require.NotEmpty(t, now)
	if err := Check(file, now, *update); err != nil {
		t.Error(err)
	}
}

// TestCheck: an update changes only the unreleased lines, and without an update every difference is an error.
func TestCheck(t *testing.T) {
	const released = preamble + "\n## 0.1.0\n\na\n\n## 0.2.0\n\nb\n"
	const before = released + "\n## Unreleased\n\nc\n"
	for _, c := range []struct {
		name           string
		now            []string
		update         bool
		problem, after string
	}{
		{"unchanged", []string{"c", "b", "a", "a"}, false, "", before},
		{"released line removed", []string{"a", "c"}, false, "no longer true:\n\n\tb\n", before},
		{"released line removed, with update", []string{"a", "d"}, true, "no longer true:\n\n\tb\n", before},
		{"new line", []string{"a", "b", "c", "d"}, false, "lacks these lines:\n\n\td\n", before},
		{"unreleased line removed", []string{"a", "b"}, false, "no longer true:\n\n\tc\n", before},
		{"unreleased line replaced, with update", []string{"a", "b", "d"}, true, "", released + "\n## Unreleased\n\nd\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "list.txt")
			require.NoError(t, os.WriteFile(file, []byte(before), 0o600))
			err := Check(file, c.now, c.update)
			if c.problem == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.problem)
			}
			after, err := os.ReadFile(file)
			require.NoError(t, err)
			require.Equal(t, c.after, string(after))
		})
	}
}
