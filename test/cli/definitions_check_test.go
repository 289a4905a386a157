//go:build integration

package cli_test

import (
	"fmt"
	"net/url"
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

const clusterWithDeadLetters = `queues:
  failed:
  lost:
  spare:
  tx: {transactional: true}
  orders: {dead-letter: failed, max-receives: 5}
topics:
  news: {subscriptions: {hook: {http: "https://example.com/", dead-letter: lost}, desk: {queue: spare}}}
`

// Each file has a valid change beside one that the cluster would refuse. Nothing is changed, and diff names the same problem.
func TestApplyChecksTheWholeFileFirst(t *testing.T) {
	t.Parallel()
	endpoint := newHTTPServer(t)
	mustRun(t, endpoint, "apply", "-f", fileWith(t, clusterWithDeadLetters))
	before := mustRun(t, endpoint, "export")
	queues := func(text string) string { return "queues: {valid: , " + text + "}" }
	subscription := func(text string) string {
		return "topics: {news: {subscriptions: {s: {" + text + "}}}}\nqueues: {valid: }"
	}
	six := ""
	for i := range 6 {
		six += fmt.Sprintf("q%d: {dead-letter: failed, max-receives: 1}, ", i)
	}
	for _, row := range []struct{ file, flags, want string }{
		{queues("orders: , lost: "), "--prune", "it cannot be deleted while it is the dead-letter queue of queue orders"},
		{queues("orders: {dead-letter: failed, max-receives: 5}, lost: "), "--prune", "dead-letter queue of queue orders"},
		{queues("failed: "), "--prune", "dead-letter queue of subscription news hook"},
		{queues("lost: , tx: {dead-letter: spare, max-receives: 1}"), "--prune", "--prune would delete its dead-letter queue spare"},
		{queues("a: {dead-letter: A, max-receives: 1}"), "", "cannot be its own dead-letter queue"},
		{queues("a: {dead-letter: orders, max-receives: 1}"), "", "has a dead-letter queue itself, failed"},
		{queues("a: {dead-letter: b, max-receives: 1}, b: {dead-letter: spare, max-receives: 1}"), "", "has a dead-letter queue itself, spare"},
		{queues("a: {dead-letter: tx, max-receives: 1}"), "", "because it is transactional"},
		{queues("FAILED: {dead-letter: spare, max-receives: 1}"), "", "cannot have a dead-letter queue while"},
		{queues("lost: {transactional: true}"), "", "cannot be transactional while it is the dead-letter queue of subscription news hook"},
		{queues(six), "", "dead-letter queue of 6 other queues"},
		{subscription("queue: spare, dead-letter: tx"), "", "because it is transactional"},
		{subscription("queue: spare, tag: [a, b, c, d, e, f]"), "", "at most 5 tags"},
		{subscription("queue: spare, tag: seventeen-letters"), "", "up to 16 characters"},
		{"topics: {keyed: {filter: keys, subscriptions: {s: {queue: spare, key: order*}}}}", "", "key order* is refused"},
		{subscription("queue: spare, agent: north"), "", "agent applies only to http and function"},
		{subscription("http: example.com"), "", "a URL must be http://HOST/PATH"},
		{subscription("http: 'http://forbidden/'"), "", "the server is not allowed to deliver to this address"},
		{subscription("http: 'https://example.com/', push-secret: short"), "", "push-secret has 5 bytes"},
		{subscription("http: 'https://example.com/', ca: ca.pem"), "", "ca has no certificate"},
	} {
		args := append([]string{"-f", fileWith(t, row.file)}, strings.Fields(row.flags)...)
		code, out, errs := call(t, endpoint, "", append([]string{"apply", "--yes"}, args...)...)
		require.Empty(t, out, row.file)
		require.Equal(t, exit.Usage, code, row.file)
		require.Contains(t, errs, row.want, row.file)
		for _, command := range [][]string{{"diff"}, {"apply", "--dry-run"}} {
			code, out, errs = call(t, endpoint, "", append(command, args...)...)
			require.NotEqual(t, exit.OK, code, row.file)
			require.Contains(t, out+errs, row.want, row.file)
		}
	}
	require.Equal(t, before, mustRun(t, endpoint, "export"))
}

// A dead-letter queue is changed only after the queue and the subscription that used it, although its step would usually come first.
func TestApplyFindsAnOrder(t *testing.T) {
	endpoint := newHTTPServer(t)
	mustRun(t, endpoint, "apply", "-f", fileWith(t, clusterWithDeadLetters))
	file := fileWith(t, `queues:
  failed: {transactional: true}
  lost: {dead-letter: spare, max-receives: 1}
  orders: {dead-letter: spare, max-receives: 5}
topics: {news: {subscriptions: {hook: {http: "https://example.com/", dead-letter: ""}}}}
`)
	mustRun(t, endpoint, "apply", "-f", file)
	require.Empty(t, mustRun(t, endpoint, "diff", "-f", file))
}

func TestApplyChecksLimits(t *testing.T) {
	limits := api.DefaultLimits()
	limits.QueuesPerOwner, limits.TopicsPerOwner, limits.SubscriptionsPerTopic = 2, 1, 1
	backend := frontend.NewBackend(frontendtest.New(t, clock.Real()))
	server := serveBuffered(cmqhttp.New(cmqhttp.Config{Backend: backend, Keys: frontendtest.OneKey("AKIDa", "b", "me"), Limits: limits}))
	defer server.Close()
	mustRun(t, server.URL, "apply", "-f", fileWith(t, "queues: {a: }\ntopics: {t: {subscriptions: {s: {queue: a}}}}"))
	code, out, errs := call(t, server.URL, "queues: {b: , c: }\ntopics: {u: , T: {subscriptions: {r: {queue: a}}}}", "apply", "-f", "-")
	require.Equal(t, []any{exit.Usage, ""}, []any{code, out})
	for _, want := range []string{"queue c: the account may have 2 queues", "topic u: the account may have 1", "subscription T r: a topic may have 1"} {
		require.Contains(t, errs, want)
	}
	require.NotContains(t, errs, "queue b")
}

func TestApplyAtAServerWithoutDryRuns(t *testing.T) {
	f, endpoint := newFakeService(t)
	f.lists = map[string]object{"ListTopic": {}}
	f.intercept = func(form url.Values) object {
		if strings.HasPrefix(form.Get("Action"), "Check") {
			return refuse(4000, 10430, "no such action")
		}
		return nil
	}
	code, out, errs := call(t, endpoint, "queues: {a: }", "apply", "-f", "-")
	require.Equal(t, []any{exit.OK, "created queue a\n"}, []any{code, out})
	require.Contains(t, errs, "cannot check changes in advance")
}

func TestApplyAndDiffWarn(t *testing.T) {
	endpoint := newHTTPServer(t)
	mustRun(t, endpoint, "apply", "-f", fileWith(t, clusterWithDeadLetters+"  routes: {filter: keys}\n"))
	for _, row := range []struct{ file, flags, want string }{
		{"topics: {news: {subscriptions: {desk: {queue: spare, tag: 'a, b'}}}}", "", `"a, b" is one tag that contains a comma; to give several, write a list: tag: [a, b]`},
		{"topics: {news: {subscriptions: {c: {queue: spare, filter-header: 'a=1,b=2'}}}}", "", "is one filter-header"},
		{"topics: {news: {subscriptions: {d: {queue: nosuch}}}}", "", "there is no queue nosuch"},
		{"queues: {failed: , lost: , orders: }", "--prune", "subscription news desk: --prune deletes its queue spare"},
	} {
		for _, command := range []string{"diff", "apply --yes"} {
			_, out, errs := call(t, endpoint, row.file, strings.Fields(command+" -f - "+row.flags)...)
			require.NotEmpty(t, out, errs)
			require.Contains(t, errs, row.want, "%s: %s", command, row.file)
		}
	}
	for file, want := range map[string]string{
		"topics: {news: {subscriptions: {d: {queue: NoSuch}}}}":            "nothing to change\n",
		"topics: {news: {subscriptions: {desk: {queue: spare, tag: ''}}}}": "changed subscription news desk: tag [] (was [a, b])\n",
	} {
		require.Equal(t, want, mustRun(t, endpoint, "apply", "-f", fileWith(t, file)))
	}
}
