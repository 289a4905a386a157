//go:build integration

package cli_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestSupportListsHurriesAndResendsDeliveries(t *testing.T) {
	t.Parallel()
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "3600")
		http.Error(w, "internal details", http.StatusInternalServerError)
	}))
	defer endpoint.Close()
	n, ids := withHistory(t)
	n.says("subscription create events shop --http " + endpoint.URL)
	require.Contains(t, n.says("subscription deliveries events shop"), "the traces have no such attempt")
	awaitAttempts := func(attempts int) (out string) {
		require.Eventually(t, func() bool {
			out = n.says("subscription deliveries events/shop --outcome failed")
			return strings.Count(out, ids[0]) == attempts
		}, time.Minute, 10*time.Millisecond)
		return out
	}

	n.Advance(72 * time.Hour) // the message is older than its retention, but within the rewind window
	require.Contains(t, n.says("subscription resend events/shop "+ids[0]), "queued")
	out := awaitAttempts(1)
	require.Regexp(t, ids[0]+` +1 +failed +500 `, out)
	require.Contains(t, out, "responses are kept only from public addresses")
	require.Contains(t, n.says("subscription redrive events shop"), "waiting retries that are due now: 1")
	awaitAttempts(2)
	require.Contains(t, n.says("subscription deliveries events shop --limit 1"), "continue with: --position")
	require.NotContains(t, n.says("subscription deliveries events shop --outcome delivered"), ids[0])

	out = n.said(exit.Failure, "", "subscription test events shop")
	require.Contains(t, out, "the address is not public")
	require.NotContains(t, out, "internal details")
	for _, flags := range []string{"--outcome maybe", "--limit 0"} {
		n.said(exit.Usage, "", "subscription deliveries events shop "+flags)
	}
}

func TestResendSaysWhyItIsRefused(t *testing.T) {
	t.Parallel()
	n, ids := withHistory(t)
	const hook = " --agent plant --http http://127.0.0.1/"
	n.says("topic create plain")
	n.says("subscription create plain shop" + hook)
	n.says("subscription create events tagged --tag rare" + hook)
	n.says("subscription create events ordered --ordered" + hook)
	for arguments, reason := range map[string]string{
		"plain shop " + ids[0]:     "keeps no history",
		"events tagged " + ids[0]:  "filters reject",
		"events ordered " + ids[0]: "could hold back",
		"events tagged 12345":      "history has no message",
	} {
		require.Contains(t, n.said(exit.Failure, "", "subscription resend "+arguments), reason)
	}
}

func TestQuietSubscriptionIsNoProblem(t *testing.T) {
	t.Parallel()
	n := memoryNode{cmqtest.Start(t), t}
	n.says("queue create q")
	n.says("topic create events")
	n.says("subscription create events busy --queue q")
	n.says("subscription create events quiet --queue q --tag rare")
	n.says("topic publish events paid --tag common")
	for _, line := range []string{"subscription list events", "topic list", "topic show events"} {
		require.NotContains(t, n.says(line), "problem", line)
	}
	require.Regexp(t, `filtered out +1`, n.says("subscription show events quiet"))
}
