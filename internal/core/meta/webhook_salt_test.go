package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func signedSubscription(name string) *Subscribe {
	return &Subscribe{owner, "t", name, api.SubscriptionSettings{
		Protocol: new(api.ProtocolHTTP), Endpoint: new("http://a.test/"), Secret: new("secret"), StandardWebhooks: new(true),
	}}
}

func TestWebhookSaltIsSetOnceWhenSigningStartsAtLevel8(t *testing.T) {
	s, now := cluster(t), start
	push := func(c Command) api.PushAttributes {
		t.Helper()
		now += 1000
		result := s.Apply(c, now)
		require.Nil(t, result.Err)
		return result.Subscription.Push
	}
	set := func(name string, settings api.SubscriptionSettings) uint64 {
		t.Helper()
		return push(&SetSubscription{owner, "t", name, settings}).WebhookSalt
	}
	on, off := api.SubscriptionSettings{StandardWebhooks: new(true)}, api.SubscriptionSettings{StandardWebhooks: new(false)}
	require.Nil(t, s.Apply(&RaiseLevel{api.Level7}, now).Err)
	require.Nil(t, s.Apply(&CreateTopic{Owner: owner, Name: "t"}, now).Err)
	require.Zero(t, push(signedSubscription("old")).WebhookSalt)

	require.Nil(t, s.Apply(&RaiseLevel{api.Level8}, now).Err)
	require.Zero(t, set("old", api.SubscriptionSettings{Secret: new("another"), StandardWebhooks: new(true)}))
	require.Zero(t, set("old", off))
	require.NotZero(t, set("old", on))

	made := push(signedSubscription("new"))
	require.NotZero(t, made.WebhookSalt)
	require.Equal(t, featureWebhooks, made.AgentLevel())
	for _, change := range []api.SubscriptionSettings{
		on, {Secret: new("another")}, {NewEndpoint: new("http://b.test/")}, off, on,
	} {
		require.Equal(t, made.WebhookSalt, set("new", change))
	}

	salt := s.newWebhookSalt()
	s.cluster++
	require.NotEqual(t, salt, s.newWebhookSalt(), "another cluster at the same time")
}
