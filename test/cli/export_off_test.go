//go:build integration

package cli_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestExportTurnsSwitchesOffButDeletesNoWindowOrHeader(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "apply", "-f", fileWith(t, `
queues: {q: }
topics: {t: {subscriptions: {copy: {queue: q}, hook: {http: "https://a.test/"}}}}`))
	exported := mustRun(t, url, "export")
	for _, line := range []string{"sqs-extensions: false", "queue-delay: false", "standard-webhooks: false"} {
		require.Contains(t, exported, line)
	}
	file := fileWith(t, exported)
	mustRun(t, newHTTPServer(t), "apply", "-f", file)

	mustRun(t, url, "queue", "set", "q", "--sqs-extensions")
	mustRun(t, url, "topic", "set", "t", "--rewind", "1h")
	mustRun(t, url, "subscription", "set", "t", "hook", "--push-header", "Authorization=secret")
	applied := mustRun(t, url, "apply", "-f", file)
	require.Contains(t, applied, "changed queue q: sqs-extensions")
	require.NotContains(t, applied, "topic")
	require.NotContains(t, applied, "subscription")
}
