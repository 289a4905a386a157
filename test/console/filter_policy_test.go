//go:build integration

package console_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

func TestFilterPolicies(t *testing.T) {
	s := open(t).signInWithBothKeys()
	s.postAccepted("topics", "name", "orders", "fifo", "true")
	s.confirm("", "topic/orders/settings", "dedupByContent", "true")
	topic, err := s.client.Topic("orders").Attributes(t.Context())
	require.NoError(t, err)
	require.True(t, topic.FIFO && topic.DedupByContent)
	require.Contains(t, s.page("topic/orders/publish"), `name="dedup"`)

	const policy = `{"order": {"price": [101]}}`
	fields := []string{"subscription", "large", "protocol", "queue", "endpoint", "q", "filterPolicy", policy}
	require.Contains(t, s.postRefused("topic/orders/subscribe", fields...), "attributes cannot be nested")
	s.postAccepted("topic/orders/subscribe", append(fields, "filterPolicyScope", "MessageBody")...)
	got, err := s.client.Topic("orders").Subscription(t.Context(), "large")
	require.NoError(t, err)
	require.Equal(t, []string{policy, client.ScopeBody}, []string{*got.FilterPolicy, got.FilterPolicyScope})
	require.Contains(t, s.page("topic/orders"), "101")
	require.Contains(t, s.page("topic/orders/test-policy?subscription=large"), "101")

	const matching = `<span class="is ready">large</span>`
	preview := func(body string) string {
		return s.postAccepted("topic/orders/publish", "do", "preview", "group", "g", "body", body)
	}
	require.Contains(t, preview(`{"order": {"price": 101}}`), matching)
	require.NotContains(t, preview(`{"order": {"price": 7}}`), matching)

	test := func(body string) string {
		_, page := s.post("topic/orders/test-policy", "filterPolicy", policy, "was.filterPolicy", policy, "filterPolicyScope", "MessageBody", "body", body)
		return page
	}
	require.Contains(t, test(`{"order": {"price": 101}}`), "The policy matches the message")
	require.Contains(t, test(`{"order": {"price": 7}}`), "is 7, but the policy requires [101]")
	require.Contains(t, s.postRefused("topic/orders/test-policy", "filterPolicy", "{}", "attributes", "x"), "must be a JSON object")

	s.confirm("", "topic/orders/subscription/large", "filterPolicy", "")
	got, err = s.client.Topic("orders").Subscription(t.Context(), "large")
	require.NoError(t, err)
	require.Nil(t, got.FilterPolicy)
}
