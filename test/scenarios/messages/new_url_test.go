package messages

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/dispatch"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestMerchantMovesAndGetsTheWaitingNotices(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 1, nodetest.AllowLoopback)
		merchant := fixture.NewMerchant(t, c.CMQ(1), "")
		merchant.AwaitOutage(c.CMQ(1))
		merchant.Move(c.CMQ(1))
		merchant.AwaitNotices()
		require.Zero(t, c.Node(1).Push.Dispatcher().Stats().Open.Load())
	})
}

// The nodes may not deliver to either URL of the merchant.
func TestMerchantMovesBehindAnAgent(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 1)
		merchant := fixture.NewMerchant(t, c.CMQ(1), "plant")
		startAgent(c, 1)
		merchant.AwaitOutage(c.CMQ(1))
		merchant.Move(c.CMQ(1))
		merchant.AwaitNotices()
	})
}

func TestNewURLClosesTheCircuitAndKeepsFailedMessages(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 1, nodetest.AllowLoopback)
		topic := c.CMQ(1).Topic("t")
		oldURL, attempts := fixture.NewEndpoint(t, func(string) int { return http.StatusServiceUnavailable })
		newURL, requests := fixture.NewEndpoint(t, func(string) int { return http.StatusOK })
		_, err := c.CMQ(1).CreateTopic(c.Context(), "t", client.TopicSettings{})
		require.NoError(t, err)
		_, err = topic.Subscribe(c.Context(), "s", client.Subscription{
			Protocol: client.ToHTTP, Endpoint: oldURL, NotifyContentFormat: client.FormatSimplified,
			NotifyStrategy: client.BackoffRetry,
		})
		require.NoError(t, err)
		publish := func(body string) {
			_, err := topic.Publish(c.Context(), body, client.PublishOptions{})
			require.NoError(t, err)
		}
		for _, body := range []string{"first", "second"} {
			publish(body)
			for range api.BackoffRetry.MaxAttempts() {
				<-attempts
			}
		}
		nodetest.Await(t, func() bool {
			at, err := topic.Subscription(c.Context(), "s")
			return err == nil && at.FailedMessages == 2 && at.Status.CircuitOpen
		})

		openCircuits := &c.Node(1).Push.Dispatcher().Stats().Open
		require.EqualValues(t, 1, openCircuits.Load())
		require.NoError(t, topic.SetSubscription(c.Context(), "s", client.Subscription{NewEndpoint: newURL}))
		nodetest.Await(t, func() bool { return openCircuits.Load() == 0 }) // without any attempt
		_, err = topic.RedriveFailed(c.Context(), "s", client.FailedOptions{})
		require.NoError(t, err)
		require.Equal(t, "first", string(fixture.NextRequest(t, requests).Body))
		require.Equal(t, "second", string(fixture.NextRequest(t, requests).Body))
	})
}

func TestAgentWithoutALevelGetsOnlyTheSubscriptionsThatItCanDeliver(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 3)
		sdk := c.CMQ(1)
		topic := sdk.Topic("t")
		_, err := sdk.CreateTopic(c.Context(), "t", client.TopicSettings{})
		require.NoError(t, err)
		ids, requests := make(map[string]string), make(map[string]<-chan fixture.Request)
		for name, push := range map[string]client.PushSettings{
			"plain":   {},
			"headers": {Headers: &client.Entries{Values: map[string]string{"Content-Type": "application/json"}}},
			"signed":  {Secret: new("whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz"), StandardWebhooks: new(true)},
		} {
			s := client.Subscription{Protocol: client.ToHTTP, Push: push}
			s.Endpoint, requests[name] = fixture.NewEndpoint(t, func(string) int { return http.StatusOK })
			s.Push.Agent = new("plant")
			ids[name], err = topic.Subscribe(c.Context(), name, s)
			require.NoError(t, err)
		}
		_, err = topic.Publish(c.Context(), "m", client.PublishOptions{})
		require.NoError(t, err)

		require.Equal(t, 1, <-startAgentOfLevel(c, 2, 0).connected)
		fixture.NextRequest(t, requests["plain"])
		<-time.After(dispatch.MaxTTL + api.LoadSpan)
		list, err := topic.Subscriptions(c.Context(), client.ListOptions{WithLoad: true})
		require.NoError(t, err)
		for _, s := range list.Subscriptions {
			at, err := topic.Subscription(c.Context(), s.Name)
			require.NoError(t, err)
			if s.Name == "plain" {
				require.Equal(t, []any{"", 1}, []any{s.Problems, *at.Agents})
				continue
			}
			require.Equal(t, []any{"agent-outdated", 0}, []any{s.Problems, *at.Agents}, s.Name)
			_, err = sdk.Agent("plant").Receive(c.Context(), ids[s.Name], client.ReceiveOptions{})
			require.ErrorIs(t, err, client.ErrNotSubscribed, "an agent that still has an earlier list")
		}
		missing := func() (sum int) {
			for _, n := range c.Nodes() {
				sum += sumOfMetrics(t, n, "/metrics", `cmq_agent_missing\{account="",agent="plant",.*\}`)
			}
			return sum
		}
		require.Equal(t, 2, missing())

		require.Equal(t, 3, <-startAgent(c, 3).connected)
		require.Zero(t, missing())
		require.Equal(t, "application/json", fixture.NextRequest(t, requests["headers"]).Get("Content-Type"))
		require.NotEmpty(t, fixture.NextRequest(t, requests["signed"]).Get("webhook-signature"))
		at, err := topic.Subscription(c.Context(), "signed")
		require.NoError(t, err)
		require.Equal(t, 1, *at.Agents)
	})
}
