//go:build integration

package console_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/node"
)

// enableMonitoring makes a node sample its metrics every second and lets it notify the test's servers.
func enableMonitoring(o *node.Options) {
	o.Monitor.Interval, o.PushAllow = time.Second, []string{"127.0.0.0/8"}
}

// TestAlarmFromRuleToAcknowledgement follows an alarm from its rule to its acknowledgement, and checks the chart of the metric that
// raised it.
func TestAlarmFromRuleToAcknowledgement(t *testing.T) {
	t.Parallel() // the test waits for the first point of a chart
	var calls atomic.Int32
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { calls.Add(1) }))
	t.Cleanup(hook.Close)
	s := open(t, enableMonitoring).signInWithBothKeys()
	require.NotContains(t, s.postAccepted("alarms/channels", "name", "team", "kind", "webhook", "address", hook.URL+"/t0ken"), "t0ken")
	s.postAccepted("alarms/channels", "do", "test", "channel", "team")
	require.Positive(t, calls.Load())
	for name, value := range map[string]string{"threshold": "10m", "for": "x", "metric": "x", "scopes": "x", "name": "dead-letters", "clear": "NaN"} {
		require.NotEmpty(t, s.postRefused("alarms/rule", name, value, "name", "backlog"))
	}
	s.postAccepted("alarms/rule", "name", "backlog", "for", "0")
	require.Contains(t, s.confirm("", "alarms/rule?rule=backlog", "threshold", "2"), "Ready &gt; 2<")
	s.postAccepted("new-queue", "name", "orders")
	s.postAccepted("queue/orders/send", "body", "x", "copies", "3")
	page := s.awaitText("alarms", "Ready: 3")
	s.awaitText("queue/orders", `Ready <b data-last="3"`)
	s.awaitText("queues", `class="spark"`)
	require.Regexp(t, `(?s)^time,active,.*Z,3,0,`, s.page("queue/orders?as=csv"))
	require.True(t, json.Valid([]byte(s.page("cluster/charts?as=json"))))
	require.NotContains(t, s.page("queue/orders"), "range=14d", "only ranges with data are offered")
	require.Contains(t, s.page("queue/orders?range=x"), "The time range must be")

	operator := s.browser
	s.browser = s.newBrowser()
	s.signIn(key)
	require.Contains(t, s.page(""), "<b>backlog</b>")
	status, _ := s.submit(page, "alarms")
	require.Equal(t, 401, status, "only operators acknowledge")
	s.browser = operator
	_, page = s.submit(page, "alarms", "comment", "on it")
	require.Contains(t, page, "<q>on it</q>")

	silence := regexp.MustCompile(`<button name="id" value="(\d+)"`).FindStringSubmatch(s.postAccepted("alarms/silences", "rule", "backlog", "for", "2h"))
	require.Contains(t, s.postAccepted("alarms/silences", "id", silence[1]), "There are no silences.")
	s.confirm("", "alarms/rules", "rule", "backlog")
	s.awaitText("alarms/history", `<li class="cleared"`)
	require.Contains(t, s.confirm("", "alarms/channels", "do", "delete", "channel", "team"), "there is no notification channel")
}
