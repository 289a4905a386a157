package client_test

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

func TestAServiceThatIgnoresFilterPoliciesIsReported(t *testing.T) {
	srv := service(t, func(url.Values) string { return `{"code":0,"message":"","requestId":"1","subscriptionId":"s"}` })
	topic := newClient(t, srv.URL).Topic("news")
	s := client.Subscription{Protocol: client.ToQueue, Endpoint: "q", FilterPolicy: new(`{"a":[1]}`)}
	id, err := topic.Subscribe(t.Context(), "s", s)
	require.ErrorIs(t, err, client.ErrFilterPolicyIgnored)
	require.Equal(t, "s", id)
	require.ErrorIs(t, topic.SetSubscription(t.Context(), "s", s), client.ErrFilterPolicyIgnored)
	require.NoError(t, topic.SetSubscription(t.Context(), "s", client.Subscription{FilterPolicy: new("")}))
}
