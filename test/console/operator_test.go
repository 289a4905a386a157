//go:build integration

package console_test

import (
	"archive/zip"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// TestPagesForOperators checks that these pages require an operator's key, even from a user with all permissions in an account, and
// exist in every language.
func TestPagesForOperators(t *testing.T) {
	s := open(t)
	s.signIn(key)
	for _, path := range []string{"cluster", "access", "audit", "usage"} {
		require.Contains(t, s.pageWithStatus(401, path), "an operator key")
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
			"cluster":                           {"cmq cluster status --sets", "cluster/node/1"},
			"access":                            {key.ID, "consumer", "cmq key list"},
			"audit":                             {"CreateQueue", key.ID, "cmq audit list --since 1d"},
			"audit?search=createqueue&since=1h": {"CreateQueue"},
			"audit?as=csv":                      {",changes,msgId,subscription,subject"},
			"audit?since=x":                     {`class="bad"`},
			"usage":                             {"cmq usage --since 7d"},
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
	require.Contains(t, s.pageWithStatus(401, "queues"), "which has no access to messages")
	require.Contains(t, s.page("alarms"), "cmq alarm list")
}

// TestCreateUserWithKey has the operator create a user who may only send, see the key's secret once, and look up the user's
// permissions.
func TestCreateUserWithKey(t *testing.T) {
	s := open(t)
	s.signIn(s.newKey(`,"operator":true`))
	_, err := s.client.CreateQueue(t.Context(), "orders", client.Settings{})
	require.NoError(t, err)
	s.postRefused("access", "do", "colleague", "user", "<b>", "policy", "producer")
	s.postRefused("access", "do", "colleague", "user", "ann", "policy", "producer", "expires", "soon") // no user is left behind
	page := s.postAccepted("access", "do", "colleague", "user", "ann", "policy", "producer", "queue", "orders", "expires", "90d")
	s.postRefused("access", "do", "colleague", "user", "ann", "policy", "manager", "expires", "soon") // the existing user is unchanged
	require.Contains(t, s.page("access"), "producer on queue orders")
	made := regexp.MustCompile(`CMQ_SECRET_ID=(\w+) CMQ_SECRET_KEY=(\w+)`).FindStringSubmatch(page)
	require.NotNil(t, made, page)
	require.NotContains(t, s.page("access"), made[2])
	for action, want := range map[string]string{"SendMessage": "<b>Allowed.</b>", "ReceiveMessage": "<b>Denied.</b>"} {
		page = s.page("access/explain?user=ann&resource=orders&action=" + action)
		require.Contains(t, page, want, action)
	}
	c, err := client.New(s.address, made[1], made[2])
	require.NoError(t, err)
	defer c.Close()
	_, err = c.Queue("orders").Send(t.Context(), "hello")
	require.NoError(t, err)
	page = s.confirm("", "access", "do", "key disable", "id", made[1])
	require.Contains(t, page, "Done.")
	_, err = c.Queue("orders").Send(t.Context(), "hello")
	require.Error(t, err)
	_, page = s.post("access", "do", "key delete", "id", made[1], "confirm", made[1])
	require.NotContains(t, page, "<code>"+made[1])
}

func TestGroupSettingsOfSubscriptions(t *testing.T) {
	s := open(t)
	s.signIn(key)
	s.postAccepted("topics", "name", "orders", "filter", "tags")
	subscription := func(name string, more ...string) []string {
		return append([]string{"subscription", name, "protocol", "http", "endpoint", "http://10.0.0.7/", "agent", "plant"}, more...)
	}
	s.postAccepted("topic/orders/subscribe", subscription("in-order", "fifo", "true")...)
	page := s.page("topic/orders/subscription/in-order")
	require.Contains(t, page, "FIFO: keep the order")
	require.NotContains(t, page, `name="fifo"`)

	s.postAccepted("topic/orders/subscribe", subscription("tenants", "maxInFlightPerGroup", "2")...)
	s.confirm("", "topic/orders/subscription/tenants", "maxInFlightPerGroup", "3")
	got, err := s.client.Topic("orders").Subscription(t.Context(), "tenants")
	require.NoError(t, err)
	require.Equal(t, new(3), got.Push.MaxInFlightPerGroup)

	page = s.postRefused("topic/orders/subscribe", "subscription", "s", "protocol", "queue", "endpoint", "paid", "fifo", "true")
	require.Contains(t, page, "forwards to a queue")
}

// TestTopicLifecycle checks, among other steps, that a published message arrives at the subscriptions.
func TestTopicLifecycle(t *testing.T) {
	s := open(t)
	ctx := t.Context()
	_, err := s.client.CreateQueue(ctx, "paid", client.Settings{})
	require.NoError(t, err)
	s.signIn(key)
	require.Contains(t, s.page("topics"), "no topics yet")
	status, _ := s.post("topics", "name", "a b")
	require.Equal(t, 409, status)
	_, page := s.post("topics", "name", "orders", "filter", "tags")
	require.Contains(t, page, "Topic created.")
	forbidden := httptest.NewServer(http.NotFoundHandler()) // the node is not allowed to push to loopback
	defer forbidden.Close()
	for _, row := range [][]string{
		{"/publish", "body", "nobody has subscribed"}, {"/subscribe"}, {"/delete", "confirm", "order"}, {"", "do", "pause", "subscription", "s"},
		{"/subscribe", "subscription", "s", "protocol", "http", "endpoint", "x"}, {"/subscribe", "subscription", "s", "protocol", "http", "endpoint", forbidden.URL},
		{"/subscribe", "subscription", "s", "protocol", "ftp", "endpoint", "paid"},
	} {
		require.NotEmpty(t, s.postRefused("topic/orders"+row[0], row[1:]...))
	}
	for name, value := range map[string]string{"notifyStrategy": "x", "rateLimit": "-1", "pushSecret": "short", "ca": "x", "agent": "a b"} {
		require.Regexp(t, "cannot be|“Signing secret” is not valid",
			s.postRefused("topic/orders/subscribe", "subscription", "s", "protocol", "queue", "endpoint", "paid",
				name, value))
	}
	_, page = s.post("topic/orders/subscribe", "subscription", "to-paid", "protocol", "queue", "endpoint", "paid", "tags", "paid, express")
	require.Contains(t, page, "<code>express</code>")
	const gets = `<span class="is ready">to-paid`
	require.Contains(t, s.postAccepted("topic/orders/publish", "do", "preview", "tags", "express"), gets)
	require.NotContains(t, s.postAccepted("topic/orders/publish", "do", "preview", "tags", "late"), gets)
	s.confirm("", "topic/orders/subscription/to-paid", "tags", "", "headers", "tenant=42")
	require.Contains(t, s.postAccepted("topic/orders/publish", "do", "preview", "header", "tenant=42"), gets)
	require.NotContains(t, s.postAccepted("topic/orders/publish", "do", "preview", "tags", "express"), gets)
	s.confirm("", "topic/orders/subscription/to-paid", "headers", "")
	require.Contains(t, s.confirm("", "topic/orders/settings", "msgRetentionSeconds", "2h"), `name="msgRetentionSeconds" value="2h"`)
	_, page = s.post("topic/orders/publish", "body", "order 1", "tags", "paid")
	require.Contains(t, page, "was published.")
	m, err := s.client.Queue("paid").Receive(ctx, 20*time.Second)
	require.NoError(t, err)
	require.Equal(t, "order 1", m.Body)
	_, page = s.post("topic/orders", "do", "pause", "subscription", "to-paid")
	require.Contains(t, page, `value="resume"`)
	_, page = s.post("topic/orders", "do", "resume", "subscription", "to-paid")
	require.Contains(t, page, `value="pause"`)
	_, page = s.post("topic/orders", "do", "test", "subscription", "to-paid")
	require.Contains(t, page, "The queue exists. No test message")
	status, page = s.post("topic/orders/delete", "confirm", "orders")
	require.Equal(t, 409, status)
	require.Contains(t, page, ">The topic cannot be deleted while it has subscriptions")
	page = s.confirm("", "topic/orders", "do", "unsubscribe", "subscription", "to-paid")
	require.Contains(t, page, "This topic has no subscriptions yet.")
	_, page = s.post("topic/orders/delete", "confirm", "orders")
	require.Contains(t, page, "Topic deleted.")
	require.Contains(t, s.pageWithStatus(404, "topic/orders"), "Topic not found")
}

// TestAccountsPoliciesAndShares checks that the cluster enforces the values entered in the forms.
func TestAccountsPoliciesAndShares(t *testing.T) {
	s := open(t).signInWithBothKeys()
	s.postAccepted("access", "do", "user create", "user", "ann")
	require.NotEmpty(t, s.postRefused("access/policy", "name", "orders", "document", `{"version":`))
	s.postAccepted("access/policy", "name", "orders") // saves the example policy
	const denying = `{"version":"2.0","statement":[{"effect":"deny","action":"cmqqueue:*","resource":"*"}]}`
	s.postRefused("access/policy", "name", "orders", "document", denying)
	s.postAccepted("access", "do", "user grant", "user", "ann", "policy", "orders")
	const question = "access/explain?user=ann&action=SendMessage&resource=orders-1"
	require.Contains(t, s.page(question), "<b>Allowed.</b>")
	s.confirm("", "access/policy?policy=orders", "document", denying)
	require.Contains(t, s.page(question), "<b>Denied.</b>")
	s.confirm("", "access", "do", "user delete", "user", "ann")
	s.confirm("", "access/policies", "policy", "orders")
	s.pageWithStatus(404, "access/policy?policy=orders")

	stale := s.page("access/quotas")
	s.confirm("", "access/quotas", "queues", "1")
	s.submit(stale, "access/quotas", "topics", "7", "confirm", "")
	require.Contains(t, s.page("access/quotas"), `name="topics" value="7"`)
	s.postAccepted("new-queue", "name", "intake")
	s.postRefused("new-queue", "name", "second")

	require.Contains(t, s.postAccepted("access/accounts", "do", "create", "name", "partner"), "CMQ_SECRET_KEY=")
	s.postAccepted("access/shares", "do", "share", "name", "intake", "with", "partner", "preset", "producer")
	require.Contains(t, s.page("queue/intake/permissions"), "may send")
	require.Contains(t, s.confirm("", "access/shares", "do", "unshare", "name", "intake", "with", "partner"), "Nothing is shared.")
	s.confirm("", "access/accounts", "do", "disable", "number", "partner")
	require.NotContains(t, s.confirm("partner", "access/accounts", "do", "delete", "number", "partner"), "partner")
	activity := s.page("queue/intake/activity")
	require.Regexp(t, `(?s)<td>Share<.*<td>CreateQueue<`, activity)
	require.NotContains(t, activity, "CreateAccount")
}

// TestSingleNodeCluster checks that the only node cannot leave, and that the support bundle contains no secret.
func TestSingleNodeCluster(t *testing.T) {
	s := open(t).signInWithBothKeys()
	for _, do := range []string{"drain", "remove", "add"} {
		require.NotEmpty(t, s.postRefused("cluster/node/1", "do", do))
	}
	s.pageWithStatus(404, "cluster/node/2")
	for _, peer := range []string{"", "host", ":7672", "a\nb:7672", "host:0"} {
		require.Contains(t, s.postRefused("cluster/add", "peer", peer), "host:port")
	}
	require.Contains(t, s.postRefused("cluster/upgrade", "confirm", "another"), "Nothing was changed, because")

	k := s.newKey("")
	packed := s.page("cluster/support?as=zip")
	bundle, err := zip.NewReader(strings.NewReader(packed), int64(len(packed)))
	require.NoError(t, err)
	for name, want := range map[string]string{"nodes.json": `"test"`, "node-1/state.json": `"test"`, "node-1/metrics.txt": "cmq_"} {
		text, err := fs.ReadFile(bundle, name)
		require.NoError(t, err)
		require.Contains(t, string(text), want)
		require.NotContains(t, string(text), k.Secret)
	}
}
