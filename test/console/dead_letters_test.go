//go:build integration

package console_test

import (
	"encoding/json"
	"fmt"
	"html"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/goal"
	"github.com/opencmq/cmq/test/support/tier"
)

// withDeadLetterQueue signs in, and creates the queue failed as the dead-letter queue of the given queues.
func (s *testConsole) withDeadLetterQueue(sources ...string) *testConsole {
	s.signInWithBothKeys().postAccepted("new-queue", "name", "failed")
	for _, name := range sources {
		s.postAccepted("new-queue", "name", name, "deadLetter", "failed", "receives", "5")
	}
	return s
}

// awaitReady waits until a queue has n ready messages.
func (s *testConsole) awaitReady(queue string, n int) {
	s.t.Helper()
	require.Eventually(s.t, func() bool {
		at, err := s.client.Queue(queue).Attributes(s.t.Context())
		return err == nil && at.ActiveMsgNum == int64(n)
	}, 10*waitTimeout, 5*time.Millisecond, "%s never has %d messages", queue, n)
}

// deadLetter sends a message to an empty queue, dead-letters it, and returns its id.
func (s *testConsole) deadLetter(queue, body, why string, o client.SendOptions) string {
	q, ctx := s.client.Queue(queue), s.t.Context()
	id, err := q.SendWith(ctx, body, o)
	require.NoError(s.t, err)
	m, err := q.Receive(ctx, 10*time.Second)
	require.NoError(s.t, err)
	require.NoError(s.t, q.DeadLetter(ctx, m.Handle, why))
	return id
}

// follow returns the path that the first link with this text leads to.
func (s *testConsole) follow(page, text string) string {
	found := regexp.MustCompile(`href="[./]*([^"]+)">` + regexp.QuoteMeta(text) + `</a>`).FindStringSubmatch(page)
	require.NotNil(s.t, found, "no link %q in %s", text, page)
	return html.UnescapeString(found[1])
}

func TestGroupSelectAndActOnDeadLetters(t *testing.T) {
	t.Parallel()
	s := open(t).withDeadLetterQueue("orders", "mail")
	var ids []string
	for i := range 3 {
		ids = append(ids, s.deadLetter("orders", fmt.Sprint("order ", i), fmt.Sprint("no customer ", i), client.SendOptions{}))
	}
	s.deadLetter("orders", "\xff", "", client.SendOptions{})
	s.deadLetter("mail", "letter", "no customer 9", client.SendOptions{})
	s.postAccepted("queue/failed/send", "body", "never dead-lettered")
	s.awaitReady("failed", 6)

	const path = "queue/failed/dead-letters"
	page := s.page(path)
	listed := page
	require.Contains(t, page, "(5), grouped by")
	require.Regexp(t, `(?s)no customer \*</a>.*?>orders</a></td><td class="num">3<`, page)
	group := s.page(s.follow(page, "no customer *"))
	require.Contains(t, group, "(3), grouped by")
	require.NotContains(t, group, "<code>letter")
	require.Contains(t, s.page(s.follow(page, "dead-lettered by a consumer")), "(1), grouped by", "the group without an error text")
	require.Contains(t, s.page(path+"?search=ORDER+1"), "(1), grouped by")

	lines := strings.Split(strings.TrimSpace(s.postAccepted(path, "do", "download", "dead", "1")), "\n")
	require.Len(t, lines, 5)
	require.Contains(t, strings.Join(lines, ""), `"msgBodyBase64":"/w=="`)
	var one map[string]any
	require.NoError(t, json.Unmarshal([]byte(s.postAccepted(path, "do", "download", "selection", "1", "message", checkbox(t, listed, ids[1], "orders"))), &one))
	require.Subset(t, one, map[string]any{"msgId": ids[1], "msgBody": "order 1", "originalQueueName": "orders", "originalDeadLetterError": "no customer 1"})

	status, page := s.post(path, "do", "redrive", "selection", "1")
	require.Equal(t, http.StatusConflict, status)
	require.Regexp(t, `(?s)Select at least one.*\(5\), grouped by`, page)
	s.confirm("", path, "do", "redrive", "selection", "1", "message", checkbox(t, listed, ids[0], "orders"), "message", checkbox(t, listed, ids[2], "orders"))
	s.awaitReady("orders", 2)
	s.awaitText("jobs", "job-done")
	require.Contains(t, s.postAccepted(path, "do", "delete", "dead", "1", "error", "no customer *"), "Messages that match: 2.")
	s.confirm("failed", path, "do", "delete", "dead", "1")
	s.awaitReady("failed", 1)
	require.Contains(t, s.page("queue/failed/messages"), "never dead-lettered")
}

func TestEditADeadLetterAndSendItToItsSource(t *testing.T) {
	t.Parallel()
	s := open(t).withDeadLetterQueue()
	s.postAccepted("new-queue", "name", "orders", "deadLetter", "failed", "receives", "5", "fifo", "true", "dedupWindowSeconds", "5m")
	id := s.deadLetter("orders", "a\r\nb", "bad", client.SendOptions{GroupID: "g", DedupID: "once", Headers: map[string]string{"kept": " x ", "removed": "y"}})
	s.awaitReady("failed", 1)
	require.Contains(t, s.page("queue/failed/message/"+id), `data-exact="YQ0KYg=="`, "the button Copy needs the carriage return")
	require.Contains(t, s.postAccepted("queue/failed/message/"+id, "id", id), "Send to orders", "a copy must not go to the dead-letter queue")
	s.awaitReady("failed", 1)

	edit := s.follow(s.page("queue/failed/dead-letters"), "Edit")
	status, again := s.post(edit, "body", "typed", "header", "no separator")
	require.Equal(t, http.StatusConflict, status)
	require.Contains(t, again, "\ntyped</textarea>", "a rejected form keeps the input")
	trace := s.postAccepted(edit, "body", "a\r\nc", "header", "kept= x \r\nadded=z")
	require.Contains(t, trace, "the dead letter was deleted")
	require.Regexp(t, `Copy of dead letter <a href="[^"]*">`+id, trace)
	m, err := s.client.Queue("orders").Receive(t.Context(), 10*time.Second)
	require.NoError(t, err)
	require.Equal(t, "a\r\nc", m.Body)
	require.Equal(t, map[string]string{"kept": " x ", "added": "z"}, m.Headers.All())
	require.Equal(t, "g", m.GroupID)
	require.Regexp(t, `Resent as message <a href="[^"]*">`+m.ID, s.page("trace?id="+id))
	s.awaitReady("failed", 0)
	_, err = s.client.Queue("failed").Resend(t.Context(), id, client.ResendOptions{})
	require.ErrorContains(t, err, "no message with this id")
}

func TestEditABinaryDeadLetterInBase64(t *testing.T) {
	t.Parallel()
	s := open(t).withDeadLetterQueue("orders")
	edit := "queue/failed/message/" + s.deadLetter("orders", "\x00\xff", "bad", client.SendOptions{}) + "/edit"
	s.awaitReady("failed", 1)
	require.Contains(t, s.page(edit), "\nAP8=</textarea>")
	require.Contains(t, s.postRefused(edit, "body", "?"), "not valid Base64")
	require.Contains(t, s.postAccepted(edit, "body", "AP4=", "keep", "1"), "was not deleted")
	m, err := s.client.Queue("orders").Receive(t.Context(), 10*time.Second)
	require.NoError(t, err)
	require.Equal(t, "\x00\xfe", m.Body)
	s.awaitReady("failed", 1)
}

func TestFailingEndpointIsShownAndRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	var works atomic.Bool
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !works.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(endpoint.Close)
	s := open(t, enableMonitoring).signInWithBothKeys()
	require.Contains(t, s.page("alarms/rules"), "endpoint-failing")
	s.asOperator(adminapi.ChangeAlarms.Path, `{"do":"put-rule","rule":{"name":"endpoint-failing","scopes":["subscription"],"metric":"failing","threshold":0}}`)
	s.postAccepted("topics", "name", "news")
	s.postAccepted("topic/news/subscribe", "subscription", "erp", "protocol", "http", "endpoint", strings.Replace(endpoint.URL, "//", "//ann:pa55word@", 1))
	for range 8 {
		s.postAccepted("topic/news/publish", "body", "order")
	}
	page := s.awaitText("topic/news/subscription/erp", "New messages wait until")
	require.Contains(t, page, "<code>status 503</code>")
	require.NotContains(t, page, "pa55word")
	require.Contains(t, s.page("topic/news"), "status 503")
	require.Regexp(t, `failing subscriptions: 1</span></td>\s*<td class="num">8<`, s.page("topics"))
	s.awaitText("alarms", "topic/news/subscription/erp")
	require.Contains(t, s.page("topic/news/subscription/erp"), `<section class="alarms`)

	pause := func(paused bool) {
		require.NoError(t, s.client.Topic("news").SetSubscription(t.Context(), "erp", client.Subscription{Push: client.PushSettings{Paused: &paused}}))
	}
	pause(true)
	require.NotContains(t, s.page("topics"), "failing subscriptions")
	require.Eventually(t, func() bool {
		_, page := s.get("alarms")
		return !strings.Contains(page, "topic/news/subscription/erp")
	}, waitTimeout, 50*time.Millisecond, "the alarm of a paused subscription does not clear")
	pause(false)

	works.Store(true)
	page = s.awaitText("topic/news/subscription/erp", ">working<")
	require.Contains(t, page, "<code>status 503</code>", "the last error stays")
	require.NotContains(t, page, "New messages wait until")
}

func TestThrottledSubscriptionShowsTheEndOfItsPauseInTheReadersTimeZone(t *testing.T) {
	t.Parallel()
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusTooManyRequests)
	}))
	t.Cleanup(endpoint.Close)
	s := open(t, enableMonitoring).signInWithBothKeys()
	s.postAccepted("topics", "name", "news")
	s.postAccepted("topic/news/subscribe", "subscription", "erp", "protocol", "http", "endpoint", endpoint.URL)
	for range 30 { // from the fifth on, each refusal pauses for a second
		s.postAccepted("topic/news/publish", "body", "order")
	}
	page := s.awaitText("topic/news/subscription/erp", "The endpoint was busy or unavailable.")
	require.Regexp(t, `until <time datetime="[^"]+" data-show="moment">`, page)
	require.Contains(t, page, "1 <small>at the last attempt</small>")
}

func TestDeadLettersOfASubscriptionReturnOnlyToIt(t *testing.T) {
	t.Parallel()
	bodies := make(chan string, 16)
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
	}))
	t.Cleanup(endpoint.Close)
	s, ctx := open(t, enableMonitoring).withDeadLetterQueue(), t.Context()
	s.postAccepted("new-queue", "name", "other")
	s.postAccepted("topics", "name", "news")
	news := s.client.Topic("news")
	s.postAccepted("topic/news/subscribe", "subscription", "other", "protocol", "queue", "endpoint", "other")
	id, err := news.Subscribe(ctx, "erp", client.Subscription{
		Protocol: "http", Endpoint: endpoint.URL, NotifyStrategy: "BACKOFF_RETRY", NotifyContentFormat: "SIMPLIFIED",
		Push: client.PushSettings{Agent: new("plant"), DeadLetter: new("failed")},
	})
	require.NoError(t, err)
	s.postAccepted("topic/news/publish", "body", "first")
	s.postAccepted("topic/news/publish", "body", "second")
	agent := s.client.Agent("plant")
	for range 2 * 4 { // an agent can fail all attempts at once
		got, err := agent.Receive(ctx, id, client.ReceiveOptions{Max: 1, Wait: 10 * time.Second})
		require.NoError(t, err)
		require.NoError(t, agent.Retry(ctx, id, got[0].Handle, 0, &client.PushResult{Answer: "status 500"}))
	}
	s.awaitReady("failed", 2)
	require.NoError(t, news.SetSubscription(ctx, "erp", client.Subscription{Push: client.PushSettings{Agent: new("")}}))

	page := s.page(s.follow(s.page("topic/news/subscription/erp"), "failed"))
	require.Regexp(t, `(?s)>status 500</a> <small>all delivery attempts failed</small>.*?>news/erp</a></td><td class="num">2<`, page)
	next := func() string {
		select {
		case body := <-bodies:
			return body
		case <-time.After(waitTimeout):
			return "nothing was delivered"
		}
	}
	s.postAccepted(s.follow(page, "Edit"), "body", "second, edited")
	require.Equal(t, "second, edited", next())
	require.Contains(t, s.postAccepted("queue/failed/dead-letters", "do", "redrive", "dead", "1"), "Messages that match: 1.")
	s.confirm("", "queue/failed/dead-letters", "do", "redrive", "dead", "1")
	require.Equal(t, "first", next())
	s.awaitReady("failed", 0)
	s.awaitReady("other", 2)
}

// TestGroupManyDeadLetters measures the time to group the dead letters of a queue, in the API and in the console. The limit applies to the
// fastest of three requests, because other tests share the processors. At the full size, the limit needs a quiet machine, so only
// make soak NAME=dead-letters-bench checks it.
func TestGroupManyDeadLetters(t *testing.T) {
	const workers, limit = 8, 2 * time.Second
	n := tier.Size(12_800, 100_000+workers*client.MaxBatch-100_000%(workers*client.MaxBatch)) // more than one peek examines
	s := open(t, func(o *node.Options) { o.Logger, o.Storage.SegmentSize = slog.New(slog.DiscardHandler), 16<<20 }).withDeadLetterQueue("orders")
	orders, ctx, done := s.client.Queue("orders"), t.Context(), make(chan error, workers)
	fill := func(worker int) error {
		for i := range n / workers / client.MaxBatch {
			if _, err := orders.BatchSend(ctx, slices.Repeat([]string{strings.Repeat("x", 256)}, client.MaxBatch), 0); err != nil {
				return err
			}
			got, err := orders.BatchReceive(ctx, client.MaxBatch, 10*time.Second)
			if err != nil {
				return err
			}
			var handles []string
			for _, m := range got {
				handles = append(handles, m.Handle)
			}
			if err := orders.BatchDeadLetter(ctx, handles, fmt.Sprintf("service %c has no customer %d", 'a'+worker, i)); err != nil {
				return err
			}
		}
		return nil
	}
	for worker := range workers {
		go func() { done <- fill(worker) }()
	}
	for range workers {
		require.NoError(t, <-done)
	}
	s.awaitReady("failed", n)

	fastest := func(do func()) time.Duration {
		var took []time.Duration
		for range 3 {
			began := time.Now()
			do()
			took = append(took, time.Since(began))
		}
		return slices.Min(took)
	}
	inAPI := fastest(func() {
		summary, err := s.client.Queue("failed").DeadLetterGroups(ctx, client.PeekOptions{})
		require.NoError(t, err)
		require.Len(t, summary.Groups, workers)
		for _, g := range summary.Groups {
			require.EqualValues(t, n/workers, g.Count)
		}
	})
	inConsole := fastest(func() { require.Contains(t, s.page("queue/failed/dead-letters"), "service a has no customer *") })
	t.Logf("%d dead letters: API %v, console page %v", n, inAPI, inConsole)
	goal.AtMost(t, "the slower of both", max(inAPI, inConsole), limit)
}

func TestOverviewNamesSubscriptionsByDestinationAndCountsTheirDeadLetters(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring).signInWithBothKeys()
	for name, size := range map[string]int{"small": 1024, "dead": 65536} {
		_, err := s.client.CreateQueue(t.Context(), name, client.Settings{MaxMsgSize: &size})
		require.NoError(t, err)
	}
	generated := "sns-" + strings.Repeat("a", 24)
	for topic, dead := range map[string]*string{"news": nil, "sales": new("dead")} {
		s.postAccepted("topics", "name", topic)
		_, err := s.client.Topic(topic).Subscribe(t.Context(), generated, client.Subscription{
			Protocol: client.ToQueue, Endpoint: "small", NotifyContentFormat: "SNS",
			Push: client.PushSettings{DeadLetter: dead},
		})
		require.NoError(t, err)
		s.postAccepted("topic/"+topic+"/publish", "body", strings.Repeat("x", 2000))
	}
	page := s.awaitText("topic/sales/subscription/"+generated, "are in the dead-letter queue")
	require.Contains(t, page, "queue/dead/dead-letters?from=subsc-")
	page = s.awaitText("", "subscription news → queue small</a>")
	require.NotContains(t, page, "subscription news/sns-")
	require.Regexp(t, `sort=dead"[^>]*>1<`, page)
}

func TestEditKeepsOrRemovesAnEnvelope(t *testing.T) {
	t.Parallel()
	const envelope = `{"Type":"Notification","TopicArn":"t","Message":"a"}`
	s := open(t).withDeadLetterQueue("orders")
	edit := "queue/failed/message/" + s.deadLetter("orders", envelope, "bad", client.SendOptions{}) + "/edit"
	s.awaitReady("failed", 1)
	require.Contains(t, s.page(edit), "The copy keeps the envelope")
	for remove, want := range map[string]string{"": envelope, "1": "a"} {
		s.postAccepted(edit, "body", "a", "keep", "1", "removeEnvelope", remove)
		m, err := s.client.Queue("orders").Receive(t.Context(), 10*time.Second)
		require.NoError(t, err)
		require.Equal(t, want, m.Body)
	}
}

func TestPausedSubscriptionIsResumedOnItsOwnPage(t *testing.T) {
	t.Parallel()
	const path, button = "topic/news/subscription/erp", `<button name="do" value="resume"`
	s := open(t).signInWithBothKeys()
	s.postAccepted("topics", "name", "news")
	s.postAccepted("topic/news/subscribe", "subscription", "erp", "protocol", "queue", "endpoint", "orders")
	require.NotContains(t, s.page(path), button)
	s.postAccepted("topic/news", "subscription", "erp", "do", "pause")
	require.Contains(t, s.page(path), button)

	s.postAccepted(path, "do", "resume")
	require.NotContains(t, s.page(path), button)
	require.NotContains(t, s.page("topic/news"), button)
}
