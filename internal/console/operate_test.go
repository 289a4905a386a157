package console_test

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cmq"
)

// TestPagesForOperators: they ask for an operator's key, also of who may do everything in his account, and are there in each language.
func TestPagesForOperators(t *testing.T) {
	s := open(t)
	s.signIn(key)
	for _, path := range []string{"cluster", "access", "audit", "usage"} {
		require.Contains(t, s.pageOf(401, path), "This page is for operators.")
		status, _ := s.post(path)
		require.Contains(t, []int{401, 404}, status, path)
	}
	s.signIn(s.newKey(`,"operator":true`))
	require.Contains(t, s.page("queues"), "cmq queue list", "the other key still counts")
	_, err := s.client.CreateQueue(t.Context(), "orders", client.Settings{})
	require.NoError(t, err)
	for _, lang := range []string{"en", "zh"} {
		s.post("look", "lang", lang)
		for path, want := range map[string][]string{
			"cluster":                           {"cmq cluster status --sets", "<b>1</b>"},
			"access":                            {key.ID, "consumer", "cmq key list"},
			"audit":                             {"CreateQueue", key.ID, "cmq audit list --from 1d"},
			"audit?search=createqueue&since=1h": {"CreateQueue"},
			"audit?since=x":                     {`class="bad"`},
			"usage":                             {"cmq usage --from 7d"},
			"usage?by=account&since=1h":         {"--by account"},
		} {
			page := s.page(path)
			for _, text := range want {
				require.Contains(t, page, text, path)
			}
		}
	}
	s.browser = s.newBrowser()
	s.signIn(s.newKey(`,"operator":true`))
	require.Contains(t, s.pageOf(401, "queues"), "which has no rights over messages")
}

// TestKeyForAColleague who may only send: the operator makes it, sees its secret once, and finds out what it may do.
func TestKeyForAColleague(t *testing.T) {
	s := open(t)
	s.signIn(s.newKey(`,"operator":true`))
	_, err := s.client.CreateQueue(t.Context(), "orders", client.Settings{})
	require.NoError(t, err)
	_, page := s.post("access", "do", "user create", "user", "ann")
	ann := regexp.MustCompile(`<option value="(\d+)">ann</option>`).FindStringSubmatch(page)
	require.NotNil(t, ann, page)
	status, page := s.post("access", "do", "user create", "user", "<b>")
	require.Equal(t, 409, status)
	require.Contains(t, page, `class="bad"`)
	_, page = s.post("access", "do", "user grant", "user", ann[1], "policy", "producer", "queue", "orders")
	require.Contains(t, page, "producer on queue orders")
	_, page = s.post("access", "do", "key create", "user", ann[1])
	made := regexp.MustCompile(`CMQ_SECRET_ID=(\w+) CMQ_SECRET_KEY=(\w+)`).FindStringSubmatch(page)
	require.NotNil(t, made, page)
	require.NotContains(t, s.page("access"), made[2])
	for action, want := range map[string]string{"SendMessage": "<b>Yes.</b>", "ReceiveMessage": "<b>No.</b>"} {
		_, page = s.post("access", "do", "explain", "user", ann[1], "action", action, "resource", "orders")
		require.Contains(t, page, want, action)
	}
	c, err := client.New(s.address, made[1], made[2])
	require.NoError(t, err)
	defer c.Close()
	_, err = c.Queue("orders").Send(t.Context(), "hello")
	require.NoError(t, err)
	_, page = s.post("access", "do", "key disable", "id", made[1])
	require.Contains(t, page, "Done.")
	_, err = c.Queue("orders").Send(t.Context(), "hello")
	require.Error(t, err)
	_, page = s.post("access", "do", "key delete", "id", made[1], "confirm", made[1])
	require.NotContains(t, page, "<code>"+made[1])
}

// TestTopicFromItsMakingToItsEnd: what is published arrives where somebody has subscribed.
func TestTopicFromItsMakingToItsEnd(t *testing.T) {
	s := open(t)
	ctx := t.Context()
	_, err := s.client.CreateQueue(ctx, "paid", client.Settings{})
	require.NoError(t, err)
	s.signIn(key)
	require.Contains(t, s.page("topics"), "no topics yet")
	status, _ := s.post("topics", "name", "a b")
	require.Equal(t, 409, status)
	_, page := s.post("topics", "name", "orders", "filter", "tags")
	require.Contains(t, page, "The topic is there.")
	for name, row := range map[string][]string{
		"nobody subscribed": {"do", "publish", "body", "x"}, "no URL": {"do", "subscribe", "subscription", "s", "protocol", "http", "endpoint", "x"},
		"where nothing may go": {"do", "subscribe", "subscription", "s", "protocol", "http", "endpoint", "http://127.0.0.1:1/"},
		"no such protocol":     {"do", "subscribe", "subscription", "s", "protocol", "ftp", "endpoint", "paid"}, "no name": {"do", "subscribe"},
		"no confirmation": {"do", "delete", "confirm", "order"}, "not there": {"do", "pause", "subscription", "s"},
	} {
		status, page = s.post("topic/orders", row...)
		require.Equal(t, 409, status, name)
		require.Contains(t, page, `class="bad"`, name)
	}
	_, page = s.post("topic/orders", "do", "subscribe", "subscription", "to-paid", "protocol", "queue", "endpoint", "paid", "tags", "paid, express")
	require.Contains(t, page, "<code>express</code>")
	_, page = s.post("topic/orders", "do", "publish", "body", "order 1", "tags", "paid")
	require.Contains(t, page, "is published.")
	m, err := s.client.Queue("paid").Receive(ctx, 20*time.Second)
	require.NoError(t, err)
	require.Equal(t, "order 1", m.Body)
	_, page = s.post("topic/orders", "do", "pause", "subscription", "to-paid")
	require.Contains(t, page, `value="resume"`)
	_, page = s.post("topic/orders", "do", "resume", "subscription", "to-paid")
	require.Contains(t, page, `value="pause"`)
	_, page = s.post("topic/orders", "do", "test", "subscription", "to-paid")
	require.Contains(t, page, "The test message was taken")
	status, page = s.post("topic/orders", "do", "delete", "confirm", "orders")
	require.Equal(t, 409, status)
	require.Contains(t, page, cmq.ErrTopicInUse.Text)
	_, page = s.post("topic/orders", "do", "unsubscribe", "subscription", "to-paid")
	require.Contains(t, page, "Nobody gets what is published here yet.")
	_, page = s.post("topic/orders", "do", "delete", "confirm", "orders")
	require.Contains(t, page, "The topic is deleted.")
	require.Contains(t, s.pageOf(404, "topic/orders"), "There is no such topic")
}
