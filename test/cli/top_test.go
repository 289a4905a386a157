//go:build integration

package cli_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
)

// TestTopInAPipe checks that cmq top prints once and exits.
func TestTopInAPipe(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "queue", "create", "orders")
	mustRun(t, url, "queue", "create", "idle")
	mustRun(t, url, "send", "idle", "x")
	require.Regexp(t, `^NAME .* ID idle 1 .* orders 0 `, collapseSpaces(mustRun(t, url, "top")))
	require.NotContains(t, mustRun(t, url, "top", "--limit", "1"), "orders")
	var view struct {
		Total  int
		Sum    struct{ Active int }
		Queues []struct{ Name string }
	}
	require.NoError(t, json.Unmarshal([]byte(mustRun(t, url, "top", "-o", "json", "--sort", "name")), &view))
	require.Equal(t, []int{2, 1}, []int{view.Total, view.Sum.Active})
	require.Equal(t, "idle", view.Queues[0].Name)
	code, _, errs := call(t, url, "", "top", "--sort", "size")
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, "--sort must be name, ready")
}
