//go:build integration

package cli_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestGroupSettingsOfSubscriptions(t *testing.T) {
	one, two := newHTTPServer(t), newHTTPServer(t)
	mustRun(t, one, "topic", "create", "news")
	mustRun(t, one, "subscription", "create", "news", "orders", "--http", "https://example.com/", "--fifo")
	mustRun(t, one, "subscription", "create", "news", "tenants", "--http", "https://example.com/", "--max-in-flight-per-group", "2")
	require.Contains(t, collapseSpaces(mustRun(t, one, "subscription", "show", "news", "orders")), "fifo yes")
	require.Contains(t, collapseSpaces(mustRun(t, one, "subscription", "set", "news", "tenants", "--max-in-flight-per-group", "3")), "max in flight per group 3")

	exported := mustRun(t, one, "export")
	require.Contains(t, exported, "fifo: true\n")
	require.Contains(t, exported, "max-in-flight-per-group: 3\n")
	mustRun(t, two, "apply", "-f", fileWith(t, exported))
	require.Equal(t, exported, mustRun(t, two, "export"))
	require.Equal(t, "nothing to change\n", mustRun(t, two, "apply", "-f", fileWith(t, exported)))

	for subscription, want := range map[string]string{
		`orders: {http: "https://example.com/", fifo: false}`:            "fifo is chosen when a subscription is created",
		`new: {queue: orders, fifo: true}`:                               "forwards to a queue cannot be FIFO",
		`new: {http: "https://example.com/", fifo: true, ordered: true}`: "cannot be both FIFO",
	} {
		code, out, errs := call(t, two, "", "apply", "-f", fileWith(t, "queues: {orders: }\ntopics: {news: {subscriptions: {"+subscription+"}}}"))
		require.Equal(t, []any{exit.Usage, ""}, []any{code, out}, errs)
		require.Contains(t, errs, want)
	}
}
