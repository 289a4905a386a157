//go:build integration

package console_test

import (
	"strings"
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
	message := "topic/news/subscription/shop/message/" + id
	require.Contains(t, s.page(path), message)
	require.NotContains(t, s.page(message), `value="dead-letter"`)
	s.confirm("", message, "change", "delete")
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
	ids := map[string]string{}
	for _, body := range []string{"poison", "coupon", "voucher"} {
		ids[body], err = topic.Publish(ctx, body, client.PublishOptions{})
		require.NoError(t, err)
		got, err := agent.Receive(ctx, id, client.ReceiveOptions{Max: 1, Wait: 10 * time.Second})
		require.NoError(t, err)
		require.NoError(t, agent.Finish(ctx, id, got[0].Handle, &client.PushResult{Answer: "status 500"}))
	}
	const shop = "topic/news/subscription/shop"
	const path = shop + "/failed-messages"
	require.Contains(t, s.page("topic/news"), "<dt>Failed messages</dt><dd>3<")
	require.Contains(t, s.page("topic/news"), path)
	require.Regexp(t, `(?s)All delivery attempts failed</a>.*?status 500.*?<td class="num">3<`, s.page(path))
	require.Contains(t, s.page(path+"?cause=rejected"), "No failed message matches")
	require.Contains(t, s.page(path+"?cause=consumer"), "unknown source or cause")
	require.Contains(t, s.page(shop+"/message/"+ids["poison"]), `value="release"`)
	redirected := s.page(shop + "/messages?state=failed&search=poison")
	require.Contains(t, redirected, "Failed messages (1)")
	require.NotContains(t, redirected, "coupon")
	require.Equal(t, 3, strings.Count(s.postAccepted(path, "do", "download"), `"failureReason":"undeliverable"`))

	require.Contains(t, s.postRefused(path, "do", "delete", "selection", "1"), "Select at least one")
	require.Contains(t, s.confirm("", path, "do", "delete", "cause", "rejected"), "Failed messages (3)")
	s.confirm("", path, "do", "delete", "search", "poison")
	require.NotContains(t, s.confirm("", path, "do", "delete", "selection", "1", "message", ids["voucher"]), "voucher")
	s.confirm("", path, "do", "redrive", "cause", "undeliverable")
	require.NotContains(t, s.page(path+"?id="+ids["coupon"]), "coupon", "it is not failed any more")
	at, err := s.client.Topic("news").Subscription(ctx, "shop")
	require.NoError(t, err)
	require.Equal(t, []int64{0, 1}, []int64{at.FailedMessages, at.MsgCount})
}

func TestSubscriptionIsShownByItsDestinationWithItsProblems(t *testing.T) {
	t.Parallel()
	s, ctx := open(t).signInWithBothKeys(), t.Context()
	s.postAccepted("topics", "name", "news")
	s.postAccepted("new-queue", "name", "invoices")
	const name = "sns-0123456789abcdef01234567"
	_, err := s.client.Topic("news").Subscribe(ctx, name, client.Subscription{
		Protocol: "queue", Endpoint: "invoices", NotifyContentFormat: "SNS",
	})
	require.NoError(t, err)
	require.NoError(t, s.client.DeleteQueue(ctx, "invoices"))
	require.Contains(t, s.page("topics"), "failing subscriptions: 1")
	require.Contains(t, s.page("topic/news"), `>queue invoices</a> <span class="is critical">queue does not exist<`)
	require.NotContains(t, s.page("topic/news"), ">"+name)
	require.Contains(t, s.page("topic/news/subscription/"+name), "Create the queue")
}
