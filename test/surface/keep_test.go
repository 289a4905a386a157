//go:build integration

package surface

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite the lists, and the table of permissions")

func keep(t *testing.T, file string, now []string) {
	t.Helper()
	require.NotEmpty(t, now)
	if err := Check(file, now, *update); err != nil {
		t.Error(err)
	}
}

// TestCheck: an update rewrites the list, and without an update every difference is an error.
func TestCheck(t *testing.T) {
	const before = preamble + "a\nb\n"
	for _, c := range []struct {
		name           string
		now            []string
		update         bool
		problem, after string
	}{
		{"unchanged", []string{"b", "a", "a"}, false, "", before},
		{"line removed", []string{"a"}, false, "no longer true:\n\n\tb\n", before},
		{"new line", []string{"a", "b", "c"}, false, "lacks these lines:\n\n\tc\n", before},
		{"line replaced, with update", []string{"c", "a", "c"}, true, "", preamble + "a\nc\n"},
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
