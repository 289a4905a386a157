//go:build integration

package cli_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestQueueList(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "queue", "create", "failed")
	mustRun(t, url, "queue", "create", "orders", "--dead-letter", "failed", "--max-receives", "3")
	mustRun(t, url, "send", "orders", "x")
	mustRun(t, url, "send", "orders", "later", "--delay", "1h")
	require.Contains(t, collapseSpaces(mustRun(t, url, "queue", "list")),
		"NAME READY IN FLIGHT DELAYED DEAD-LETTERED OLDEST IN/S RECEIVED/S DELETED/S WAIT EMPTY/S ID failed 0 0 0 0 - 0 0 0 - 0 queue-00000001 orders 1 0 1 0 ")
	var list []map[string]any
	require.NoError(t, json.Unmarshal([]byte(mustRun(t, url, "queue", "list", "--sort", "active", "--limit", "1", "-o", "json")), &list))
	require.Len(t, list, 1)
	require.Subset(t, list[0], map[string]any{"name": "orders", "active": 1., "delayed": 1., "inPerSecond": .2})
	code, _, errs := call(t, url, "", "queue", "list", "--sort", "size")
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, `--sort must be name, ready, `)
}

// TestQueueListOfOtherServices: a server of another vendor returns only names.
func TestQueueListOfOtherServices(t *testing.T) {
	_, url := newFakeService(t)
	mustRun(t, url, "queue", "create", "q")
	require.Equal(t, "NAME ID q queue-1", collapseSpaces(mustRun(t, url, "queue", "list", "--limit", "5")))
	code, _, errs := call(t, url, "", "queue", "list", "--sort", "active")
	require.NotZero(t, code)
	require.Contains(t, errs, "the server does not support this request")
}
