//go:build integration

package cli_test

import (
	"fmt"
	"regexp"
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

// TestApplyAcceptsAShortRetention: API 3.0 creates such queues, so an export may have them.
func TestApplyAcceptsAShortRetention(t *testing.T) {
	first, second := newHTTPServer(t), newHTTPServer(t)
	mustRun(t, first, "apply", "-f", fileWith(t, "queues: {q: {retention: 30s}}"))
	exported := mustRun(t, first, "export")
	require.Contains(t, exported, "retention: 30s")
	mustRun(t, second, "queue", "create", "q")
	mustRun(t, second, "apply", "-f", fileWith(t, exported))
	require.Empty(t, mustRun(t, second, "diff", "-f", fileWith(t, exported)))
	code, _, _ := call(t, second, "", "diff", "-f", fileWith(t, "queues: {q: {retention: 29s}}"))
	require.Equal(t, exit.Usage, code)
}

func TestCommandsRefuseValuesWithoutEffect(t *testing.T) {
	endpoint := newHTTPServer(t)
	mustRun(t, endpoint, "apply", "-f", fileWith(t, "queues: {q: }\ntopics: {t: {subscriptions: {a: {queue: q}}}}"))
	for _, flags := range []string{
		"--rate 5", "--key a", "--strategy backoff", "--format json", "--format cloudevents",
	} {
		for _, command := range []string{"subscription create t b --queue q ", "subscription set t a "} {
			requireFailure(t, endpoint, "would have no effect", strings.Fields(command+flags)...)
		}
	}
	for _, command := range []string{"queue create r --first-query 9s", "queue set q --max-queries 2"} {
		requireFailure(t, endpoint, "the queue is not transactional", strings.Fields(command)...)
	}
	mustRun(t, endpoint, "subscription", "set", "t", "a", "--rate", "0", "--strategy", "exponential", "--key", "")
}

func TestOlderExportIsRefusedWithTheLinesToDelete(t *testing.T) {
	const file = `queues:
  q:
    max-retry-delay: 1m
topics:
  t:
    subscriptions:
      a:
        queue: q
        key: [order.paid]
        strategy: backoff
        rate: 5
        concurrency: 0
`
	endpoint := newHTTPServer(t)
	code, out, errs := call(t, endpoint, file, "apply", "-f", "-")
	require.Equal(t, []any{exit.Usage, ""}, []any{code, out})
	lines := regexp.MustCompile(`delete the line standard input:(\d+)`).FindAllStringSubmatch(errs, -1)
	var numbers []string
	for _, line := range lines {
		numbers = append(numbers, line[1])
	}
	require.ElementsMatch(t, []string{"3", "9", "10", "11"}, numbers, errs)
}

func TestStoredValuesWithoutEffectAreNotExported(t *testing.T) {
	backend := frontendtest.New(t, clock.Real()) // it stores what release 0.9.0 has accepted
	_, err := backend.CreateTopic(t.Context(), "me", "t", api.TopicSettings{})
	require.NoError(t, err)
	for name, s := range map[string]api.SubscriptionSettings{
		"a": {Protocol: new(api.ProtocolQueue), Endpoint: new("q"), Keys: &[]string{"paid"}, Rate: new(int64(5))},
		"b": {Protocol: new(api.ProtocolHTTP), Endpoint: new("http://h/"), Ordered: new(true),
			Concurrency: new(int64(9))},
	} {
		_, err := backend.Subscribe(t.Context(), "me", "t", name, s)
		require.NoError(t, err)
	}
	old := serveBuffered(cmqhttp.New(cmqhttp.Config{
		Backend: frontend.NewBackend(backend), Keys: frontendtest.OneKey("AKIDa", "b", "me"),
	}))
	defer old.Close()
	_, exported, notes := call(t, old.URL, "", "export")
	require.NotRegexp(t, "paid|rate: 5|concurrency:", exported)
	require.Contains(t, notes, "# not exported: the key of subscription t/a; it has no effect")
	require.Empty(t, mustRun(t, old.URL, "diff", "-f", fileWith(t, exported)))
	mustRun(t, newHTTPServer(t), "apply", "-f", fileWith(t, exported))

	const subscription = "topics: {t: {subscriptions: {a: {queue: q, rate: 5, key: %s}}}}"
	require.Empty(t, mustRun(t, old.URL, "diff", "-f", fileWith(t, fmt.Sprintf(subscription, "paid"))))
	mustRun(t, old.URL, "apply", "-f", fileWith(t, fmt.Sprintf(subscription, "[]")))
	require.NotContains(t, stderrOf(t, old.URL, "export"), "not exported: the")
}

// An export has such a name if an SQS client has created the queue.
func TestApplyAcceptsANameThatBeginsWithAHyphen(t *testing.T) {
	code, _, stderr := call(t, newHTTPServer(t), "", "apply", "-f", fileWith(t, "queues: {-x: {retention: 30s}}"))
	require.Equal(t, exit.OK, code, stderr)
}
