package access

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/policy"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestResponsesNeedSubscribeAndResendsNeedThePermissionsOfAReplay(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s := newAccessFixture(t)
		s.must(s.root, "CreateTopic topicName=news rewindSeconds=3600")
		root := s.CMQWithKey(1, s.root)
		subscription, err := root.Topic("news").Subscribe(s.ctx, "web", client.Subscription{
			Protocol: client.ToHTTP, Endpoint: "http://127.0.0.1/", Push: client.PushSettings{Agent: new("plant")},
		})
		require.NoError(t, err)
		id, err := root.Topic("news").Publish(s.ctx, "hello", client.PublishOptions{})
		require.NoError(t, err)
		agent := root.Agent("plant")
		received, err := agent.Receive(s.ctx, subscription, client.ReceiveOptions{Wait: time.Second})
		require.NoError(t, err)
		handle := received[0].Handle
		require.NoError(t, agent.RecordResponse(s.ctx, subscription, handle, "marker-response"))
		result := &client.PushResult{Answer: "status 500"}
		require.NoError(t, agent.Retry(s.ctx, subscription, handle, time.Hour, result))

		const list = "ListSubscriptionDelivery topicName=news subscriptionName=web"
		const page = "topic/news/subscription/web/deliveries"
		resend := "RewindSubscription topicName=news subscriptionName=web msgId=" + id
		for _, preset := range []string{"viewer", "producer", "consumer"} {
			key := s.user(adminapi.Grant{Policy: preset})
			require.Contains(t, s.call(key, list), "status 500")
			responses := s.responses(key, "topicName=news subscriptionName=web msgId="+id)
			findMarkers(t, preset, responses, "marker-response")
			findMarkers(t, preset, s.pages(s.signIn(key), "trace?id="+id, page), "marker-response")
		}
		subscriber := s.user(adminapi.Grant{Policy: policy.Subscriber})
		require.Contains(t, s.call(subscriber, list), "marker-response")
		require.Contains(t, s.call(subscriber, resend), "RewindTopic")
		rewinder := s.user(s.policy("rewinds", "allow", "cmqtopic:RewindTopic", "*"))
		require.Contains(t, s.call(rewinder, resend), "SetSubscriptionAttributes")
		s.must(s.user(adminapi.Grant{Policy: "manager"}), resend)
	})
}
