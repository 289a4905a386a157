package messages

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// overTCP returns a client without an HTTP endpoint.
func overTCP(t *testing.T, c *nodetest.Cluster) *client.Client {
	endpoint := "tcp://" + c.Node(1).Options.TCP.Addr().String()
	sdk, err := client.New(endpoint, nodetest.KeyID, nodetest.Secret, nodetest.OverNetwork())
	require.NoError(t, err)
	t.Cleanup(func() { sdk.Close() })
	return sdk
}

func TestRetriesOfAConsumerDoNotStarveTheirTenant(t *testing.T) {
	keepLock := func(*client.Message, error) time.Duration { return -1 }
	for name, row := range map[string]struct {
		group   string
		tcp     bool
		options client.ConsumerOptions
	}{
		"defaults":         {group: "victim"},
		"over TCP":         {group: "victim", tcp: true},
		"no group":         {tcp: true},
		"no error reports": {group: "victim", options: client.ConsumerOptions{NoErrorReports: true}},
		"unchanged lock":   {group: "victim", options: client.ConsumerOptions{RetryDelay: keepLock}},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				c := nodetest.Start(t, 1)
				c.AwaitNewestLevel()
				_, err := c.CMQ(1).CreateQueue(t.Context(), "q", client.Settings{})
				require.NoError(t, err)
				consumed := c.CMQ(1).Queue("q")
				if row.tcp {
					consumed = overTCP(t, c).Queue("q")
				}
				q := c.CMQ(1).Queue("q")
				sendCopies(t, q, row.group, "bad", 64)
				failOnce(t, consumed, 64, row.options)
				sendCopies(t, q, "flood", "flood", 128)
				sendCopies(t, q, row.group, "new", 128)
				got := map[string]int{}
				for range 100 {
					m, err := q.Receive(t.Context(), 0)
					require.NoError(t, err)
					require.NoError(t, q.Delete(t.Context(), m.Handle))
					got[m.Body]++
				}
				require.GreaterOrEqual(t, got["new"], 49, "of %v", got)
			})
		})
	}
}

func TestRetryIsAPlainChangeOfVisibilityBelowItsLevel(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const below = api.ClusterLevel(api.FeatureFairness - 1)
		c := nodetest.Start(t, 3, func(o *node.Options) { o.TestServer.InitialLevel = below })
		_, err := c.CMQ(1).CreateQueue(t.Context(), "q", client.Settings{})
		require.NoError(t, err)
		for _, q := range []*client.Queue{c.CMQ(2).Queue("q"), overTCP(t, c).Queue("q")} {
			sendCopies(t, q, "g", "bad", 1)
			m, err := q.Receive(t.Context(), time.Second)
			require.NoError(t, err)
			handles := []string{m.Handle}
			require.NoError(t, c.CMQ(3).Queue("q").BatchReportFailure(t.Context(), handles, "no such address"))
			require.NoError(t, q.BatchRetry(t.Context(), handles, 5*time.Second))
			postponed := time.Now()
			m, err = q.Receive(t.Context(), 20*time.Second)
			require.NoError(t, err)
			require.InDelta(t, 5, time.Since(postponed).Seconds(), 1)
			require.NoError(t, q.Delete(t.Context(), m.Handle))
		}
		require.Equal(t, below, c.Node(1).Meta.Table().Level())
	})
}

func sendCopies(t *testing.T, q *client.Queue, group, body string, n int) {
	for batch := range slices.Chunk(slices.Repeat([]string{body}, n), client.MaxBatch) {
		_, err := q.BatchSendWith(t.Context(), batch, client.SendOptions{GroupID: group})
		require.NoError(t, err)
	}
}

// failOnce runs a Consumer until n messages have failed, and stops it before the first retry is due.
func failOnce(t *testing.T, q *client.Queue, n int, options client.ConsumerOptions) {
	ctx, stop := context.WithTimeout(t.Context(), 500*time.Millisecond) // of virtual time
	defer stop()
	var failures atomic.Int64
	handler := func(context.Context, *client.Message) error {
		failures.Add(1)
		return errors.New("no such address")
	}
	require.NoError(t, q.Consume(ctx, handler, options))
	require.EqualValues(t, n, failures.Load())
}
