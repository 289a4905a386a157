//go:build integration

package cli_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/settings"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
)

// newHTTPServer starts the HTTP front end of an in-memory server, which delivers to every URL except http://forbidden/. A test
// delivery whose request contains "moved" is answered with a redirect.
func newHTTPServer(t *testing.T) (url string) {
	backend := frontendtest.New(t, clock.Real())
	backend.Answer(func(req api.Request) (*api.Reply, error) {
		test, ok := req.Call.(*api.TestDelivery)
		if !ok {
			return nil, nil
		}
		trial := api.DeliveryTestResult{Accepted: true, Status: 200, Took: 3 * time.Millisecond, Sent: "POST / HTTP/1.1\n\n" + string(test.Body)}
		if strings.Contains(trial.Sent, "moved") {
			trial.Accepted, trial.Reason, trial.Status, trial.Advice = false, "status", 302, "Redirects are not followed."
		}
		return &api.Reply{Payload: api.Payload(trial)}, nil
	})
	srv := serveBuffered(cmqhttp.New(cmqhttp.Config{Backend: frontend.NewBackend(backend), Keys: frontendtest.OneKey("AKIDa", "b", "me"),
		Protocols: []api.Protocol{api.ProtocolQueue, api.ProtocolHTTP, api.ProtocolFunction, api.ProtocolMail, api.ProtocolSMS}, Endpoint: func(url string) error {
			if _, err := guard.Endpoint(url); err != nil {
				return err
			}
			if url == "http://forbidden/" {
				return errors.New("not allowed")
			}
			return nil
		}}))
	t.Cleanup(srv.Close)
	return srv.URL
}

// mustRun runs a command line, requires that it succeeds, and returns its output.
func mustRun(t *testing.T, url string, args ...string) string {
	t.Helper()
	code, out, errs := call(t, url, "", args...)
	require.Equal(t, exit.OK, code, "%v: %s", args, errs)
	return out
}

// collapseSpaces replaces each run of white space by one space, so that tests do not depend on column widths.
func collapseSpaces(out string) string { return strings.Join(strings.Fields(out), " ") }

func TestTopicLifecycle(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "queue", "create", "orders")
	require.Equal(t, "created news topic-00000002", collapseSpaces(mustRun(t, url, "topic", "create", "news")))
	mustRun(t, url, "topic", "create", "routes", "--filter", "keys", "--max-size", "2048", "--retention", "1h")
	require.Equal(t, "name id undelivered in/s failing subscriptions news topic-00000002 0 0 0 routes topic-00000003 0 0 0", strings.ToLower(collapseSpaces(mustRun(t, url, "topic", "list"))))
	require.Equal(t, "name id undelivered in/s failing subscriptions routes topic-00000003 0 0 0", strings.ToLower(collapseSpaces(mustRun(t, url, "topic", "list", "--search", "OUT"))))
	require.Contains(t, collapseSpaces(mustRun(t, url, "topic", "show", "routes")),
		"name routes POST URL "+url+"/topics/routes/messages filter keys undelivered 0 max size 2048 bytes "+
			"retention 1h0m0s dedup window ")
	require.Contains(t, collapseSpaces(mustRun(t, url, "topic", "set", "routes", "--retention", "2m")), "max size 2048 bytes retention 2m0s")
	var v printedTopic
	require.NoError(t, json.Unmarshal([]byte(mustRun(t, url, "topic", "set", "news", "--max-size", "1024", "-o", "json")), &v))
	require.Equal(t, []any{"news", "tags", 1024, int64(345600)}, []any{v.Name, v.Filter, v.MaxSize, v.RetentionSeconds})

	require.Equal(t, "created all subsc-00000004", collapseSpaces(mustRun(t, url, "subscription", "create", "news", "all", "--queue", "orders")))
	mustRun(t, url, "subscription", "create", "news", "red", "--queue", "orders", "--tag", "red", "--tag", "a, b")
	mustRun(t, url, "subscription", "create", "routes", "paid", "--queue", "orders", "--key", "order.*.paid", "--key", "#.eu")
	id := strings.TrimSpace(mustRun(t, url, "topic", "publish", "news", "hello", "--tag", "red"))
	require.NotEmpty(t, id)
	require.Len(t, strings.Fields(mustRun(t, url, "topic", "publish", "routes", "--key", "order.7.paid", "one", "two")), 2)
	code, out, _ := call(t, url, "three\n\nfour\n", "topic", "publish", "news", "--lines", "-o", "json")
	require.Equal(t, exit.OK, code)
	require.Equal(t, 2, strings.Count(out, `{"msgId":"`))
	var got []string
	for len(got) < 6 {
		got = append(got, strings.Fields(mustRun(t, url, "receive", "orders", "--limit", "16", "--wait", "10s", "--delete", "--body"))...)
	}
	require.ElementsMatch(t, []string{"hello", "hello", "one", "two", "three", "four"}, got)

	code, _, errs := call(t, url, "", "topic", "delete", "news", "--yes")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "cmq subscription list news")
	require.Equal(t, "deleted red", collapseSpaces(mustRun(t, url, "subscription", "delete", "news", "red", "--yes")))
	code, _, errs = call(t, url, "wrong\n", "subscription", "delete", "news", "all")
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, "Type the subscription's name to delete it")
	code, _, _ = call(t, url, "all\n", "subscription", "delete", "news", "all")
	require.Equal(t, exit.OK, code)
	code, _, errs = call(t, url, "", "topic", "publish", "news", "nobody")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "cmq subscription create news NAME --queue QUEUE")
	code, _, errs = call(t, url, "news\n", "topic", "delete", "news")
	require.Equal(t, exit.OK, code, errs)
	require.Contains(t, errs, "Type the topic's name to delete it")
}

func TestSubscriptionSettings(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "queue", "create", "failed")
	mustRun(t, url, "topic", "create", "news")
	mustRun(t, url, "subscription", "create", "news", "hook", "--http", "https://example.com/hook", "--strategy", "backoff", "--format", "cloudevents",
		"--push-secret", "0123456789abcdef", "--rate", "20", "--concurrency", "1", "--ordered", "--dead-letter", "failed")
	mustRun(t, url, "subscription", "create", "news", "web", "--http", "http://example.com")
	require.Contains(t, collapseSpaces(mustRun(t, url, "subscription", "list", "news")),
		"hook http https://example.com/hook subsc-00000003 0 0 no 0 0 0 web http http://example.com subsc-00000004")
	require.Contains(t, collapseSpaces(mustRun(t, url, "subscription", "show", "news", "hook")),
		"topic news name hook protocol http endpoint https://example.com/hook tags keys undelivered 0 "+
			"strategy backoff format cloudevents signed yes rate 20 per second concurrency 1 ordered yes dead-letter queue failed created 2")
	require.NotContains(t, mustRun(t, url, "subscription", "show", "news", "hook", "-o", "json"), "0123456789abcdef")

	require.Equal(t, "paused hook", collapseSpaces(mustRun(t, url, "subscription", "pause", "news", "hook")))
	mustRun(t, url, "topic", "publish", "news", "waits")
	require.Regexp(t, `undelivered 1 oldest message \S+ \(\S+ old\) strategy backoff format cloudevents paused yes`,
		collapseSpaces(mustRun(t, url, "subscription", "show", "news", "hook")))
	require.Equal(t, "resumed hook", collapseSpaces(mustRun(t, url, "subscription", "resume", "news", "hook")))
	out := mustRun(t, url, "subscription", "set", "news", "hook", "--tag", "red", "--format", "json", "--strategy", "exponential", "--push-secret", "",
		"--rate", "0", "--concurrency", "0",
		"--ordered=false", "--dead-letter", "", "--ca-file", "")
	require.Contains(t, collapseSpaces(out), "tags red keys undelivered 1 (to check the endpoint, run: cmq subscription test news hook) oldest")
	require.Contains(t, collapseSpaces(out), "old) strategy exponential format json created")
	require.Equal(t, "cleared hook", collapseSpaces(mustRun(t, url, "subscription", "clear-tags", "news", "hook")))
	var v printedSubscription
	require.NoError(t, json.Unmarshal([]byte(mustRun(t, url, "subscription", "show", "news", "hook", "-o", "json")), &v))
	require.Equal(t, []any{[]string{}, []string{}, false, "", "JSON", int64(1)}, []any{v.Tags, v.Keys, v.Paused, v.DeadLetter, v.Format, v.Waiting})
}

func TestSubscriptionTest(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "topic", "create", "news")
	mustRun(t, url, "subscription", "create", "news", "hook", "--http", "https://example.com/hook")
	mustRun(t, url, "subscription", "create", "news", "moved", "--http", "https://example.com/hook")
	require.Equal(t, "subscription hook result accepted HTTP status 200 duration 3ms POST / HTTP/1.1 hi",
		collapseSpaces(mustRun(t, url, "subscription", "test", "news", "hook", "--body", "hi")))
	code, out, errs := call(t, url, "", "subscription", "test", "news", "moved")
	require.Equal(t, exit.Failure, code)
	require.Empty(t, errs)
	require.Contains(t, collapseSpaces(out), "result not accepted HTTP status 302 duration 3ms what to do Redirects are not followed. POST / HTTP/1.1 This is a test")
	code, out, _ = call(t, url, "", "subscription", "test", "news", "moved", "-o", "json")
	require.Equal(t, exit.Failure, code)
	var v printedSubscriptionTest
	require.NoError(t, json.Unmarshal([]byte(out), &v))
	require.Equal(t, []any{false, "status", 302, int64(3)}, []any{v.Taken, v.Reason, v.Status, v.TookMS})
	code, _, _ = call(t, url, "", "subscription", "test", "news", "nobody")
	require.Equal(t, exit.Failure, code)
}

func TestTopicHints(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "topic", "create", "news")
	mustRun(t, url, "topic", "create", "other")
	mustRun(t, url, "subscription", "create", "news", "s", "--queue", "q", "--tag", "red")
	large := filepath.Join(t.TempDir(), "large")
	require.NoError(t, os.WriteFile(large, make([]byte, 1<<20+1), 0o600))
	for line, want := range map[string]string{
		"queue create a.b":                                         "up to 80 letters, digits, '-' and '_'",
		"topic create 1st":                                         "and must begin with a letter",
		"topic show none":                                          "cmq topic create none",
		"topic create NEWS":                                        "cmq topic set NEWS",
		"topic publish news x":                                     "cmq subscription show news NAME",
		"subscription create news S --queue q":                     "cmq subscription set news S",
		"subscription show news none":                              "cmq subscription list news",
		"subscription create other n --http http://a":              "",
		"subscription create news m --http ftp://a":                "the subscription's endpoint is not valid",
		"subscription create news m --http http://forbidden/":      "push.allow",
		"subscription create news m --http http://a.example:6000/": "the endpoint's port, 6000, is reserved for a protocol other than HTTP (code",
		"subscription create news m --http http://2130706433/":     "the endpoint's host is a number, but not an IPv4 address",
		"topic publish news x --tag 01234567890123456":             "--tag 01234567890123456 is refused",
		"topic publish news x --key a.b.c.d --tag red":             "",
		"topic create n --max-size 1":                              "--max-size 1 is refused",
		"topic create n --filter both":                             "--filter \"both\" is neither tags nor keys",
		"topic set news":                                           "nothing to change; see: cmq topic set --help",
		"topic pubish news":                                        `did you mean: cmq topic publish news`,
		"topic publish news x --lines":                             "--lines reads standard input",
		"subscription set news s":                                  "nothing to change; see: cmq subscription set --help",
		"subscription create news m":                               "the subscription needs a destination: --queue QUEUE",
		"subscription create news m --queue q --http x":            "--http and --queue cannot be used together",
		"subscription create news":                                 "NAME is missing; usage: cmq subscription create TOPIC NAME --queue QUEUE",
		"subscription set news s --strategy often":                 `--strategy "often" is not valid; use one of: backoff, exponential`,
		"subscription set news s --format xml":                     `--format "xml" is not valid; use one of: cloudevents, json, scf, simplified`,
		"subscription set news s --ca-file /none/there":            "--ca-file: ",
		"subscription set news s --ca-file " + large:               "too large for a certificate file",
	} {
		code, _, errs := call(t, url, "", strings.Fields(line)...)
		switch {
		case want == "":
			require.Equal(t, exit.OK, code, "%s: %s", line, errs)
		default:
			require.NotEqual(t, exit.OK, code, line)
			require.Contains(t, errs, want, line)
		}
	}
	require.Equal(t, "3", settings.FilterName(client.Filter(3)))
}

// TestSuspiciousPublishWarns checks that a probably mistaken publish succeeds with a warning.
func TestSuspiciousPublishWarns(t *testing.T) {
	url := newHTTPServer(t)
	for _, line := range []string{"queue create q", "topic create tags", "topic create keys --filter keys", "subscription create tags s --queue q",
		"subscription create keys s --queue q --key #"} {
		mustRun(t, url, strings.Fields(line)...)
	}
	for line, want := range map[string]string{
		"tags x --key a": "cmq: the topic tags filters by tags: --key is ignored\n", "tags x --tag a": "", "tags x": "",
		"tags x --tag a,b":       "cmq: \"a,b\" is one tag that contains a comma; to give several, repeat --tag\n",
		"keys x --key a --tag b": "cmq: the topic keys filters by keys: --tag is ignored\n", "keys x --key a": "",
	} {
		code, _, errs := call(t, url, "", append([]string{"topic", "publish"}, strings.Fields(line)...)...)
		require.Equal(t, exit.OK, code, errs)
		require.Equal(t, want, errs, line)
	}
}

// TestSuspiciousSubscriptionWarns checks that a probably mistaken subscription is created, because the API allows it, with a
// warning.
func TestSuspiciousSubscriptionWarns(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "queue", "create", "q")
	mustRun(t, url, "topic", "create", "tags")
	mustRun(t, url, "topic", "create", "keys", "--filter", "keys")
	for line, want := range map[string]string{
		"create tags a --queue q":               "",
		"create tags b --queue q --tag x":       "",
		"create keys e --queue q --key a.b":     "",
		"create tags h --queue nosuch":          "there is no queue nosuch yet",
		"create tags i --http http://10.0.0.1/": "",
		"create tags j --queue q --tag x,y":     "\"x,y\" is one tag that contains a comma; to give several, repeat --tag",
	} {
		code, out, errs := call(t, url, "", append([]string{"subscription"}, strings.Fields(line)...)...)
		require.Equal(t, exit.OK, code, "%s: %s", line, errs)
		require.Contains(t, out, "created", line)
		require.Contains(t, errs, want, line)
		require.Equal(t, want == "", errs == "", "%s: %s", line, errs)
	}
	_, _, errs := call(t, url, "", "subscription", "create", "keys", "k", "--queue", "q", "--key", "a,b")
	require.Contains(t, errs, "\"a,b\" is one key that contains a comma; to give several, repeat --key")
}

func TestPacingIsSetShownExportedAndApplied(t *testing.T) {
	url := newHTTPServer(t)
	show := func(args ...string) string {
		return collapseSpaces(mustRun(t, url, append([]string{"subscription", "show", "t", "s"}, args...)...))
	}
	mustRun(t, url, "topic", "create", "t")
	mustRun(t, url, "subscription", "create", "t", "s", "--http", "https://a.test/", "--pacing", "fixed", "--agent", "plant")
	require.Contains(t, show(), "pacing fixed")
	require.Contains(t, show(), "(no agent is connected")
	fixed := mustRun(t, url, "export")
	require.Contains(t, fixed, "pacing: fixed")

	mustRun(t, url, "subscription", "set", "t", "s", "--pacing", "adaptive", "--agent", "")
	require.NotContains(t, show(), "pacing")
	require.Regexp(t, `"pacing": ?"adaptive"`, show("-o", "json"))
	require.Contains(t, mustRun(t, url, "export"), "pacing: adaptive")

	require.Contains(t, mustRun(t, url, "apply", "-f", fileWith(t, fixed)), "pacing fixed (was adaptive)")
	adaptive := fileWith(t, strings.Replace(fixed, "pacing: fixed", "pacing: adaptive", 1))
	require.Contains(t, mustRun(t, url, "apply", "-f", adaptive), "pacing adaptive (was fixed)")
	require.Empty(t, mustRun(t, url, "diff", "-f", adaptive))

	code, _, errs := call(t, url, "", "subscription", "set", "t", "s", "--pacing", "slow")
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, "use one of: adaptive, fixed")
	code, _, _ = call(t, url, "", "apply", "-f", fileWith(t, strings.Replace(fixed, "pacing: fixed", "pacing: slow", 1)))
	require.Equal(t, exit.Usage, code)
}
