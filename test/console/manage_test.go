//go:build integration

package console_test

import (
	"encoding/json"
	"html"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// TestQueueLifecycle creates, uses and deletes a queue, with typical input mistakes along the way.
func TestQueueLifecycle(t *testing.T) {
	s := open(t)
	s.signIn(key)
	for name, row := range map[string]struct {
		fields []string
		want   string
	}{
		"name":           {[]string{"name", "1<b>"}, "name can have up to 80 letters"},
		"range":          {[]string{"name", "q", "visibilityTimeout", "13h"}, "“Visibility timeout” cannot be “13h”. From 1s to 12h."},
		"no number":      {[]string{"name", "q", "maxMsgSize", "<i>"}, "cannot be “&lt;i&gt;”"},
		"rewind":         {[]string{"name", "q", "msgRetentionSeconds", "1h", "rewindSeconds", "2h"}, "longer than the retention"},
		"no dead letter": {[]string{"name", "q", "deadLetter", "dead"}, "Enter a dead-letter queue, and either"},
		"none there":     {[]string{"name", "q", "deadLetter", "dead", "receives", "3"}, "no such dead-letter queue"},
	} {
		status, page := s.post("new-queue", row.fields...)
		require.Contains(t, []int{400, 409}, status, name)
		require.Contains(t, page, row.want, name)
		require.Contains(t, page, `name="name" value="`+html.EscapeString(row.fields[1]), name)
	}
	_, page := s.post("new-queue", "name", "dead")
	require.Contains(t, page, "Queue created.")
	_, page = s.post("new-queue", "name", "orders", "visibilityTimeout", "2m", "maxMsgHeapNum", "2 000 000", "deadLetter", "dead", "receives", "1", "rewindSeconds", "1h")
	require.Contains(t, page, "Queue created.")
	status, page := s.post("new-queue", "name", "orders")
	require.Equal(t, 409, status)
	require.Contains(t, page, ">The queue already exists")

	page = s.confirm("", "queue/orders/settings", "visibilityTimeout", "3m", "deadLetter", "")
	require.Contains(t, page, "Settings saved.")
	is, err := s.client.Queue("orders").Attributes(t.Context())
	require.NoError(t, err)
	require.Equal(t, 3*time.Minute, is.VisibilityTimeout)
	require.EqualValues(t, 2_000_000, is.MaxMsgHeapNum)
	require.Nil(t, is.DeadLetter)

	_, page = s.post("queue/orders/send?body=of+a+link&copies=2", "body", "two\r\nlines", "delay", "", "header", "tenant: 42")
	id := regexp.MustCompile(`Message ([0-9a-f-]{36}) was stored`).FindStringSubmatch(page)
	require.NotNil(t, id, page)
	page = s.page("queue/orders/message/" + id[1])
	require.Contains(t, page, "two\nlines")
	require.Contains(t, page, "<dt>tenant</dt><dd>42</dd>")
	require.Equal(t, "two\nlines", s.page("queue/orders/message/"+id[1]+"?body=1"))
	require.Contains(t, s.postRefused("queue/orders/send", "body", "x", "delay", "9999d"), "The delay must be a duration such as 90s, 15m, 2h or 7d. From 0s to ")
	for _, wrong := range [][]string{{"body", ""}, {"body", "a", "delay", "soon"}, {"body", "a", "delay", "213504d"}, {"body", "a", "copies", "1001"}, {"body", "a", "header", "x"}, {"body", "a", "header", "a b: c"}, {"body", strings.Repeat("x", 1<<20+1)}} {
		status, page = s.post("queue/orders/send", wrong...)
		require.GreaterOrEqual(t, status, 400)
		require.Contains(t, page, `class="bad"`)
	}

	m, err := s.client.Queue("orders").Receive(t.Context(), time.Second)
	require.NoError(t, err)
	require.NoError(t, s.client.Queue("orders").Delete(t.Context(), m.Handle))
	page = s.confirm("", "queue/orders/jobs", "do", "rewind", "back", "30m")
	require.Contains(t, page, "The queue was rewound. Messages restored: 1.")
	for _, start := range []string{m.ID, "0-0-0"} {
		m, err = s.client.Queue("orders").Receive(t.Context(), time.Second)
		require.NoError(t, err)
		require.NoError(t, s.client.Queue("orders").Delete(t.Context(), m.Handle))
		require.Contains(t, s.confirm("", "queue/orders/jobs", "do", "rewind", "start", start), "The queue was rewound.")
	}
	s.postRefused("queue/orders/jobs", "do", "rewind", "start", "yesterday")

	require.Contains(t, s.page("queue/orders/delete"), "Messages to delete: 1.")
	status, page = s.post("queue/orders/delete", "confirm", "order")
	require.Equal(t, 409, status)
	require.Contains(t, page, "Nothing was changed, because")
	_, page = s.post("queue/orders/clear", "confirm", "orders")
	require.Contains(t, page, "All messages were deleted.")
	status, page = s.post("queue/orders/delete", "confirm", "orders")
	require.Equal(t, 200, status)
	require.Contains(t, page, "Queue deleted.")
	status, page = s.get("queue/orders")
	require.Equal(t, 404, status)
	require.Contains(t, page, "The queue may have been deleted after you opened the page.")
}

// TestRedriveDeadLetters uses the forms of the jobs page.
func TestRedriveDeadLetters(t *testing.T) {
	s := open(t)
	ctx := t.Context()
	_, err := s.client.CreateQueue(ctx, "dead", client.Settings{})
	require.NoError(t, err)
	_, err = s.client.CreateQueue(ctx, "orders", client.Settings{DeadLetter: &client.DeadLetterPolicy{Queue: "dead", MaxReceiveCount: 9}})
	require.NoError(t, err)
	orders, dead := s.client.Queue("orders"), s.client.Queue("dead")
	_, err = orders.Send(ctx, "broken")
	require.NoError(t, err)
	m, err := orders.Receive(ctx, time.Second)
	require.NoError(t, err)
	require.NoError(t, orders.DeadLetter(ctx, m.Handle, "<b>no stock</b>"))
	messages := func(q *client.Queue) int64 {
		at, err := q.Attributes(ctx)
		require.NoError(t, err)
		return at.ActiveMsgNum
	}
	require.Eventually(t, func() bool { return messages(dead) == 1 }, waitTimeout, time.Millisecond)
	s.signIn(key)
	for _, wrong := range [][]string{{"do", "move", "target", "a b"}, {"do", "move", "target", "gone"}, {"do", "delete"}, {"do", "redrive", "rate", "x"}, {}} {
		status, page := s.post("queue/dead/jobs", wrong...)
		require.Equal(t, 409, status, wrong)
		require.Contains(t, page, `class="bad"`, wrong)
	}
	require.Contains(t, s.page("queue/dead/jobs"), "<option>orders</option>")
	s.postAccepted("queue/dead/send", "body", "never died", "copies", "20")
	require.Contains(t, s.page("queue/orders/dead-letters"), "dead-lettered by a consumer: &lt;b&gt;no stock")
	require.NotContains(t, s.page("queue/orders/dead-letters"), "never died")
	require.Contains(t, s.page("queue/dead/dead-letters"), "queue/orders/dead-letters")
	require.Contains(t, s.postAccepted("queue/dead/jobs", "do", "redrive"), "Messages that match: 1.")
	require.Contains(t, s.postAccepted("queue/dead/jobs", "do", "move", "target", "orders"), "Messages that match: 21.")
	require.Contains(t, s.postAccepted("queue/dead/jobs", "do", "delete", "search", "never"), "Messages that match: 20.")
	require.Contains(t, s.postRefused("queue/dead/jobs", "do", "delete", "search", "never", "confirm", ""), "Nothing was changed, because")
	require.NotContains(t, s.page("jobs"), "queue/dead", "a dry run begins no job")
	_, item := s.submit(s.page("queue/dead/message/"+m.ID), "queue/dead/jobs", "do", "delete")
	require.Contains(t, item, "Messages that match: 1.", "the buttons of a message affect only that message")
	page := s.confirm("", "queue/dead/jobs", "do", "redrive", "source", "orders")
	require.Contains(t, page, "The job has started.")
	require.Eventually(t, func() bool { return messages(orders) == 1 }, waitTimeout, time.Millisecond)
	s.awaitText("jobs", "job-done")
	require.Contains(t, s.postAccepted("queue/dead/jobs", "do", "move", "target", "orders"), "cmq queue move-messages dead orders")
	s.confirm("", "queue/dead/jobs", "do", "redrive")
	s.awaitText("jobs", "Skipped 20: 0 from a source that is deleted or not permitted, 20 not dead-lettered")
}

// TestMessageContentIsEscaped checks that bodies and headers are rendered as plain text on every page.
func TestMessageContentIsEscaped(t *testing.T) {
	s := open(t)
	ctx := t.Context()
	_, err := s.client.CreateQueue(ctx, "q", client.Settings{MaxMsgSize: new(1 << 20)})
	require.NoError(t, err)
	s.signIn(key)
	for name, body := range map[string]string{
		"markup":     `<script>alert(1)</script></pre></textarea>'"><img src=x onerror=alert(1)>`,
		"JSON":       `{"a":"</script><script>alert(1)</script>"}`,
		"direction":  "safe\u202egnp.exe\u2066",
		"NUL":        "a\x00b\x1b[2J\xff",
		"a megabyte": strings.Repeat("<", 1<<20),
		"blanks":     " \n ",
	} {
		id, err := s.client.Queue("q").Send(ctx, body)
		require.NoError(t, err, name)
		for _, path := range []string{"queue/q/messages?id=" + id, "queue/q/message/" + id} {
			page := s.page(path) // page also checks that the HTML is well-formed
			for _, bad := range []string{"<script>alert", "<img", "\u202e", "\x00", "\x1b"} {
				require.NotContains(t, page, bad, "%s: %s", name, path)
			}
		}
		require.Equal(t, body, s.page("queue/q/message/"+id+"?body=1"), name)
	}
	evil := url.QueryEscape(`"><script>alert(1)</script>`)
	for _, path := range []string{"queues?search=", "queue/q/messages?search=", "queue/q/messages?json=", "queue/q/messages?header=", "queue/q/send?id=", "queues?done=", "queue/q/messages?state="} {
		require.NotContains(t, s.page(path+evil), "<script>alert", path)
	}
}

// TestMissingPermission checks that a read-only user sees the actions as disabled, with the reason, and that their requests for
// those actions are rejected.
func TestMissingPermission(t *testing.T) {
	s := open(t)
	_, err := s.client.CreateQueue(t.Context(), "orders", client.Settings{})
	require.NoError(t, err)
	_, err = s.client.CreateQueue(t.Context(), "secret", client.Settings{})
	require.NoError(t, err)
	s.asOperator(adminapi.ChangeUser.Path, `{"do":"create","user":"ann"}`)
	s.asOperator(adminapi.ChangeUser.Path, `{"do":"grant","user":"ann","grant":{"policy":"viewer","queue":"orders"}}`)
	s.signIn(s.newKey(`,"user":"ann"`))
	require.NotContains(t, s.page("queues"), "secret")
	for path, action := range map[string]string{"send": "SendMessage", "settings": "SetQueueAttributes", "jobs": "StartJob", "delete": "DeleteQueue"} {
		page := s.page("queue/orders/" + path)
		require.Regexp(t, `<button[^>]* disabled title="Your user ann lacks the permission [^"]*`+action, page, path)
		require.Contains(t, page, "Not available:", path)
	}
	for path, fields := range map[string][]string{
		"queue/orders/send": {"body", "x"}, "queue/orders/settings": {"visibilityTimeout", "1m"}, "queue/orders/delete": {"confirm", "orders"}, "new-queue": {"name", "mine"},
		"queue/orders/jobs": {"do", "move", "target", "orders"}, "queue/orders/clear": {"confirm", "orders"}, "queue/orders/jobs?rewind": {"do", "rewind", "back", "1h"}, "queue/orders/receive": nil,
	} {
		status, page := s.post(path, append(fields, "confirm", "")...)
		require.Equal(t, 409, status, path)
		require.Contains(t, page, "lacks the permission", path)
	}
	for _, tab := range []string{"messages", "message/1", "consumers", "dead-letters", "transactions", "settings"} {
		s.pageWithStatus(403, "queue/secret/"+tab)
	}
	for _, tab := range []string{"send", "receive", "jobs", "permissions", "activity", "use", "delete"} {
		require.NotContains(t, s.page("queue/secret/"+tab), `id="counts"`)
	}
	status, page := s.get("queue/secret")
	require.Equal(t, 403, status)
	require.Contains(t, page, "lacks the permission")
}

// TestSharedQueueIsNotConfusedWithLocalQueue checks that actions on the pages of a shared queue affect that queue. They must not
// affect a queue of the user's account that has the name under which the owner knows the shared queue.
func TestSharedQueueIsNotConfusedWithLocalQueue(t *testing.T) {
	s := open(t)
	var partner adminapi.Account
	require.NoError(t, json.Unmarshal([]byte(s.asOperator(adminapi.ChangeAccount.Path, `{"do":"create","account":"partner"}`)), &partner))
	_, err := s.client.CreateQueue(t.Context(), "intake", client.Settings{})
	require.NoError(t, err)
	_, err = s.client.CreateTopic(t.Context(), "news", client.TopicSettings{})
	require.NoError(t, err)
	s.asOperator(adminapi.ChangeShare.Path, `{"do":"share","queue":"intake","with":"partner","as":"theirs","preset":"producer"}`)
	s.asOperator(adminapi.ChangeShare.Path, `{"do":"share","topic":"news","with":"partner","as":"their-news","preset":"viewer"}`)
	s.signIn(api.AccessKey{ID: partner.Key.ID, Secret: partner.Key.Secret})
	s.post("new-queue", "name", "intake")

	page := s.page("queue/theirs")
	require.Contains(t, page, "<h1>theirs</h1>")
	require.NotContains(t, page, "queue/intake")
	s.post("queue/theirs/send", "body", "for them")
	messages, err := s.client.Queue("intake").BatchReceive(t.Context(), 1, waitTimeout)
	require.NoError(t, err)
	require.Equal(t, "for them", messages[0].Body)
	require.NotContains(t, s.page("topic/their-news"), "topic/news")

	s.asOperator(adminapi.ChangeShare.Path, `{"do":"unshare","queue":"intake","with":"partner"}`)
	status, _ := s.get("queue/theirs")
	require.Equal(t, 404, status)
}

func TestMessagesOfASharedTopicAreDeniedWithoutAdviceToRetry(t *testing.T) {
	s := open(t)
	var partner adminapi.Account
	created := s.asOperator(adminapi.ChangeAccount.Path, `{"do":"create","account":"partner"}`)
	require.NoError(t, json.Unmarshal([]byte(created), &partner))
	_, err := s.client.CreateTopic(t.Context(), "news", client.TopicSettings{})
	require.NoError(t, err)
	s.asOperator(adminapi.ChangeShare.Path,
		`{"do":"share","topic":"news","with":"partner","as":"shared","preset":"subscriber"}`)
	s.signIn(api.AccessKey{ID: partner.Key.ID, Secret: partner.Key.Secret})
	s.postAccepted("new-queue", "name", "intake")
	s.postAccepted("topic/shared/subscribe", "subscription", "mine", "protocol", "queue", "endpoint", "intake")

	status, page := s.get("topic/shared/subscription/mine/failed-messages")
	require.Equal(t, 403, status)
	require.Contains(t, page, "belongs to another account")
	require.NotContains(t, page, "Try again")
	require.NotContains(t, page, api.ErrPermission.Text)
}

// TestSettingsFormKeepsConcurrentChanges checks that a form saves only the edited settings, and asks again if one of those was
// changed concurrently.
func TestSettingsFormKeepsConcurrentChanges(t *testing.T) {
	s := open(t)
	s.signIn(key)
	s.postAccepted("new-queue", "name", "dead")
	s.postAccepted("new-queue", "name", "orders")
	const path = "queue/orders/settings"
	q, form := s.client.Queue("orders"), s.page(path)
	is := func() *client.Attributes {
		a, err := q.Attributes(t.Context())
		require.NoError(t, err)
		return a
	}
	require.NoError(t, q.SetAttributes(t.Context(), client.Settings{MaxMsgSize: new(2048), DeadLetter: &client.DeadLetterPolicy{Queue: "dead", MaxReceiveCount: 3}}))
	_, page := s.submit(form, path)
	require.Contains(t, page, "Nothing to save")
	_, diff := s.submit(form, path, "visibilityTimeout", "120")
	require.Contains(t, diff, "<del>30s</del></td><td><ins>2m</ins>")
	require.Contains(t, diff, ">cmq queue set orders --visibility-timeout=2m<")
	require.NotContains(t, diff, "Another user")
	require.Equal(t, 30*time.Second, is().VisibilityTimeout)

	require.NoError(t, q.SetAttributes(t.Context(), client.Settings{VisibilityTimeout: new(time.Minute), MaxMsgSize: new(4096)}))
	_, diff = s.submit(diff, path)
	require.Contains(t, diff, "Another user has changed “Visibility timeout”")
	require.Equal(t, time.Minute, is().VisibilityTimeout)
	s.submit(diff, path)
	require.Equal(t, 2*time.Minute, is().VisibilityTimeout)
	require.EqualValues(t, 4096, is().MaxMsgSize)
	require.NotNil(t, is().DeadLetter)
}

// TestTransactionToTrace follows a message that is committed, received and deleted in the console.
func TestTransactionToTrace(t *testing.T) {
	s := open(t)
	listener := s.cluster.Node(1).Options.TCP // only the TCP protocol can prepare messages
	producer, err := client.New("tcp://"+listener.Addr().String(), key.ID, key.Secret)
	require.NoError(t, err)
	defer producer.Close()
	s.signIn(key)
	s.postAccepted("new-queue", "name", "pay", "transaction", "true")
	ids, err := producer.Queue("pay").BatchSendPrepared(t.Context(), []string{"paid", "failed"}, time.Hour)
	require.NoError(t, err)
	const path = "queue/pay/transactions"
	require.Contains(t, s.page(path), ids[1])
	require.NotContains(t, s.page(path+"?undecided=1"), ids[1])
	require.Contains(t, s.postRefused(path, "do", "commit"), "Select from 1")
	s.confirm("", path, "do", "rollback", "id", ids[1])
	require.Contains(t, s.postRefused(path, "do", "commit", "id", ids[0], "id", ids[1], "confirm", ""),
		"Committed 1 of 2 messages. These failed: "+ids[1])

	s.confirm("", "queue/pay/settings", "visibilityTimeout", "1h")
	held := s.postAccepted("queue/pay/receive")
	require.Contains(t, held, "paid</pre>")
	s.awaitText("queue/pay/consumers", "<code>"+key.ID+"</code> · 127.0.0.1")
	_, page := s.submit(held, "queue/pay/receive", "do", "delete")
	require.Contains(t, page, "Done.")
	status, _ := s.submit(held, "queue/pay/receive", "do", "release")
	require.Equal(t, 409, status)
	require.Regexp(t, `(?s)<b>Prepared.*<b>Committed.*<b>Received #1.*<b>Deleted`, s.awaitText("queue/pay/message/"+ids[0], "<b>Deleted"))
}

// TestQueueDeletedWhileViewed checks that every page and form of the queue reports the deletion, and that the queue is removed from
// the favourites.
func TestQueueDeletedWhileViewed(t *testing.T) {
	s := open(t)
	s.signIn(key)
	s.postAccepted("new-queue", "name", "q")
	require.Contains(t, s.postAccepted("queue/q"), `class="favourite"`)
	require.NoError(t, s.client.DeleteQueue(t.Context(), "q"))
	for _, tab := range []string{"", "/messages", "/message/1", "/consumers", "/dead-letters", "/permissions", "/activity", "/use", "?as=csv"} {
		require.Contains(t, s.pageWithStatus(404, "queue/q"+tab), "deleted after you opened the page")
	}
	for _, tab := range []string{"send", "receive", "jobs", "transactions", "settings", "clear", "delete"} {
		status, page := s.post("queue/q/"+tab, "body", "x", "confirm", "q")
		require.Equal(t, 404, status, tab)
		require.Contains(t, page, "deleted after you opened the page")
	}
	require.NotContains(t, s.page("queues"), `class="favourite"`)
}
