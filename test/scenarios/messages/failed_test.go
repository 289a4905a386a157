package messages

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// In these tests, the subscription "s" of the topic "news" has no dead-letter queue.

func (c snsTopic) awaitFailed(n int64) (at *client.SubscriptionAttributes) {
	c.T.Helper()
	topic := c.CMQ(1).Topic("news")
	require.Eventually(c.T, func() bool {
		at, _ = topic.Subscription(c.Context(), "s")
		return at != nil && at.FailedMessages == n && at.MsgCount == 0
	}, 10*time.Minute, time.Second)
	return at
}

func (c snsTopic) redrive(which client.PeekOptions, want int64) {
	c.T.Helper()
	for _, dryRun := range []bool{true, false} {
		n, err := c.CMQ(1).Topic("news").RedriveFailed(c.Context(), "s", client.FailedOptions{Which: which, DryRun: dryRun})
		require.NoError(c.T, err)
		require.Equal(c.T, want, n)
	}
}

func (c snsTopic) lastStep(id api.MsgID) string {
	trace, err := c.Node(1).Router.Trace(c.Context(), "1", id)
	require.NoError(c.T, err)
	last := trace.Steps[len(trace.Steps)-1]
	return fmt.Sprint(last.Kind, " ", last.Text)
}

// publishTooLarge subscribes the queue "billing", and publishes messages that it rejects.
func (c snsTopic) publishTooLarge(texts ...string) (ids []api.MsgID) {
	c.createQueue("billing", api.QueueSettings{MaxMsgSize: new(int64(1024))})
	c.subscribe("s", api.FormatSNSRaw, toQueue("billing"))
	for _, text := range texts {
		ids = append(ids, c.publish(fmt.Sprintf("%2000s", text), api.MessageAttributes{}).IDs[0])
	}
	c.awaitFailed(int64(len(texts)))
	return ids
}

// requireRedriven raises the limit of "billing", and expects these messages from a redrive.
func (c snsTopic) requireRedriven(which client.PeekOptions, texts ...string) {
	_, err := c.Node(1).Router.SetQueueAttributes(c.Context(), "1", "billing", api.QueueSettings{MaxMsgSize: new(int64(4096))})
	require.NoError(c.T, err)
	for _, n := range c.Nodes() {
		require.NoError(c.T, n.Meta.Sync(c.Context()))
	}
	c.redrive(which, int64(len(texts)))
	for _, text := range texts {
		require.Equal(c.T, text, strings.TrimSpace(string(c.next("billing").Body)))
	}
}

func TestNotificationsForADeletedQueueAreKeptTracedAndAlarmed(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{}, sampleEverySecond)
		c.createQueue("billing", api.QueueSettings{})
		c.subscribe("s", api.FormatSNS, toQueue("billing"))
		require.NoError(t, c.Node(1).Router.DeleteQueue(c.Context(), "1", "billing"))
		id := c.publish("a", api.MessageAttributes{}).IDs[0]
		require.Equal(t, "subscription news/s (to queue billing)", new(c.awaitAlarm("failed-messages")).SubjectName())
		require.Equal(t, "failed queue-missing: the destination queue does not exist", c.lastStep(id))

		c.createQueue("billing", api.QueueSettings{})
		c.redrive(client.PeekOptions{}, 1)
		require.Equal(t, "a", envelopeOf(t, c.next("billing").Body).Message)
		require.Nil(t, c.awaitFailed(0).Discards)
	})
}

func TestFailedPushesAreRedrivenInGroupOrder(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{}, nodetest.AllowLoopback)
		var status atomic.Int64
		status.Store(http.StatusServiceUnavailable)
		url, requests := fixture.NewEndpoint(t, func(string) int { return int(status.Load()) })
		_, err := c.Node(1).Router.Subscribe(c.Context(), "1", "news", "s", fixture.ToHTTP(url, func(s *api.SubscriptionSettings) {
			s.Strategy, s.FIFO = new(api.BackoffRetry), new(true)
		}))
		require.NoError(t, err)
		var id api.MsgID
		for _, body := range []string{"a1", "b1", "a2", "b2"} {
			id = c.publish(body, api.MessageAttributes{GroupID: body[:1]}).IDs[0]
		}
		c.awaitFailed(4)
		require.Equal(t, "failed undeliverable: status 503 at attempt 4", c.lastStep(id))
		for len(requests) > 0 {
			<-requests
		}
		status.Store(http.StatusOK)
		c.redrive(client.PeekOptions{}, 4)
		c.awaitFailed(0)
		got := map[byte]string{}
		for len(requests) > 0 {
			body := (<-requests).Body
			got[body[0]] += string(body)
		}
		require.Equal(t, map[byte]string{'a': "a1a2", 'b': "b1b2"}, got)
	})
}

func TestFailedMessagesSurviveAMoveAndARestore(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, place := startSNSTopic(t, api.TopicSettings{}), backup.Dir(t.TempDir())
		ids := c.publishTooLarge("one", "two", "three")
		require.Equal(t, "failed rejected: the message has 2000 bytes; the destination queue accepts 1024", c.lastStep(ids[0]))
		threeSetCluster(c).relocate(meta.Subject{Owner: "1", Name: "news", Topic: true}, api.Copying, 1)
		_, err := backup.Create(c.Context(), fixture.BackupSource(c.Node(1), func() {}), place, backup.Options{})
		require.NoError(t, err)
		threeSetCluster(c).stopAll()
		require.Equal(t, 3, rehearsed(t, place)["news/s"])
		threeSetCluster(c).restore(place)

		page, err := c.CMQ(1).Topic("news").Peek(c.Context(), "s", client.PeekOptions{State: client.StateFailed, Word: "two"})
		require.NoError(t, err)
		require.Len(t, page.Messages, 1)
		require.Equal(t, "rejected", page.Messages[0].FailureReason)
		c.requireRedriven(client.PeekOptions{Word: "two"}, "two")
		c.requireRedriven(client.PeekOptions{}, "one", "three")
	})
}

func TestFailedMessagesAreMirroredAndErased(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		north, south := snsTopic{nodetest.StartSite(t, 1, 1, withEraseDeadline(t))}, snsTopic{nodetest.StartSite(t, 2, 1, withEraseDeadline(t))}
		a, b := north.Node(1), south.Node(1)
		nodetest.LinkSites(t, a, b)
		_, err := a.Router.CreateTopic(north.Context(), "1", "news", api.TopicSettings{})
		require.NoError(t, err)
		gone, kept := rand.Text(), rand.Text()
		ids := north.publishTooLarge(gone, kept)
		nodetest.Await(t, func() bool { return len(filesWith(t, b, gone)) > 0 })
		_, err = south.CMQ(1).Topic("news").DeleteFailed(south.Context(), "s", client.FailedOptions{Which: client.PeekOptions{ID: ids[0].String()}})
		require.NoError(t, err)
		<-time.After(eraseDeadline)
		require.Empty(t, append(filesWith(t, a, gone), filesWith(t, b, gone)...))

		b.MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, a)
		south.requireRedriven(client.PeekOptions{}, kept)
	})
}

func TestFailedMessagesMoveToANewDeadLetterQueueAtBothSites(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		north, south := snsTopic{nodetest.StartSite(t, 1, 1)}, snsTopic{nodetest.StartSite(t, 2, 1)}
		a, b := north.Node(1), south.Node(1)
		nodetest.LinkSites(t, a, b)
		_, err := a.Router.CreateTopic(north.Context(), "1", "news", api.TopicSettings{})
		require.NoError(t, err)
		north.publishTooLarge("one", "two")
		north.createQueue("dead", api.QueueSettings{})
		change := api.SubscriptionSettings{DeadLetter: new("dead")}
		require.NoError(t, a.Router.SetSubscriptionAttributes(north.Context(), "1", "news", "s", change))
		require.Nil(t, north.awaitFailed(0).Discards)

		b.MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, a)
		south.awaitFailed(0)
		for _, want := range []string{"one", "two"} {
			m := south.next("dead")
			require.Equal(t, want, strings.TrimSpace(string(m.Body)))
			require.Equal(t, "rejected", m.Source.Why)
		}
	})
}

func TestSubscriptionAwaitsItsDeletedDeadLetterQueue(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, large := startSNSTopic(t, api.TopicSettings{}), strings.Repeat("x", 2000)
		c.subscribeQueue("s", api.FormatSNSRaw)
		require.NoError(t, c.Node(1).Router.ForceDeleteQueue(c.Context(), "1", "s-dead"))
		c.publish(large, api.MessageAttributes{})
		require.Equal(t, "s-dead", c.awaitFailed(1).AwaitedDeadLetter)
		c.createQueue("s-dead", api.QueueSettings{})
		require.Equal(t, large, string(c.next("s-dead").Body))

		require.NoError(t, c.Node(1).Router.ForceDeleteQueue(c.Context(), "1", "s-dead"))
		require.NoError(t, c.Node(1).Router.SetSubscriptionAttributes(c.Context(), "1", "news", "s", api.SubscriptionSettings{DeadLetter: new("")}))
		c.createQueue("s-dead", api.QueueSettings{})
		c.publish(large, api.MessageAttributes{})
		require.Empty(t, c.awaitFailed(1).AwaitedDeadLetter, "the policy was removed")
	})
}

func TestRedrivenDeadLetterKeepsItsTags(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{})
		c.createQueue("dead", api.QueueSettings{})
		topic := c.CMQ(1).Topic("news")
		subscription, err := topic.Subscribe(c.Context(), "s", client.Subscription{
			Protocol: client.ToHTTP, Endpoint: "http://example.com/", Push: client.PushSettings{Agent: new("plant"), DeadLetter: new("dead")},
		})
		require.NoError(t, err)
		id, err := topic.Publish(c.Context(), "a", client.PublishOptions{Tags: []string{"red"}})
		require.NoError(t, err)
		_, err = topic.SetMessageState(c.Context(), "s", id, client.MessageChange{State: client.ChangeDeadLetter})
		require.NoError(t, err)
		c.awaitFailed(0)
		_, err = c.CMQ(1).Queue("dead").Redrive(c.Context(), client.JobOptions{})
		require.NoError(t, err)
		got, err := c.CMQ(1).Agent("plant").Receive(c.Context(), subscription, client.ReceiveOptions{Max: 1, Wait: 5 * time.Second})
		require.NoError(t, err)
		require.Equal(t, []string{"red"}, got[0].Tags)
	})
}

func TestSNSMessageThatIsTooLargeForItsQueueFailsAtOnce(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, large := startSNSTopic(t, api.TopicSettings{}), strings.Repeat("x", 2000)
		c.createQueue("billing", api.QueueSettings{MaxMsgSize: new(int64(1024))})
		c.subscribe("s", api.FormatSNSRaw, toQueue("billing"))
		began := time.Now()
		for _, body := range []string{large, large, "small"} {
			c.publish(body, api.MessageAttributes{})
		}
		require.Equal(t, "small", string(c.next("billing").Body))
		require.Less(t, time.Since(began), time.Second)
		c.awaitFailed(2)
		c.requireRedriven(client.PeekOptions{}, large, large)
	})
}

func TestResendCannotRemoveTheEnvelopeOfAPush(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{}, nodetest.AllowLoopback)
		c.createQueue("dead", api.QueueSettings{})
		url, _ := fixture.NewEndpoint(t, func(string) int { return http.StatusBadRequest })
		s := fixture.ToHTTP(url, func(s *api.SubscriptionSettings) { s.DeadLetter = new("dead") })
		c.subscribe("s", api.FormatSNS, s)
		id, dead := c.publish("a", api.MessageAttributes{}).IDs[0].String(), c.CMQ(1).Queue("dead")
		require.Eventually(t, func() bool {
			page, err := dead.Peek(c.Context(), client.PeekOptions{})
			return err == nil && len(page.Messages) == 1
		}, 10*time.Minute, time.Second)

		_, err := dead.Resend(c.Context(), id, client.ResendOptions{RemoveEnvelope: true})
		require.ErrorContains(t, err, "the envelope cannot be removed")
		sent, err := dead.Resend(c.Context(), id, client.ResendOptions{})
		require.NoError(t, err)
		require.False(t, sent.EnvelopeKept, "the push builds a new envelope")
	})
}
