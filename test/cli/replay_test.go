//go:build integration

package cli_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// said runs a command line that must end with code, and returns all of its output.
func (n memoryNode) said(code int, stdin, line string) string {
	n.t.Helper()
	got, out, errs := n.try(stdin, strings.Fields(line)...)
	require.Equal(n.t, code, got, "%s: %s", line, errs)
	return out + errs
}

func (n memoryNode) says(line string) string {
	n.t.Helper()
	return n.said(exit.OK, "", line)
}

// withHistory has the topic events, to which "old" was published two days ago, and "one" and "two" an hour ago.
func withHistory(t *testing.T) (n memoryNode, ids []string) {
	n = memoryNode{cmqtest.Start(t), t}
	n.says("topic create events --rewind 7d")
	n.says("topic publish events old")
	n.Advance(47 * time.Hour)
	ids = strings.Fields(n.says("topic publish events one two"))
	n.Advance(time.Hour)
	return n, ids
}

func TestMerchantReplaysADayThroughAnAgent(t *testing.T) {
	t.Parallel()
	bodies := make(chan string, 16)
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
	}))
	defer endpoint.Close()
	n, _ := withHistory(t)
	n.says("subscription create events shop --agent plant --ordered --format simplified --http " + endpoint.URL)

	out := n.says("subscription rewind events shop --to 1d")
	require.Contains(t, out, "messages to replay: 2,")
	require.Contains(t, out, "new messages wait behind the replay")
	require.NotContains(t, out, "complete only from")
	require.Contains(t, n.said(exit.Failure, "", "subscription rewind events shop --to 1d"),
		"cmq subscription rewind events shop --cancel")
	require.Regexp(t, `replay +running; from .*\nreplay messages +2 of 2 remain`, n.says("subscription show events shop"))
	n.says("topic publish events new")

	ctx, stop := context.WithCancel(t.Context())
	var agent sync.WaitGroup
	defer agent.Wait()
	defer stop()
	a := &app.App{Stdout: io.Discard, Stderr: t.Output(), Environ: append(n.Env(), "HOME="+t.TempDir())}
	agent.Go(func() { cli.Run(ctx, a, cli.StartNode, strings.Fields("agent --name plant --push-allow 127.0.0.0/8")) })
	for _, want := range []string{"one", "two", "new"} {
		select {
		case got := <-bodies:
			require.Equal(t, want, got)
		case <-time.After(time.Minute):
			require.FailNow(t, "the agent has not delivered "+want)
		}
	}
}

func TestNewQueueStartsFromYesterday(t *testing.T) {
	t.Parallel()
	n, _ := withHistory(t)
	n.says("queue create analysis")
	require.Contains(t, n.said(exit.Failure, "", "subscription create events late --queue analysis --from 8d"),
		"rewind window, between ")
	require.Contains(t, n.says("subscription create events late --queue analysis --from 1d"), "messages to replay: 2,")
	for _, want := range []string{"one\n", "two\n"} {
		require.Equal(t, want, n.says("receive analysis --wait 20s --delete --body"))
	}
}

func TestRewindOfASubscriptionIsCancelledOrRefused(t *testing.T) {
	t.Parallel()
	n := memoryNode{cmqtest.Start(t), t}
	n.says("topic create events")
	n.says("subscription create events shop --agent plant --http http://127.0.0.1/")
	for _, flags := range []string{"", "--to 1h --cancel", "--to=", "--to soon"} {
		n.said(exit.Usage, "", "subscription rewind events shop "+flags)
	}
	n.said(exit.Usage, "", "subscription create events late --queue q --from=")
	require.Contains(t, n.said(exit.Failure, "", "subscription rewind events shop --to 1h"),
		"cmq topic set events --rewind 24h")
	require.Contains(t, n.said(exit.Failure, "", "subscription rewind events shop --cancel"), "not replaying")

	n.Advance(time.Hour)
	require.Contains(t, n.says("topic set events --rewind 1d"), "even if no subscription matches")
	n.says("topic publish events one")
	require.Contains(t, n.says("subscription rewind events/shop --to 1d"), "the history is complete only from ")
	require.Contains(t, n.says("subscription rewind events shop --cancel"),
		"messages skipped: 1; the subscription still gets those that were waiting for it")
	require.Contains(t, n.says("subscription show events shop"),
		"1 of 1 were skipped; of the others, the filters have accepted 0")
	var shown struct{ Replay struct{ State string } }
	require.NoError(t, json.Unmarshal([]byte(n.says("subscription show events shop -o json")), &shown))
	require.Equal(t, "cancelled", shown.Replay.State)
}

func TestReplayShowsWhereTheHistoryBegan(t *testing.T) {
	t.Parallel()
	n, _ := withHistory(t)
	n.says("subscription create events whole --agent plant --http http://127.0.0.1/ --from 7d")
	n.Advance(7 * 24 * time.Hour)
	n.says("topic set events --rewind 9d")
	var shown struct {
		Replay struct{ HistoryBegins time.Time }
	}
	said := n.says("subscription create events part --agent plant --http http://127.0.0.1/ --from 9d")
	n.Advance(time.Hour)
	n.says("topic set events --rewind 10d")

	require.NoError(t, json.Unmarshal([]byte(n.says("subscription show events part -o json")), &shown))
	require.WithinDuration(t, n.Now().Add(-7*24*time.Hour-time.Hour), shown.Replay.HistoryBegins, time.Minute)
	begins := shown.Replay.HistoryBegins.Format(time.RFC3339)
	require.Contains(t, said, "the history is complete only from "+begins)
	require.Regexp(t, "replay history begins +"+begins, n.says("subscription show events part"))
	require.NotContains(t, n.says("subscription show events whole"), "history begins")
	require.NotContains(t, n.says("subscription show events whole -o json"), "historyBegins")
}

func TestCommandsNameWhatTheyDeleteFromARewindWindow(t *testing.T) {
	t.Parallel()
	n, ids := withHistory(t)
	require.Regexp(t, `rewindable +3; the oldest is from`, n.says("topic show events"))
	require.Contains(t, n.said(exit.Usage, "", "topic delete events"),
		"The 3 message(s) in its rewind window will be deleted.")
	require.Contains(t, n.said(exit.OK, "topics: {}", "apply -f - --prune --dry-run"),
		"delete topic events (3 messages: 3 kept for a rewind)")
	require.Contains(t, n.says("topic set events --rewind 1d --yes"),
		"has 3 message(s) in its rewind window; a window of 24h deletes up to 1 at once, and a running replay")
	require.Equal(t, "one\ntwo\n", n.says("subscription peek events .history --body"))

	n.says("subscription create events shop --agent plant --http http://127.0.0.1/")
	third := strings.TrimSpace(n.says("topic publish events three"))
	require.Contains(t, n.says("message delete events/shop "+third),
		"still has the message; delete it there with: cmq message delete events/.history "+third)
	n.says("message delete events/.history " + third + " " + ids[0])
	require.Equal(t, "two\n", n.says("subscription peek events .history --body"))

	n.said(exit.Usage, "", "subscription delete-messages events .history --search two --yes")
	require.Regexp(t, `rewindable messages deleted +1\n`,
		n.said(exit.OK, "events\n", "subscription delete-messages events .history"))
	require.Empty(t, n.says("subscription peek events .history --body"))
}

func TestApplySaysThatFromStartsNoReplayOfAnExistingSubscription(t *testing.T) {
	t.Parallel()
	n, _ := withHistory(t)
	file := func(keys string) string {
		return "topics: {events: {subscriptions: {late: {http: 'http://127.0.0.1/', agent: plant" + keys + "}}}}"
	}
	n.said(exit.OK, file(""), "apply -f -")
	said := n.said(exit.OK, file(", from: 1d"), "apply -f -")
	require.Contains(t, said, "subscription events late: from is ignored, because the subscription exists")
	require.Contains(t, said, "cmq subscription rewind events late --to 1d")

	n.says("subscription rewind events late --to 1d")
	require.Equal(t, "nothing to change\n", n.said(exit.OK, file(", from: 1d"), "apply -f -"))
}

func TestApplyStartsOnlyANewSubscriptionWithAReplay(t *testing.T) {
	t.Parallel()
	n, _ := withHistory(t)
	file := func(topic, from string) string {
		return "topics: {events: {" + topic +
			" subscriptions: {late: {http: 'http://127.0.0.1/', agent: plant, from: " + from + "}}}}"
	}
	require.Contains(t, n.said(exit.Usage, file("", "soon"), "apply -f -"), `from "soon" is not a valid time`)
	require.Contains(t, n.said(exit.Usage, file("", "8d"), "apply -f -"), "rewind window, between ")
	require.Contains(t, n.said(exit.Usage, file("rewind: 0s,", "1d"), "apply -f -"), "has no rewind window")
	require.Contains(t, n.said(exit.OK, file("rewind: 9d,", "8d"), "apply -f - --dry-run"),
		"new messages wait behind the replay")

	n.said(exit.OK, file("", "1d"), "apply -f -")
	require.Contains(t, n.says("subscription rewind events late --cancel"), "messages skipped: 2;")
	for _, from := range []string{"1d", "2h", "2020-01-01T00:00:00Z"} {
		require.Equal(t, "nothing to change\n", n.said(exit.OK, file("", from), "apply -f -"))
		n.said(exit.OK, file("", from), "diff -f -")
	}
	require.Contains(t, n.says("subscription show events late"), "cancelled")

	exported := n.says("export")
	require.Contains(t, exported, "rewind: 168h")
	require.NotContains(t, exported, "from:")
	require.Contains(t, n.said(exit.OK, file("rewind: 0s,", "1d"), "apply -f - --yes"), "of 0s deletes up to 3 at once")
	require.NotContains(t, n.says("export"), "rewind:")
}

func TestCommandsSayThatAReplayWaitsForTheQuota(t *testing.T) {
	t.Parallel()
	n, _ := withHistory(t)
	// A waiting replay makes one copy whenever it starts or resumes, which could complete a short history.
	n.says("topic publish events" + strings.Repeat(" more", 16))
	n.says("account limit 1 --max-messages 3")
	n.says("queue create late")
	n.says("subscription create events late --queue late --from 3d")
	status := func() string { return n.says("cluster status") }
	const reason = "message quota: the queue's account has used nearly all of it"
	require.Eventually(t, func() bool {
		return strings.Contains(n.says("subscription show events late"), reason)
	}, time.Minute, 50*time.Millisecond)
	require.Contains(t, n.says("subscription show events late -o json"), `"message quota"`)
	require.Contains(t, status(), "replays that wait for "+reason+"\n  subscription late of topic events")
	require.Contains(t, n.says("subscription show events late"), "other sends can then be refused")
	require.Contains(t, n.says("subscription show events late"), "received and not deleted")
	require.Contains(t, n.said(exit.Failure, "", "subscription delete-messages events late --waiting --yes"),
		"cannot be deleted while the subscription replays")

	n.says("subscription pause events late")
	require.NotContains(t, n.says("subscription show events late"), "quota")
	n.says("subscription resume events late")

	n.says("subscription rewind events late --cancel")
	require.NotContains(t, status(), "replay")
	require.Contains(t, n.says("subscription rewind events late --to 3d"), "the replay waits for "+reason)
}
