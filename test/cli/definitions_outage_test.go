//go:build integration

package cli_test

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// withoutCounts returns the URL of a proxy that refuses to read counts, as a standby does without its active site.
func (n memoryNode) withoutCounts() string {
	node, err := url.Parse(n.Endpoint())
	require.NoError(n.t, err)
	proxy := httputil.NewSingleHostReverseProxy(node)
	proxy.Transport = &http.Transport{DisableKeepAlives: true}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		form, _ := url.ParseQuery(string(body))
		if strings.HasPrefix(form.Get("Action"), "Get") && !form.Has("settingsOnly") {
			io.WriteString(w, `{"code":6000,"message":"(11360)this needs the other site; nothing was done, try again"}`)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		proxy.ServeHTTP(w, r)
	}))
	n.t.Cleanup(server.Close)
	return server.URL
}

func TestOnlyARealApplyNeedsCounts(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run(strings.Fields("queue create pay --max-size 2K")...)
	n.run(strings.Fields("topic create news")...)
	n.run(strings.Fields("subscription create news old --http https://127.0.0.1/hook --agent office")...)
	standby, before := n.withoutCounts(), n.run("export")
	require.Equal(t, before, n.run("export", "--endpoint", standby))

	const file = "topics:\n  news:\n    subscriptions:\n      new: {queue: pay, format: sns}\n"
	for command, want := range map[string]struct {
		code int
		errs string
	}{
		"diff":                {exit.Differs, "accepts only 2048"},
		"apply --dry-run":     {exit.OK, "accepts only 2048"},
		"apply --prune --yes": {exit.Failure, "needs the other site"},
	} {
		code, _, errs := n.try(file, append(strings.Fields(command), "-f", "-", "--endpoint", standby)...)
		require.Equal(t, want.code, code, "%s: %s", command, errs)
		require.Contains(t, errs, want.errs, command)
	}
	require.Equal(t, before, n.run("export"))
}

func TestSetSaysThatItHasSavedWhatItCannotShow(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run(strings.Fields("queue create pay")...)
	n.run(strings.Fields("topic create news")...)
	n.run(strings.Fields("subscription create news s --queue pay")...)
	standby := n.withoutCounts()
	for _, command := range []string{
		"queue set pay --max-size 4K", "topic set news --max-size 4K", "subscription set news s --tag red",
	} {
		before := n.run("export")
		code, _, errs := n.try("", append(strings.Fields(command), "--endpoint", standby)...)
		require.Equal(t, exit.Failure, code, "a script may need the output")
		require.Contains(t, errs, "the change is saved", command)
		require.NotContains(t, errs, "nothing was done", command)
		require.NotEqual(t, before, n.run("export"), command)
	}
}

func TestEveryPreviewOfAPruneCountsTheMessages(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	for _, command := range []string{
		"queue create pay", "send pay a b c", "receive pay", "send pay d --delay 1h", "topic create news",
		"subscription create news one --queue pay --paused", "topic publish news a",
		"subscription create news two --queue pay --paused", "topic publish news b",
	} {
		n.run(strings.Fields(command)...)
	}
	preview := func(command string, more ...string) string {
		args := append(strings.Fields(command), "--prune", "-f", fileWith(t, "queues: {}\ntopics: {}"))
		_, out, errs := n.try("no\n", append(args, more...)...)
		return out + errs
	}
	for _, command := range []string{"diff", "apply --dry-run", "apply"} {
		require.Contains(t, preview(command), `delete subscription news one (2 messages: 2 waiting)
delete subscription news two (1 message: 1 waiting)
delete topic news (its subscriptions have 3 messages: 3 waiting)
delete queue pay (4 messages: 2 waiting, 1 in flight, 1 delayed)
`, command)
	}
	require.Contains(t, preview("diff -o json"), `"name":"pay","done":false,"messages":{"total":4,"waiting":2,"inFlight":1,`)

	standby := n.withoutCounts()
	unknown := preview("diff", "--endpoint", standby)
	require.Contains(t, unknown, "delete queue pay (its messages cannot be counted: this needs the other site")
	require.Contains(t, unknown, "delete topic news (its messages cannot be counted: those of subscription one are unknown)")
	unknown = preview("diff -o json", "--endpoint", standby)
	require.Equal(t, 4, strings.Count(unknown, `"messagesUnknown":`))
	require.NotContains(t, unknown, `"messages":`)
}
