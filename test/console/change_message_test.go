//go:build integration

package console_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

func TestMessageIsChangedOnItsPage(t *testing.T) {
	t.Parallel()
	s, ctx := open(t).withDeadLetterQueue("orders"), t.Context()
	q := s.client.Queue("orders")
	id, err := q.SendDelayed(ctx, "coupon", time.Hour)
	require.NoError(t, err)
	path := "queue/orders/message/" + id
	require.Contains(t, s.page(path), `value="reschedule"`)
	require.Contains(t, s.postRefused(path, "change", "reschedule", "delay", "soon"), "Enter the new delay")
	s.postAccepted(path, "change", "reschedule", "delay", "0s")
	m, err := q.Receive(ctx, 10*time.Second)
	require.NoError(t, err)
	require.Contains(t, s.page(path), `type="hidden" name="force"`)
	require.Contains(t, s.page(path), `value="dead-letter"`)
	require.Contains(t, s.postRefused(path, "change", "dead-letter", "confirm", ""), "consumer has the message")
	s.confirm("", path, "change", "dead-letter", "force", "1")
	s.awaitReady("failed", 1)
	require.Error(t, q.Delete(ctx, m.Handle))

	require.NoError(t, q.Pause(ctx))
	require.Contains(t, s.page("queues"), ">paused<")
	require.Contains(t, s.page("queue/orders"), ">paused<")
}

func TestUndeliveredMessageIsDeletedOnTheSubscriptionsPage(t *testing.T) {
	t.Parallel()
	s, ctx := open(t).signInWithBothKeys(), t.Context()
	s.postAccepted("topics", "name", "news")
	_, err := s.client.Topic("news").Subscribe(ctx, "shop", client.Subscription{
		Protocol: "http", Endpoint: "http://127.0.0.1/", Push: client.PushSettings{Agent: new("absent")},
	})
	require.NoError(t, err)
	id, err := s.client.Topic("news").Publish(ctx, "poison", client.PublishOptions{})
	require.NoError(t, err)
	const path = "topic/news/subscription/shop/messages"
	require.Contains(t, s.page("topic/news/subscription/shop"), path)
	require.Contains(t, s.page(path), "poison")
	require.NotContains(t, s.page(path), `value="dead-letter"`)
	s.confirm("", path, "change", "delete", "id", id)
	require.NotContains(t, s.page(path), "poison")
}

func TestFailedMessagesAreSearchedRedrivenAndDeleted(t *testing.T) {
	t.Parallel()
	s, ctx := open(t).signInWithBothKeys(), t.Context()
	s.postAccepted("topics", "name", "news")
	topic, agent := s.client.Topic("news"), s.client.Agent("plant")
	id, err := topic.Subscribe(ctx, "shop", client.Subscription{
		Protocol: "http", Endpoint: "http://127.0.0.1/", Push: client.PushSettings{Agent: new("plant")},
	})
	require.NoError(t, err)
	for _, body := range []string{"poison", "coupon"} {
		_, err := topic.Publish(ctx, body, client.PublishOptions{})
		require.NoError(t, err)
		got, err := agent.Receive(ctx, id, client.ReceiveOptions{Max: 1, Wait: 10 * time.Second})
		require.NoError(t, err)
		require.NoError(t, agent.Finish(ctx, id, got[0].Handle, &client.PushResult{Answer: "status 500"}))
	}
	const path = "topic/news/subscription/shop/messages"
	require.Contains(t, s.page("topic/news/subscription/shop"), path+"?state=failed")
	require.Contains(t, s.page(path+"?state=failed"), "undeliverable")
	require.NotContains(t, s.page(path+"?state=failed&search=poison"), "coupon")
	s.confirm("", path, "failed", "delete", "search", "poison")
	s.confirm("", path, "failed", "redrive")
	at, err := s.client.Topic("news").Subscription(ctx, "shop")
	require.NoError(t, err)
	require.Equal(t, []int64{0, 1}, []int64{at.FailedMessages, at.MsgCount})
}
