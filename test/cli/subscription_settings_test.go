//go:build integration

package cli_test

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

func TestCommandsSayThatASubscriptionSkipsTheDelay(t *testing.T) {
	r := newDeadLetterRig(t)
	r.run("topic create t")
	apply := func(text string) string { return "apply -f " + fileWith(t, text) }
	for i, step := range []struct {
		line    string
		notices int
	}{
		{"subscription create t a --queue q --queue-delay=false", 0},
		{"queue create q --delay 90d", 1},
		{"subscription create t b --queue q --queue-delay=false", 0},
		{"subscription create t c --queue q", 0},
		{"queue set Q --delay 1h", 2},
		{"subscription set t a --queue-delay", 0},
		{"subscription set t c --queue-delay=false", 0},
		{apply("queues: {q: {delay: 1h}}"), 0},
		{apply("queues: {q: {delay: 2h}}"), 2},
		{apply("topics: {t: {subscriptions: {a: {queue: q}, b: {queue: q}, d: {queue: q}}}}"), 0},
		{apply("topics: {t: {subscriptions: {a: {queue: q, queue-delay: false}}}}"), 0},
		{apply("queues: {q: {delay: 3h}}\n" +
			"topics: {t: {subscriptions: {a: {queue: q, queue-delay: true}, b: {queue: q}}}}"), 2},
		{"queue set q --delay 0s", 0},
	} {
		said := r.warnings(step.line)
		require.Equal(t, step.notices, strings.Count(said, "--queue-delay"), "step %d: %s", i, said)
	}
	require.Contains(t, collapseSpaces(r.run("subscription show t a")), "queue delay yes")
	require.Equal(t, 2, strings.Count(r.run("export"), "queue-delay: true"), "a and d")
	require.Equal(t, 2, strings.Count(r.run("export"), "queue-delay: false"), "b and c")
	r.fails("subscription create t e --http http://hook.test/ --queue-delay", "delivers to a queue")
}

func TestSubscriptionOfMailAndSMS(t *testing.T) {
	f, server := newFakeService(t)
	f.intercept = func(form url.Values) object {
		return object{"subscriptionId": form.Get("protocol") + ":" + form.Get("endpoint")}
	}
	for protocol, to := range map[string]string{"mail": "ops@example.com", "sms": "+15555550100"} {
		require.Contains(t, mustRun(t, server, "subscription", "create", "t", "s", "--"+protocol, to), protocol+":"+to)
	}
}

func TestTraceShowsTheDelayOfAPublishedMessage(t *testing.T) {
	r := newDeadLetterRig(t)
	r.run("topic create t")
	for queue, flags := range map[string]string{"plain": "--delay 90d", "groups": "--delay 1h --fifo", "prompt": "--delay 0s"} {
		r.run("queue create " + queue + " " + flags)
		r.run("subscription create t " + queue + " --queue " + queue)
	}
	id := strings.TrimSpace(r.run("topic publish t coupon --group g"))
	var trace string
	require.Eventually(t, func() bool {
		trace = r.run("trace " + id)
		return strings.Count(trace, " arrived ") == 3
	}, time.Minute, 10*time.Millisecond)
	for _, queue := range []string{"plain", "groups"} {
		require.Regexp(t, queue+` +arrived .*delayed until `, trace)
		require.Regexp(t, `now +`+queue+` +delayed `, trace)
	}
	require.Regexp(t, `now +prompt +ready`, trace)
}

func TestCommandsChangeTheURLAndHideTheHeaders(t *testing.T) {
	r := newDeadLetterRig(t)
	r.run("topic create t")
	r.run("subscription create t s --http http://old.test/ --push-header x-key=hunter2 --push-header Content-Type=a/b")
	r.fails("subscription set t s --url http://new.test/", "push-header X-Key")
	code, _, errs := call(t, r.server, "", "subscription", "set", "t", "s", "--push-header", "X-Key: hunter2")
	require.Equal(t, []any{2, true, false}, []any{code, strings.Contains(errs, "NAME=VALUE"), strings.Contains(errs, "hunter2")})
	r.fails("subscription set t s --url=", "--url is empty")
	shown := collapseSpaces(r.run("subscription set t s --url http://new.test/ --push-header X-Key=hunter3"))
	require.Contains(t, shown, "endpoint http://new.test/")
	require.Contains(t, shown, "push header X-Key=***")
	file := fileWith(t, "topics: {t: {subscriptions: {s: {http: 'http://new.test/', push-headers: {x-key: hunter4}}}}}")
	require.Contains(t, r.warnings("apply --dry-run -f "+file), "1 push header(s) in the file were skipped")
	require.Equal(t, "changed subscription t s: push-headers {X-Key=(not shown)} (was {Content-Type=a/b, X-Key=***})\n",
		r.run("apply --push-secrets -f "+file))
	r.fails("apply -f "+fileWith(t, "topics: {t: {subscriptions: {s: {url: 'http://new.test/'}}}}"), "url")
}

func TestNewURLSaysWhichCredentialsGoAndWhichCertificatesStay(t *testing.T) {
	const dropped, kept = "the new URL has none", "only its stored CA certificates are trusted"
	_, ca, _, err := peerauth.NewAuthority(time.Hour)
	require.NoError(t, err)
	r := newDeadLetterRig(t)
	r.run("topic create t")
	r.run("subscription create t s --http https://shop:pw@old.test/ --ca-file " + fileWith(t, string(ca)))
	require.Empty(t, r.warnings("subscription set t s --url https://shop:pw@old.test/v2"))
	file := fileWith(t, "topics: {t: {subscriptions: {s: {http: 'https://new.test/'}}}}")
	for _, line := range []string{"apply --dry-run -f " + file, "subscription set t s --url https://new.test/"} {
		require.Regexp(t, dropped+".*\n.*"+kept, r.warnings(line), line)
	}
	require.Empty(t, r.warnings("subscription set t s --url https://third.test/ --ca="))
}

func TestMalformedHeaderInAFileIsNotPrinted(t *testing.T) {
	r := newDeadLetterRig(t)
	for _, headers := range []string{"{X-Key=hunter2}", "{X-Key:hunter2}", "{'X-Key: hunter2': x}", "[X-Key=hunter2]"} {
		file := fileWith(t, "topics: {t: {subscriptions: {s: {http: 'http://a.test/', push-headers: "+headers+"}}}}")
		_, out, errs := call(t, r.server, "", "diff", "-f", file)
		require.Contains(t, errs, "NAME: VALUE", headers)
		require.NotContains(t, out+errs, "hunter2", headers)
	}
}
