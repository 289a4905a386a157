package messages

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// shortRetention has the shortest retention of a topic.
func shortRetention() api.TopicSettings {
	return api.TopicSettings{MsgRetentionSeconds: new(int64(60))}
}

func TestPushesAreRetriedAsUsualAfterALongPause(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, shortRetention(), nodetest.AllowLoopback)
		c.createQueue("dead", api.QueueSettings{})
		var attempts atomic.Int64
		url, requests := fixture.NewEndpoint(t, func(string) int {
			if attempts.Add(1) <= 3 {
				return http.StatusInternalServerError
			}
			return http.StatusOK
		})
		_, err := c.Node(1).Router.Subscribe(c.Context(), "1", "news", "s", fixture.ToHTTP(url, func(s *api.SubscriptionSettings) {
			s.DeadLetter, s.Paused = new("dead"), new(true)
		}))
		require.NoError(t, err)
		c.publish("a", api.MessageAttributes{})
		<-time.After(70 * time.Second) // of virtual time
		c.Restart(1)
		c.AwaitReady()

		resume := api.SubscriptionSettings{Paused: new(false)}
		require.NoError(t, c.Node(1).Calls().SetSubscriptionAttributes(c.Context(), "1", "news", "s", resume))
		began := time.Now()
		for range 4 {
			require.Equal(t, "a", string(fixture.NextRequest(t, requests).Body))
		}
		require.GreaterOrEqual(t, time.Since(began), (1+2+4)*time.Second)
		require.Nil(t, c.awaitFailed(0).Discards)
	})
}

// An open circuit leaves most messages without any attempt when the retention ends.
func TestOutageThatOutlastsTheRetentionLeavesFailedMessages(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const messages = 90
		c := startSNSTopic(t, shortRetention(), nodetest.AllowLoopback)
		var status atomic.Int64
		status.Store(http.StatusServiceUnavailable)
		url, requests := fixture.NewEndpoint(t, func(string) int { return int(status.Load()) })
		_, err := c.Node(1).Router.Subscribe(c.Context(), "1", "news", "s", fixture.ToHTTP(url))
		require.NoError(t, err)
		var id api.MsgID
		for i := range messages {
			id = c.publish(fmt.Sprint(i), api.MessageAttributes{}).IDs[0]
		}
		c.awaitFailed(messages)
		require.Equal(t, "failed undeliverable: the retention ended before the delivery", c.lastStep(id))
		for len(requests) > 0 {
			<-requests
		}

		<-time.After(50 * time.Second) // of virtual time
		status.Store(http.StatusOK)
		c.redrive(client.PeekOptions{}, messages)
		require.Nil(t, c.awaitFailed(0).Discards)
		require.Len(t, requests, messages)
	})
}

func TestAgentGetsTrueTimesAndTheLengthOfThePause(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, shortRetention())
		settings := toAgent("http://shop.example/", "shop")
		settings.Paused = new(true)
		id, err := c.Node(1).Router.Subscribe(c.Context(), "1", "news", "s", settings)
		require.NoError(t, err)
		for range c.Nodes() {
			c.publish("a", api.MessageAttributes{})
		}
		<-time.After(70 * time.Second) // of virtual time
		resume := api.SubscriptionSettings{Paused: new(false)}
		require.NoError(t, c.Node(1).Calls().SetSubscriptionAttributes(c.Context(), "1", "news", "s", resume))
		for _, n := range c.Nodes() {
			require.NoError(t, n.Meta.Sync(c.Context()))
			got, err := c.CMQ(n.ID).Agent("shop").Receive(c.Context(), id.String(), client.ReceiveOptions{Max: 1})
			require.NoError(t, err)
			require.WithinDuration(t, time.Now().Add(30*time.Second), got[0].NextVisible, time.Second)
			require.InDelta(t, 70, got[0].Uncounted.Seconds(), 1)
		}
	})
}
