//go:build integration

package cli_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
)

// awaitOutput repeats a command until its output, with collapsed spaces, contains a text.
func awaitOutput(t *testing.T, server, want string, args ...string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		_, out, errs := call(t, server, "", args...)
		require.Contains(c, collapseSpaces(out+errs), want)
	}, time.Minute, 5*time.Millisecond)
}

// deadLetterOne sends a message to an empty queue, dead-letters it, and returns its id.
func deadLetterOne(t *testing.T, server, queue, body, why string) string {
	id := strings.TrimSpace(mustRun(t, server, "send", queue, body, "--header", "old=1", "--header", "kept=2"))
	var got struct{ ReceiptHandle string }
	require.NoError(t, json.Unmarshal([]byte(mustRun(t, server, "receive", queue, "-o", "json")), &got))
	mustRun(t, server, "dead-letter", queue, got.ReceiptHandle, "--error", why)
	awaitOutput(t, server, id+" ready", "queue", "peek", "failed")
	return id
}

func TestGroupAndResendDeadLetters(t *testing.T) {
	t.Parallel()
	server := newHTTPServer(t)
	mustRun(t, server, "queue", "create", "failed")
	mustRun(t, server, "queue", "create", "orders", "--dead-letter", "failed", "--max-receives", "5")
	var ids []string
	for _, why := range []string{"no customer 1", "no customer 2", "time-out", "time-out", "bad JSON"} {
		ids = append(ids, deadLetterOne(t, server, "orders", "order", why))
	}
	require.Regexp(t, `2 orders consumer \S+ \S+ no customer \* 2 orders .* time-out 1 orders .* bad JSON$`, collapseSpaces(mustRun(t, server, "queue", "dead-letters", "failed")))
	require.Equal(t, 2, strings.Count(mustRun(t, server, "queue", "peek", "failed", "--all", "-o", "json", "--from", "orders", "--error", "time-out"), "\n"))
	requireFailure(t, server, "is not a reason", "queue", "dead-letters", "failed", "--reason", "job")
	requireFailure(t, server, "there is no queue gone", "queue", "dead-letters", "failed", "--from", "gone")

	copied := strings.Fields(mustRun(t, server, "queue", "resend", "failed", ids[4], "--body", "{}", "--header", "new=3", "--remove-header", "OLD"))[2]
	require.Contains(t, collapseSpaces(mustRun(t, server, "queue", "peek", "orders")), `{"kept":"2","new":"3"} {}`)
	require.Contains(t, mustRun(t, server, "trace", copied), "copy of dead letter "+ids[4])
	require.Contains(t, mustRun(t, server, "trace", ids[4]), "resent as message "+copied)
	requireFailure(t, server, "no message with this id", "queue", "resend", "failed", ids[4])
	requireFailure(t, server, "not a dead letter", "queue", "resend", "orders", copied)

	mustRun(t, server, "queue", "delete-messages", "failed", "--yes", "--id", ids[0]+","+ids[2])
	mustRun(t, server, "queue", "redrive", "failed", "--error", "no customer *")
	require.Contains(t, mustRun(t, server, "queue", "peek", "orders"), ids[1])
	require.Regexp(t, `ERROR 1 orders \S+ \S+ \S+ time-out$`, collapseSpaces(mustRun(t, server, "queue", "dead-letters", "failed")))
}

// failAllAttempts reports four failed deliveries of the subscription's first message, as its agent.
func failAllAttempts(t *testing.T, c *client.Client) {
	agent := c.Agent("plant")
	list, err := agent.Subscriptions(t.Context(), "")
	require.NoError(t, err)
	id := list.List[0].ID
	for range 4 {
		got, err := agent.Receive(t.Context(), id, client.ReceiveOptions{Max: 1, Wait: 10 * time.Second})
		require.NoError(t, err)
		require.NoError(t, agent.Retry(t.Context(), id, got[0].Handle, 0, &client.PushResult{Answer: "status 500", CircuitOpen: true}))
	}
}

func TestFailedMessagesOfAnAgentsSubscription(t *testing.T) {
	t.Parallel()
	server := newHTTPServer(t)
	c, err := client.New(server, "AKIDa", "b")
	require.NoError(t, err)
	defer c.Close()
	run := func(line string) string { return collapseSpaces(mustRun(t, server, strings.Fields(line)...)) }
	run("topic create news")
	run("subscription create news erp --http https://example.com/ --agent plant")
	agent, ids := c.Agent("plant"), map[string]string{}
	list, err := agent.Subscriptions(t.Context(), "")
	require.NoError(t, err)
	for _, body := range []string{"one", "two", "three", "poison"} {
		ids[body] = run("topic publish news " + body)
		got, err := agent.Receive(t.Context(), list.List[0].ID, client.ReceiveOptions{Max: 1, Wait: 10 * time.Second})
		require.NoError(t, err)
		require.NoError(t, agent.Finish(t.Context(), list.List[0].ID, got[0].Handle, &client.PushResult{Answer: "status 500"}))
	}
	require.Contains(t, run("subscription show news erp"), "failed 4 (to deliver them again")
	require.Contains(t, run("subscription peek news erp --search poison"), ids["poison"]+" failed: undeliverable")
	require.Regexp(t, `4 undeliverable \S+ \S+ status 500$`, run("subscription failed-messages news/erp"))
	require.Contains(t, run("subscription failed-messages news erp --search poison"), " 1 undeliverable")
	require.Equal(t, "[]", run("subscription failed-messages news erp --reason rejected -o json"))
	require.Contains(t, run("topic show news"), "0 waiting, 4 failed problem subscription erp: the endpoint fails (last error: status 500)")
	require.Equal(t, "failed messages deleted 0", run("subscription delete-messages news erp --reason rejected --yes"))
	require.Equal(t, "one two three poison", run("subscription peek news erp --reason undeliverable --body"))
	require.Equal(t, "failed messages that would be deleted 4", run("subscription delete-messages news erp --dry-run"))
	_, _, sample := call(t, server, "no\n", "subscription", "delete-messages", "news", "erp", "--search", "poison")
	require.Contains(t, sample, ids["poison"])
	require.NotContains(t, sample, ids["one"])
	require.Equal(t, "failed messages deleted 1", run("subscription delete-messages news erp --search poison --yes"))
	requireFailure(t, server, "only 0 of the 1 ids", "subscription", "redrive", "news", "erp", "--id", ids["poison"])
	run("message release news/erp " + ids["two"])
	_, _, question := call(t, server, "no\n", "subscription", "delete", "news", "erp")
	require.Contains(t, question, "Its 1 waiting and 2 failed message(s) will be deleted.")
	require.Equal(t, "failed messages redriven 2", run("subscription redrive news erp"))
	require.Equal(t, "one two three", run("subscription peek news erp --state ready --body"))
}

func TestFailingSubscriptionAndItsDeadLetters(t *testing.T) {
	t.Parallel()
	server := newHTTPServer(t)
	c, err := client.New(server, "AKIDa", "b")
	require.NoError(t, err)
	defer c.Close()
	mustRun(t, server, "queue", "create", "failed")
	mustRun(t, server, "topic", "create", "news")
	mustRun(t, server, "subscription", "create", "news", "erp", "--http", "https://example.com/", "--agent", "plant", "--strategy", "backoff", "--dead-letter", "failed")
	id := strings.TrimSpace(mustRun(t, server, "topic", "publish", "news", "order"))
	failAllAttempts(t, c)
	require.Regexp(t, `failed attempts: 4 last success - last error status 500 at \S+ circuit open`, collapseSpaces(mustRun(t, server, "subscription", "show", "news", "erp")))
	awaitOutput(t, server, "news/erp after delivery attempt 4", "queue", "peek", "failed")

	mustRun(t, server, "queue", "redrive", "failed", "--from", "news/erp")
	require.Regexp(t, `news topic-\S+ 1 [0-9.]+ 1 endpoint-failing`, collapseSpaces(mustRun(t, server, "topic", "list")))
	require.Regexp(t, ` 1 [0-9.]+ yes 0 0 0 endpoint-failing`, collapseSpaces(mustRun(t, server, "subscription", "list", "news")))
	failAllAttempts(t, c)
	awaitOutput(t, server, id+" ready", "queue", "peek", "failed")
	require.Equal(t, 8, strings.Count(mustRun(t, server, "trace", id), " pushing "))

	mustRun(t, server, "subscription", "delete", "news", "erp", "--yes")
	requireFailure(t, server, "1 from a source that was deleted", "queue", "redrive", "failed")
	requireFailure(t, server, "has been deleted", "queue", "resend", "failed", id)
}

// TestDeadLettersReturnOnlyWithThePermissionToSend has dead letters of a queue, and of a subscription that forwards to a queue.
func TestDeadLettersReturnOnlyWithThePermissionToSend(t *testing.T) {
	backend, users, ctx := frontendtest.New(t, clock.Real()), new(frontendtest.Users), t.Context()
	const ofFailed = `{"version":"2.0","statement":[{"effect":"allow","action":"cmqqueue:*","resource":"qcs::cmqqueue:::queueName/uin/*/failed"}]}`
	users.Grant("1", "1")
	users.Grant("1", "ann", ofFailed)
	server := serveBuffered(cmqhttp.New(cmqhttp.Config{Backend: frontend.NewBackend(backend), Keys: users}))
	defer server.Close()
	as := func(user string) *client.Client {
		c, err := client.New(server.URL, user, frontendtest.Secret)
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	root, ann := as("1"), as("ann").Queue("failed")
	for _, name := range []string{"failed", "orders", "copies"} {
		_, err := root.CreateQueue(ctx, name, client.Settings{})
		require.NoError(t, err)
	}
	_, err := root.CreateTopic(ctx, "news", client.TopicSettings{})
	require.NoError(t, err)
	subscription, err := root.Topic("news").Subscribe(ctx, "forward", client.Subscription{Protocol: "queue", Endpoint: "copies"})
	require.NoError(t, err)
	forward, _ := api.ParseSourceID(subscription)
	shard := backend.KnownQueue("1", "failed").Shards[0]
	_, err = backend.Do(ctx, shard.Set, api.Request{Shard: shard.ID, Call: &api.Transfer{
		From: 999, IDs: []api.MsgID{1, 2}, Bodies: [][]byte{[]byte("a"), []byte("b")},
		Sources: []api.Source{{Queue: backend.KnownQueue("1", "orders").ID, Enqueued: time.Now()}, {Queue: forward, Enqueued: time.Now()}},
	}})
	require.NoError(t, err)

	summary, err := ann.DeadLetterGroups(ctx, client.PeekOptions{})
	require.NoError(t, err)
	require.Len(t, summary.Groups, 2)
	for i, permission := range []string{"cmqqueue:SendMessage", "cmqtopic:PublishMessage"} {
		require.Zero(t, summary.Groups[i].Source, "the user may not see the name")
		_, err = ann.Resend(ctx, api.MsgID(i+1).String(), client.ResendOptions{})
		require.ErrorContains(t, err, permission+" on the source of the dead letters")
		_, err = ann.Redrive(ctx, client.JobOptions{Which: client.PeekOptions{Dead: &client.DeadLetterFilter{SourceID: summary.Groups[i].SourceID}}})
		require.ErrorContains(t, err, permission)
	}
	redrive := func(q *client.Queue) (job client.Job) {
		_, err := q.Redrive(ctx, client.JobOptions{})
		require.NoError(t, err)
		require.Eventually(t, func() bool {
			jobs, err := root.Jobs(ctx)
			if err == nil {
				job = jobs[0]
			}
			return err == nil && job.Over()
		}, time.Minute, time.Millisecond)
		return job
	}
	require.EqualValues(t, 2, redrive(ann).SourceGone)
	require.EqualValues(t, 2, redrive(root.Queue("failed")).Moved)
	m, err := root.Queue("copies").Receive(ctx, 10*time.Second)
	require.NoError(t, err)
	require.Equal(t, "b", m.Body)
	require.Nil(t, m.Origin, "it is no longer a dead letter")
}
