package cmqtest_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/cmqtest"
)

const day = 24 * time.Hour

// overBothProtocols runs a test with a client for HTTP, and with a client for TCP. Neither client retries.
func overBothProtocols(t *testing.T, test func(t *testing.T, srv *cmqtest.Server, c *client.Client)) {
	for name, options := range map[string][]client.Option{"HTTP": nil, "TCP": {client.WithTCP()}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			srv := cmqtest.Start(t)
			test(t, srv, srv.NewClient(append(options, client.WithRetries(0))...))
		})
	}
}

func createQueue(t *testing.T, c *client.Client, name string, settings client.Settings) *client.Queue {
	t.Helper()
	_, err := c.CreateQueue(t.Context(), name, settings)
	require.NoError(t, err)
	return c.Queue(name)
}

// subscribe creates the topic "events" with one subscription.
func subscribe(t *testing.T, c *client.Client, s client.Subscription) *client.Topic {
	t.Helper()
	_, err := c.CreateTopic(t.Context(), "events", client.TopicSettings{})
	require.NoError(t, err)
	topic := c.Topic("events")
	_, err = topic.Subscribe(t.Context(), "first", s)
	require.NoError(t, err)
	return topic
}

func send(t *testing.T, q *client.Queue, bodies ...string) {
	t.Helper()
	_, err := q.BatchSend(t.Context(), bodies, 0)
	require.NoError(t, err)
}

func receive(t *testing.T, q *client.Queue) *client.Message {
	t.Helper()
	m, err := q.Receive(t.Context(), 0)
	require.NoError(t, err)
	return m
}

// counts are the numbers of a queue's messages.
type counts struct{ ready, locked, delayed int64 }

func countsOf(t *testing.T, q *client.Queue) counts {
	t.Helper()
	a, err := q.Attributes(t.Context())
	require.NoError(t, err)
	return counts{a.ActiveMsgNum, a.InactiveMsgNum, a.DelayMsgNum}
}
