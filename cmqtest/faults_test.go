package cmqtest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/cmqtest"
)

// drain receives and deletes messages in batches until the queue is empty, and returns their bodies.
func drain(t *testing.T, q *client.Queue) (bodies []string) {
	t.Helper()
	for {
		messages, err := q.BatchReceive(t.Context(), 16, 0)
		if errors.Is(err, client.ErrNoMessage) {
			return bodies
		}
		require.NoError(t, err)
		var handles []string
		for _, m := range messages {
			bodies, handles = append(bodies, m.Body), append(handles, m.Handle)
		}
		require.NoError(t, q.BatchDelete(t.Context(), handles))
	}
}

func TestDeliverTwice(t *testing.T) {
	overBothProtocols(t, func(t *testing.T, srv *cmqtest.Server, c *client.Client) {
		q, other := createQueue(t, c, "orders", client.Settings{}), createQueue(t, c, "other", client.Settings{})
		srv.DeliverTwice("Orders", 2)
		send(t, other, "x")
		require.Equal(t, []string{"x"}, drain(t, other))
		send(t, q, "a")
		require.Equal(t, []string{"a", "a"}, drain(t, q), "a message is affected once")
		require.Equal(t, 1, srv.PendingFaults())
		send(t, q, "b", "c")
		require.Equal(t, []string{"b", "c", "b"}, drain(t, q), "the rest of a batch is deleted")
		require.Equal(t, counts{}, countsOf(t, q))
		require.Zero(t, srv.PendingFaults())
	})
}

func TestDeliverTwiceLeavesAFailingDeleteAlone(t *testing.T) {
	overBothProtocols(t, func(t *testing.T, srv *cmqtest.Server, c *client.Client) {
		q := createQueue(t, c, "orders", client.Settings{})
		send(t, q, "a")
		handle := receive(t, q).Handle
		require.NoError(t, q.Delete(t.Context(), handle))
		srv.DeliverTwice("orders", 1)
		require.ErrorIs(t, q.Delete(t.Context(), handle), client.ErrHandleInvalid)
		require.Equal(t, 1, srv.PendingFaults())
	})
}

func TestDropAck(t *testing.T) {
	overBothProtocols(t, func(t *testing.T, srv *cmqtest.Server, c *client.Client) {
		q := createQueue(t, c, "orders", client.Settings{})
		topic := subscribe(t, c, client.Subscription{Protocol: client.ToQueue, Endpoint: "orders"})
		srv.DropAck("", 2)
		_, err := c.Queue("missing").Send(t.Context(), "refused")
		require.ErrorIs(t, err, client.ErrQueueNotExist, "a refused send does not count")
		_, err = q.Send(t.Context(), "sent")
		require.Equal(t, client.Unknown, client.OutcomeOf(err), "%v", err)
		_, err = topic.Publish(t.Context(), "published", client.PublishOptions{})
		require.Equal(t, client.Unknown, client.OutcomeOf(err), "%v", err)
		srv.Advance(0)
		send(t, q, "acknowledged")
		require.Equal(t, []string{"sent", "published", "acknowledged"}, drain(t, q))
	})
}

func TestThrottle(t *testing.T) {
	overBothProtocols(t, func(t *testing.T, srv *cmqtest.Server, c *client.Client) {
		q := createQueue(t, c, "orders", client.Settings{})
		srv.Throttle("orders", 2)
		_, err := q.Send(t.Context(), "refused")
		require.ErrorIs(t, err, client.ErrThrottled)
		_, err = q.Receive(t.Context(), 0)
		require.ErrorIs(t, err, client.ErrThrottled)
		send(t, q, "stored")
		srv.Throttle("orders", 100)
		srv.ClearFaults()
		require.Equal(t, []string{"stored"}, drain(t, q))
	})
}

func TestOutage(t *testing.T) {
	overBothProtocols(t, func(t *testing.T, srv *cmqtest.Server, c *client.Client) {
		q := createQueue(t, c, "orders", client.Settings{})
		send(t, q, "kept")
		srv.Outage(time.Hour)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond) // over TCP, the client waits for a connection
		defer cancel()
		_, err := q.Send(ctx, "refused")
		require.Error(t, err)
		srv.Outage(time.Minute)
		srv.Advance(2 * time.Minute)
		require.Equal(t, 1, srv.PendingFaults(), "a second outage does not shorten the first")
		srv.Advance(time.Hour)
		require.Zero(t, srv.PendingFaults())
		require.Equal(t, []string{"kept"}, drain(t, srv.Client().Queue("orders")))
	})
}

func TestConsumerSurvivesAllFaults(t *testing.T) {
	t.Parallel()
	srv := cmqtest.Start(t)
	q := createQueue(t, srv.Client(), "orders", client.Settings{})
	send(t, q, "a")
	srv.DeliverTwice("orders", 1)
	srv.Throttle("orders", 2)
	ctx, stop := context.WithCancel(t.Context())
	handled, ended := make(chan string), make(chan error)
	go func() {
		ended <- q.Consume(ctx, func(_ context.Context, m *client.Message) error {
			handled <- m.Body
			return nil
		}, client.ConsumerOptions{})
	}()
	require.Equal(t, "a", <-handled)
	require.Equal(t, "a", <-handled)
	require.Eventually(t, func() bool { return countsOf(t, q) == counts{} }, time.Minute, time.Millisecond)
	srv.Outage(time.Hour)
	srv.ClearFaults()
	send(t, srv.NewClient().Queue("orders"), "b")
	require.Equal(t, "b", <-handled, "the long poll from before the outage has not kept the message")
	stop()
	require.NoError(t, <-ended)
}
