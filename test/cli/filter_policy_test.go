//go:build integration

package cli_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
)

func requireFailure(t *testing.T, server, want string, args ...string) {
	t.Helper()
	code, out, errs := call(t, server, "", args...)
	require.NotZero(t, code, out)
	require.Contains(t, collapseSpaces(out+errs), want)
}

func TestFilterPolicyOfASubscription(t *testing.T) {
	server := newHTTPServer(t)
	mustRun(t, server, "topic", "create", "orders")
	create := []string{"subscription", "create", "orders", "large", "--http", "https://example.com/",
		"--filter-policy-file", fileWith(t, `{"order": {"price": [{"numeric": [">", 100]}]}}`)}
	requireFailure(t, server, "attributes cannot be nested", create...)
	mustRun(t, server, append(create, "--filter-policy-scope", "body")...)
	require.Contains(t, collapseSpaces(mustRun(t, server, "subscription", "show", "orders", "large")),
		`filter policy {"order":{"price":[{"numeric":[">",100]}]}}`)
	requireFailure(t, server, "attributes cannot be nested", "subscription", "set", "orders", "large", "--filter-policy-scope", "attributes")

	large, small := `{"order":{"price":101}}`, `{"order":{"price":100}}`
	mustRun(t, server, "topic", "publish", "orders", large)
	requireFailure(t, server, "no subscription", "topic", "publish", "orders", small)
	mustRun(t, server, "subscription", "test-policy", "orders", "large", "--file", fileWith(t, large))
	requireFailure(t, server, `key "order.price" is 100`, "subscription", "test-policy", "orders", "large", "--body", small)

	mustRun(t, server, "subscription", "set", "orders", "large", "--filter-policy", "")
	mustRun(t, server, "topic", "publish", "orders", small)
	requireFailure(t, server, "has no filter policy", "subscription", "test-policy", "orders", "large")
}

func TestPolicyOnASampleMessage(t *testing.T) {
	server := newHTTPServer(t)
	for attributes, want := range map[string]int{`{"n":[1,2]}`: 0, `{"n":2}`: 0, `{"n":"2"}`: exit.Failure, ``: exit.Failure} {
		code, _, errs := call(t, server, "", "subscription", "test-policy", "--filter-policy", `{"n":[2]}`, "--attributes", attributes)
		require.Equal(t, []any{want, ""}, []any{code, errs}, attributes)
	}
	requireFailure(t, server, "an array is empty", "subscription", "test-policy", "--filter-policy", `{"n":[]}`)
	requireFailure(t, server, "not a string, a number or an array", "subscription", "test-policy", "--filter-policy", `{}`, "--attributes", `{"n":{}}`)
	requireFailure(t, server, "give either TOPIC NAME or a policy", "subscription", "test-policy")
}

func TestFilterPoliciesAndFIFOTopicsInDefinitions(t *testing.T) {
	one, two := newHTTPServer(t), newHTTPServer(t)
	file := func(topic, policy string) string {
		return fileWith(t, "queues: {q: }\ntopics: {t: {"+topic+", subscriptions: {s: {queue: q, filter-policy-scope: body, filter-policy: "+policy+"}}}}")
	}
	mustRun(t, one, "apply", "-f", file("fifo: true, dedup-by-content: true", `{n: [{numeric: [">", 1]}, null], day: [2026-01-01]}`))
	exported := mustRun(t, one, "export")
	require.Contains(t, exported, `{"n":[{"numeric":[">",1]},null],"day":["2026-01-01"]}`)
	require.Contains(t, exported, "dedup-by-content: true")
	mustRun(t, two, "apply", "-f", fileWith(t, exported))
	require.Equal(t, exported, mustRun(t, two, "export"))
	require.Equal(t, "nothing to change\n",
		mustRun(t, two, "apply", "-f", file("fifo: true", `'{"day": ["2026-01-01"], "n": [{"numeric": [">", 1]}, null]}'`)))

	requireFailure(t, two, "fifo is chosen when a topic is created", "apply", "-f", file("fifo: false", "{n: [1]}"))
	requireFailure(t, two, "an array is empty", "apply", "-f", file("dedup-by-content: false", "{n: []}"))
	requireFailure(t, two, "JSON does not allow", "apply", "-f", file("fifo: true", "{n: [010]}"))
	require.Equal(t, exported, mustRun(t, two, "export"))
	mustRun(t, two, "apply", "-f", file("fifo: true", `""`))
	require.NotContains(t, mustRun(t, two, "export"), "numeric")
}

func TestFIFOTopic(t *testing.T) {
	server := newHTTPServer(t)
	mustRun(t, server, "topic", "create", "t.fifo", "--fifo")
	mustRun(t, server, "queue", "create", "q.fifo", "--fifo")
	mustRun(t, server, "subscription", "create", "t.fifo", "s", "--queue", "q.fifo")
	publish := func(body string, more ...string) []string {
		return append([]string{"topic", "publish", "t.fifo", body, "--group", "g"}, more...)
	}
	require.Equal(t, mustRun(t, server, publish("a", "--dedup-id", "1")...), mustRun(t, server, publish("b", "--dedup-id", "1")...))
	requireFailure(t, server, "needs a deduplication id", publish("c")...)
	require.Contains(t, collapseSpaces(mustRun(t, server, "topic", "set", "t.fifo", "--dedup-by-content")), "dedup by content yes")
	require.Equal(t, mustRun(t, server, publish("c")...), mustRun(t, server, publish("c")...))
}

func TestSubscriptionOfAnSNSClient(t *testing.T) {
	backend := frontendtest.New(t, clock.Real())
	srv := serveBuffered(cmqhttp.New(cmqhttp.Config{Backend: frontend.NewBackend(backend), Keys: frontendtest.OneKey("AKIDa", "b", "me"),
		Protocols: []api.Protocol{api.ProtocolQueue, api.ProtocolHTTP}}))
	t.Cleanup(srv.Close)
	server := srv.URL
	mustRun(t, server, "topic", "create", "t")
	mustRun(t, server, "queue", "create", "q")
	identity := &api.SNSIdentity{UUID: "hidden-uuid", TopicARN: "arn:aws:sns:r:1:t"}
	for name, s := range map[string]api.SubscriptionSettings{
		"raw": {Protocol: new(api.ProtocolQueue), Endpoint: new("q"), Format: new(api.FormatSNSRaw), FilterPolicy: new(`{"a": [1]}`)},
		"web": {Protocol: new(api.ProtocolHTTP), Endpoint: new("https://example.com/"), Format: new(api.FormatSNS),
			SNS: api.SNSSubscriptionSettings{Confirmation: &api.Confirmation{State: api.PendingConfirmation, Token: "hidden-token"}}},
	} {
		s.SNS.Identity = identity
		_, err := backend.Subscribe(t.Context(), "me", "t", name, s)
		require.NoError(t, err)
	}
	shown, exported := mustRun(t, server, "subscription", "show", "t", "web"), mustRun(t, server, "export")
	require.Contains(t, collapseSpaces(shown), "confirmation pending")
	require.Contains(t, exported, "format: sns-raw")
	require.NotContains(t, shown+exported+mustRun(t, server, "subscription", "show", "t", "web", "-o", "json"), "hidden")
	require.Equal(t, "nothing to change\n", mustRun(t, server, "apply", "-f", fileWith(t, exported)))

	code, _, errs := call(t, server, "", "apply", "--prune", "--yes", "-f", fileWith(t, "topics: {t: {subscriptions: {}}}"))
	require.Zero(t, code, errs)
	require.Contains(t, errs, "--prune keeps it")
	requireFailure(t, server, "if an SNS client has created it", "apply", "-f", fileWith(t, strings.Replace(exported, "format: sns\n", "format: json\n", 1)))
	require.Equal(t, exported, mustRun(t, server, "export"))
	require.Contains(t, mustRun(t, server, "apply", "-f", fileWith(t, strings.Replace(exported, "sns-raw", "sns", 1))), "format sns (was sns-raw)")
}
