package messages

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// subscribeSigned creates a topic with the subscription "s", whose endpoint answers with the status.
func subscribeSigned(t *testing.T, c *nodetest.Cluster, topic string, status int, s client.Subscription) <-chan fixture.Request {
	url, requests := fixture.NewEndpoint(t, func(string) int { return status })
	s.Protocol, s.Endpoint = client.ToHTTP, url
	s.Push.Secret, s.Push.StandardWebhooks = new("whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz"), new(true)
	_, err := c.CMQ(1).CreateTopic(c.Context(), topic, client.TopicSettings{})
	require.NoError(t, err)
	_, err = c.CMQ(1).Topic(topic).Subscribe(c.Context(), "s", s)
	require.NoError(t, err)
	return requests
}

func TestOnlySubscriptionsSignedAtLevel8GetJSONAndSaltedIDs(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		atLevel7 := func(o *node.Options) { o.TestServer.InitialLevel = api.Level7 }
		c := nodetest.Start(t, 3, nodetest.AllowLoopback, atLevel7)
		nodetest.Await(t, func() bool { return c.Node(1).Meta.Table().SharedLevel() == api.Level7 })
		plain := client.Subscription{NotifyContentFormat: client.FormatSimplified}
		typed := plain
		typed.Push.Headers = &client.Entries{Values: map[string]string{"content-type": "application/x-own"}}
		requests := map[string]<-chan fixture.Request{"old": subscribeSigned(t, c, "old", http.StatusOK, plain)}
		nodetest.Await(t, func() bool {
			_, _, err := c.Node(1).Upgrade.Finalize(t.Context())
			return err == nil && c.Node(1).Meta.Table().SharedLevel() >= api.FeatureWebhookSalt
		})
		for name, s := range map[string]client.Subscription{"plain": plain, "typed": typed, "wrapped": {}} {
			requests[name] = subscribeSigned(t, c, name, http.StatusOK, s)
		}
		const salted = "_[0-9a-f]{23}_"
		for _, row := range []struct{ topic, body, contentType, salt string }{
			{"old", `{"order": 1}`, "text/plain", "_"},
			{"plain", `{"order": 1}`, "application/json", salted},
			{"plain", `{"order"`, "text/plain", salted},
			{"typed", `{"order": 1}`, "application/x-own", salted},
			{"wrapped", "text", "application/json", salted},
		} {
			id, err := c.CMQ(1).Topic(row.topic).Publish(t.Context(), row.body, client.PublishOptions{})
			require.NoError(t, err)
			h := fixture.NextRequest(t, requests[row.topic]).Header
			require.Equal(t, []string{row.contentType}, h.Values("Content-Type"), row)
			require.Regexp(t, "^subsc-[0-9a-z]+"+row.salt+id+"$", h.Get("webhook-id"), row)
		}
	})
}

func TestAgentAndNodeGiveANoticeTheSameID(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 1, nodetest.AllowLoopback, nodetest.Quiet)
		c.AwaitNewestLevel()
		topic := c.CMQ(1).Topic("t")
		s := client.Subscription{Push: client.PushSettings{Agent: new("plant")}}
		requests := subscribeSigned(t, c, "t", http.StatusInternalServerError, s)
		list, err := c.CMQ(1).Agent("plant").WithLevel(api.Level7).Subscriptions(t.Context(), "")
		require.NoError(t, err)
		require.Len(t, list.List, 1, "an agent of release 0.7.0 gets the subscription")

		_, err = topic.Publish(t.Context(), "notice", client.PublishOptions{})
		require.NoError(t, err)
		agent := startAgent(c, 1)
		byAgent := fixture.NextRequest(t, requests).Header
		agent.kill()
		for len(requests) > 0 {
			<-requests
		}
		s.Push.Agent = new("")
		require.NoError(t, topic.SetSubscription(t.Context(), "s", s))
		byNode := (<-requests).Header // when the agent's lock has ended
		require.NotContains(t, byNode.Get("webhook-id"), "0000000_", "the message has a salt")
		require.Equal(t, byNode.Get("webhook-id"), byAgent.Get("webhook-id"))
		require.Equal(t, "application/json", byAgent.Get("Content-Type"))
	})
}

func TestStatus410IsRetriedAndLeavesTheSubscriptionActive(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 1, nodetest.AllowLoopback, nodetest.Quiet)
		c.AwaitNewestLevel()
		topic := c.CMQ(1).Topic("t")
		requests := subscribeSigned(t, c, "t", http.StatusGone, client.Subscription{})
		nextID := func() string { return fixture.NextRequest(t, requests).Header.Get("x-cmq-message-id") }
		first, err := topic.Publish(t.Context(), "first", client.PublishOptions{})
		require.NoError(t, err)
		for range 4 {
			require.Equal(t, first, nextID())
		}
		second, err := topic.Publish(t.Context(), "second", client.PublishOptions{})
		require.NoError(t, err)
		require.Equal(t, second, nextID())
	})
}
