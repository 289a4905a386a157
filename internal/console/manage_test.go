package console_test

import (
	"encoding/json"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/access/adminapi"
	"github.com/opencmq/cmq/internal/cmq"
)

// TestQueueFromItsMakingToItsEnd, with what people get wrong on the way.
func TestQueueFromItsMakingToItsEnd(t *testing.T) {
	s := open(t)
	s.signIn(key)
	for name, row := range map[string]struct {
		fields []string
		want   string
	}{
		"name":           {[]string{"name", "1<b>"}, "A name has up to 64 letters"},
		"range":          {[]string{"name", "q", "visibilityTimeout", "13h"}, "“Lock after a receive” is out of range"},
		"no number":      {[]string{"name", "q", "maxMsgSize", "<i>"}, "“Largest message” is out of range"},
		"rewind":         {[]string{"name", "q", "msgRetentionSeconds", "1h", "rewindSeconds", "2h"}, cmq.ErrRewindRetention.Text},
		"no dead letter": {[]string{"name", "q", "deadLetter", "dead"}, "Dead letters need a queue"},
		"none there":     {[]string{"name", "q", "deadLetter", "dead", "receives", "3"}, cmq.ErrDeadLetterNotExist.Text},
	} {
		status, page := s.post("new-queue", row.fields...)
		require.Contains(t, []int{400, 409}, status, name)
		require.Contains(t, page, row.want, name)
		require.Contains(t, page, `value="q"`[:6], name)
	}
	_, page := s.post("new-queue", "name", "dead")
	require.Contains(t, page, "The queue is there.")
	_, page = s.post("new-queue", "name", "orders", "visibilityTimeout", "2m", "maxMsgHeapNum", "2 000 000", "deadLetter", "dead", "receives", "1", "rewindSeconds", "1h")
	require.Contains(t, page, "The queue is there.")
	status, page := s.post("new-queue", "name", "orders")
	require.Equal(t, 409, status)
	require.Contains(t, page, cmq.ErrQueueExists.Text)

	_, page = s.post("queue/orders/settings", "visibilityTimeout", "3m", "deadLetter", "")
	require.Contains(t, page, "The settings are in force.")
	is, err := s.client.Queue("orders").Attributes(t.Context())
	require.NoError(t, err)
	require.Equal(t, 3*time.Minute, is.VisibilityTimeout)
	require.EqualValues(t, 2_000_000, is.MaxMsgHeapNum)
	require.Nil(t, is.DeadLetter)

	_, page = s.post("queue/orders/send", "body", "two\r\nlines", "delay", "", "header", "tenant: 42")
	id := regexp.MustCompile(`Message (\d+) is stored`).FindStringSubmatch(page)
	require.NotNil(t, id, page)
	page = s.page("queue/orders/message/" + id[1])
	require.Contains(t, page, "two\nlines")
	require.Contains(t, page, "<dt>tenant</dt><dd>42</dd>")
	require.Equal(t, "two\nlines", s.page("queue/orders/message/"+id[1]+"?body=1"))
	for _, wrong := range [][]string{{"body", ""}, {"body", "a", "delay", "soon"}, {"body", "a", "header", "a b: c"}, {"body", strings.Repeat("x", 1<<20+1)}} {
		status, page = s.post("queue/orders/send", wrong...)
		require.GreaterOrEqual(t, status, 400)
		require.Contains(t, page, `class="bad"`)
	}

	m, err := s.client.Queue("orders").Receive(t.Context(), time.Second)
	require.NoError(t, err)
	require.NoError(t, s.client.Queue("orders").Delete(t.Context(), m.Handle))
	_, page = s.post("queue/orders/rewind", "back", "30m")
	require.Contains(t, page, "The messages are back.")

	require.Contains(t, s.page("queue/orders/delete"), "Messages that go with it: 1.")
	status, page = s.post("queue/orders/delete", "name", "order")
	require.Equal(t, 409, status)
	require.Contains(t, page, "so nothing was done")
	_, page = s.post("queue/orders/clear", "name", "orders")
	require.Contains(t, page, "The queue is empty.")
	status, page = s.post("queue/orders/delete", "name", "orders")
	require.Equal(t, 200, status)
	require.Contains(t, page, "The queue is deleted.")
	status, page = s.get("queue/orders")
	require.Equal(t, 404, status)
	require.Contains(t, page, "It may have been deleted while you looked at it.")
}

// TestDeadLettersGoBack as the page for jobs offers it.
func TestDeadLettersGoBack(t *testing.T) {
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
	require.Eventually(t, func() bool { return messages(dead) == 1 }, patience, time.Millisecond)
	s.signIn(key)
	for _, wrong := range [][]string{{"do", "move", "target", "a b"}, {"do", "move", "target", "gone"}, {"do", "delete"}, {"do", "redrive", "rate", "x"}, {}} {
		status, page := s.post("queue/dead/jobs", wrong...)
		require.Equal(t, 409, status, wrong)
		require.Contains(t, page, `class="bad"`, wrong)
	}
	require.Contains(t, s.page("queue/dead/jobs"), "<option>orders</option>")
	_, page := s.post("queue/dead/jobs", "do", "redrive", "source", "orders")
	require.Contains(t, page, "The job has begun.")
	require.Eventually(t, func() bool { return messages(orders) == 1 }, patience, time.Millisecond)
	require.Eventually(t, func() bool { return strings.Contains(s.page("queue/dead/jobs"), `<span class="is">done</span>`) }, patience, time.Millisecond)
}

// TestTextOfMessagesIsNeverObeyed: whatever is in a body or a header stays text on every page.
func TestTextOfMessagesIsNeverObeyed(t *testing.T) {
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
			page := s.page(path) // is well-formed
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

// TestWithoutARight: who may only look sees what he could do, that he may not, and why; and is refused if he does it all the same.
func TestWithoutARight(t *testing.T) {
	s := open(t)
	_, err := s.client.CreateQueue(t.Context(), "orders", client.Settings{})
	require.NoError(t, err)
	_, err = s.client.CreateQueue(t.Context(), "secret", client.Settings{})
	require.NoError(t, err)
	s.asOperator(adminapi.UsersPath, `{"do":"create","user":"ann"}`)
	s.asOperator(adminapi.UsersPath, `{"do":"grant","user":"ann","grant":{"policy":"viewer","queue":"orders"}}`)
	s.signIn(s.newKey(`,"user":"ann"`))
	require.NotContains(t, s.page("queues"), "secret")
	for path, action := range map[string]string{"send": "SendMessage", "settings": "SetQueueAttributes", "jobs": "StartJob", "delete": "DeleteQueue"} {
		page := s.page("queue/orders/" + path)
		require.Regexp(t, `<button[^>]* disabled title="user [^"]*has no right to [^"]*`+action, page, path)
		require.Contains(t, page, "Not available:", path)
	}
	for path, fields := range map[string][]string{
		"queue/orders/send": {"body", "x"}, "queue/orders/settings": {"visibilityTimeout", "1m"}, "queue/orders/delete": {"name", "orders"}, "new-queue": {"name", "mine"},
		"queue/orders/jobs": {"do", "move", "target", "orders"}, "queue/orders/clear": {"name", "orders"}, "queue/orders/rewind": {"back", "1h"},
	} {
		status, page := s.post(path, fields...)
		require.Equal(t, 409, status, path)
		require.Contains(t, page, "has no right to", path)
	}
	status, page := s.get("queue/secret")
	require.Equal(t, 403, status)
	require.Contains(t, page, "has no right to")
}

// TestSharedQueueIsAnothersOwn: what is done at its address is done to it, and not to the own queue that has the name it has elsewhere.
func TestSharedQueueIsAnothersOwn(t *testing.T) {
	s := open(t)
	var partner adminapi.Account
	require.NoError(t, json.Unmarshal([]byte(s.asOperator(adminapi.AccountsPath, `{"do":"create","account":"partner"}`)), &partner))
	_, err := s.client.CreateQueue(t.Context(), "intake", client.Settings{})
	require.NoError(t, err)
	_, err = s.client.CreateTopic(t.Context(), "news", client.TopicSettings{})
	require.NoError(t, err)
	s.asOperator(adminapi.SharesPath, `{"do":"share","queue":"intake","with":"partner","as":"theirs","preset":"producer"}`)
	s.asOperator(adminapi.SharesPath, `{"do":"share","topic":"news","with":"partner","as":"their-news","preset":"viewer"}`)
	s.signIn(cmq.AccessKey{ID: partner.Key.ID, Secret: partner.Key.Secret})
	s.post("new-queue", "name", "intake")

	page := s.page("queue/theirs")
	require.Contains(t, page, "<h1>theirs</h1>")
	require.NotContains(t, page, "queue/intake")
	s.post("queue/theirs/send", "body", "for them")
	messages, err := s.client.Queue("intake").BatchReceive(t.Context(), 1, patience)
	require.NoError(t, err)
	require.Equal(t, "for them", messages[0].Body)
	require.NotContains(t, s.page("topic/their-news"), "topic/news")

	s.asOperator(adminapi.SharesPath, `{"do":"unshare","queue":"intake","with":"partner"}`)
	status, _ := s.get("queue/theirs")
	require.Equal(t, 404, status)
}
