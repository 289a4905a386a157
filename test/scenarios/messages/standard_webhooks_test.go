package messages

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/agent"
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

func TestSignedSubscriptionsGetJSONAndSaltedIDs(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 3, nodetest.AllowLoopback)
		c.AwaitNewestLevel()
		plain := client.Subscription{NotifyContentFormat: client.FormatSimplified}
		typed := plain
		typed.Push.Headers = &client.Entries{Values: map[string]string{"content-type": "application/x-own"}}
		requests := make(map[string]<-chan fixture.Request)
		for name, s := range map[string]client.Subscription{"plain": plain, "typed": typed, "wrapped": {}} {
			requests[name] = subscribeSigned(t, c, name, http.StatusOK, s)
		}
		for _, row := range []struct{ topic, body, contentType string }{
			{"plain", `{"order": 1}`, "application/json"},
			{"plain", `{"order"`, "text/plain"},
			{"typed", `{"order": 1}`, "application/x-own"},
			{"wrapped", "text", "application/json"},
		} {
			id, err := c.CMQ(1).Topic(row.topic).Publish(t.Context(), row.body, client.PublishOptions{})
			require.NoError(t, err)
			h := fixture.NextRequest(t, requests[row.topic]).Header
			require.Equal(t, []string{row.contentType}, h.Values("Content-Type"), row)
			require.Regexp(t, "^subsc-[0-9a-z]+_[0-9a-f]{23}_"+id+"$", h.Get("webhook-id"), row)
		}
	})
}

// unsalted lists subscriptions as they are stored if Standard Webhooks was turned on at level 7.
type unsalted struct{ *client.Agent }

func (s unsalted) Subscriptions(ctx context.Context, known string) (*client.AgentSubscriptions, error) {
	all, err := s.Agent.Subscriptions(ctx, known)
	if err != nil {
		return nil, err
	}
	for i := range all.List {
		all.List[i].WebhookSalt = ""
	}
	return all, nil
}

func TestSubscriptionWithoutASaltKeepsItsIDsAndContentType(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 1, nodetest.Quiet)
		c.AwaitNewestLevel()
		s := client.Subscription{NotifyContentFormat: client.FormatSimplified}
		s.Push.Agent = new("plant")
		requests := subscribeSigned(t, c, "t", http.StatusOK, s)
		id, err := c.CMQ(1).Topic("t").Publish(t.Context(), `{"order": 1}`, client.PublishOptions{})
		require.NoError(t, err)
		startAgentWith(c, 1, func(a *client.Agent) agent.Service { return unsalted{a.WithLevel(api.NewestLevel)} })
		h := fixture.NextRequest(t, requests).Header
		require.Equal(t, []string{"text/plain"}, h.Values("Content-Type"))
		require.Regexp(t, "^subsc-[0-9a-z]+_"+id+"$", h.Get("webhook-id"))
	})
}

func TestAgentAndNodeGiveANoticeTheSameID(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 1, nodetest.AllowLoopback, nodetest.Quiet)
		c.AwaitNewestLevel()
		topic := c.CMQ(1).Topic("t")
		s := client.Subscription{Push: client.PushSettings{Agent: new("plant")}}
		requests := subscribeSigned(t, c, "t", http.StatusInternalServerError, s)
		_, err := topic.Publish(t.Context(), "notice", client.PublishOptions{})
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
