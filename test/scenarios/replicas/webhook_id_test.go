package replicas

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestClustersFromOneBackupShareOnlyTheWebhookIDsOfItsMessages(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m, place := nodetest.New(t), backup.Dir(t.TempDir())
		start := func() *nodetest.Node {
			n := m.StartNode(1, []api.NodeID{1}, nodetest.WithoutPeers, nodetest.AllowLoopback)
			m.AwaitReady()
			return n
		}
		n := start()
		m.AwaitNewestLevel()
		url, requests := fixture.NewEndpoint(t, func(string) int { return http.StatusOK })
		_, err := m.CMQ(1).CreateTopic(m.Context(), "t", client.TopicSettings{})
		require.NoError(t, err)
		_, err = m.CMQ(1).Topic("t").Subscribe(m.Context(), "s", client.Subscription{
			Protocol: client.ToHTTP, Endpoint: url,
			Push: client.PushSettings{
				Secret: new("whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz"), StandardWebhooks: new(true), Paused: new(true),
			},
		})
		require.NoError(t, err)
		publish := func() {
			_, err := m.CMQ(1).Topic("t").Publish(m.Context(), "notice", client.PublishOptions{})
			require.NoError(t, err)
		}
		publish()
		_, err = backup.Create(m.Context(), fixture.BackupSource(n, func() {}), place, backup.Options{})
		require.NoError(t, err)

		// deliver returns the requests for the message of the backup and for a new one, and stops the cluster.
		deliver := func() (stored, published http.Header) {
			resume := client.Subscription{Push: client.PushSettings{Paused: new(false)}}
			require.NoError(t, m.CMQ(1).Topic("t").SetSubscription(m.Context(), "s", resume))
			stored = fixture.NextRequest(t, requests).Header
			publish()
			published = fixture.NextRequest(t, requests).Header
			m.Stop(1)
			return stored, published
		}
		original, _ := deliver()
		salts := map[string]bool{saltsIn(original): true}
		for range 2 {
			restoreOn(m, 1, place)
			start()
			stored, published := deliver()
			require.Equal(t, original.Get("webhook-id"), stored.Get("webhook-id"))
			require.NotContains(t, salts, saltsIn(published))
			salts[saltsIn(published)] = true
		}
	})
}

// saltsIn returns the webhook-id without the message's id, which two restored clusters may both assign.
func saltsIn(h http.Header) string {
	return strings.TrimSuffix(h.Get("webhook-id"), h.Get("x-cmq-message-id"))
}
