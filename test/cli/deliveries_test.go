//go:build integration

package cli_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/nodetest"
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
	require.JSONEq(t, `{"complete":true,"deliveries":[]}`, n.says("subscription deliveries events shop -o json"))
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

func TestOnlyARedriveWithoutASelectionHurriesRetries(t *testing.T) {
	t.Parallel()
	n, ids := withHistory(t)
	c, err := client.New(n.Endpoint(), n.SecretID(), n.SecretKey())
	require.NoError(t, err)
	defer c.Close()
	shop, err := c.Topic("events").Subscribe(t.Context(), "shop", client.Subscription{
		Protocol: client.ToHTTP, Endpoint: "http://127.0.0.1/", Push: client.PushSettings{Agent: new("plant")},
	})
	require.NoError(t, err)
	id := strings.TrimSpace(n.run("topic", "publish", "events", "paid"))
	got, err := c.Agent("plant").Receive(t.Context(), shop, client.ReceiveOptions{Max: 1, Wait: 10 * time.Second})
	require.NoError(t, err)
	failure := &client.PushResult{Answer: "status 500"}
	require.NoError(t, c.Agent("plant").Retry(t.Context(), shop, got[0].Handle, time.Hour, failure))

	const redrive, kept = "subscription redrive events shop ", "waiting retries keep their times"
	for _, flags := range []string{"--group nosuch", "--no-group", "--since 1h", "--until 1h", "--search paid"} {
		require.Contains(t, n.says(redrive+flags), kept, flags)
		out := n.says(redrive + flags + " --dry-run")
		require.Contains(t, out, kept, flags)
		require.NotContains(t, out, "would be due", flags)
	}
	require.Contains(t, n.said(exit.Failure, "", redrive+"--id "+id), kept)
	require.Contains(t, n.says(redrive+"--dry-run"), "waiting retries that would be due now: all")
	require.Contains(t, n.says(redrive+"--dry-run -o json"), "wouldHurry")
	out := n.says(redrive)
	require.Contains(t, out, "waiting retries that are due now: 1", "no earlier command has hurried it")
	require.NotContains(t, out, "cmq: ")

	n.says("subscription pause events shop")
	for _, line := range []string{redrive, redrive + "--dry-run", "subscription resend events shop " + ids[0]} {
		require.Contains(t, n.says(line), "until you run: cmq subscription resume events shop", line)
	}
	require.NotContains(t, n.says("subscription resume events shop"), "cmq: ")
}

func TestCommandsSayThatRetriesKeepTheirTimesBeforeAnUpgrade(t *testing.T) {
	t.Parallel()
	c := nodetest.Start(t, 3, nodetest.OnSockets(t), func(o *node.Options) { // a single node would finalize
		o.TestServer.InitialLevel = api.ClusterLevel(api.FeatureDeliveryTools - 1)
	})
	environ := []string{
		"HOME=" + t.TempDir(), "CMQ_ENDPOINT=http://" + c.Node(1).Options.HTTP.Addr().String(),
		"CMQ_SECRET_ID=" + nodetest.Key().ID, "CMQ_SECRET_KEY=" + nodetest.Key().Secret,
	}
	says := func(line string) string {
		var out strings.Builder
		a := &app.App{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Environ: environ}
		require.Equal(t, exit.OK, cli.Run(t.Context(), a, cli.StartNode, strings.Fields(line)), "%s: %s", line, &out)
		return out.String()
	}
	nodetest.Await(t, func() bool {
		a := &app.App{Stdout: io.Discard, Stderr: io.Discard, Environ: environ}
		create := "topic create events --rewind 1d" // it is refused until the new cluster has reached its level
		return cli.Run(t.Context(), a, cli.StartNode, strings.Fields(create)) == exit.OK
	})
	says("subscription create events shop --agent plant --http http://127.0.0.1/")
	says("topic publish events paid")
	for _, command := range []string{"redrive", "redrive --dry-run", "resume", "set --url http://127.0.0.1/new"} {
		out := says("subscription " + command + " events shop")
		require.Contains(t, out, "waiting retries keep their times until the upgrade", command)
		require.NotContains(t, out, "due now", command)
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
		"events ordered " + ids[0]: "cmq subscription rewind TOPIC NAME --to TIME",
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
