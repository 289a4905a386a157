//go:build integration

package console_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

var alarmBlock = regexp.MustCompile(`(?s)<section class="alarms .*?</section>`)

func TestAlarmBlockShowsCurrentValues(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring).signInWithBothKeys()
	s.postAccepted("alarms/rule", "name", "backlog", "threshold", "0", "for", "0", "clearFor", "1h")
	s.postAccepted("new-queue", "name", "orders")
	s.postAccepted("queue/orders/send", "body", "x")
	s.awaitText("", "Ready: 1<")
	s.postAccepted("queue/orders/send", "body", "x", "copies", "2")
	for _, path := range []string{"", "queue/orders", "alarms"} {
		s.awaitText(path, "Ready: 3")
	}
	answer, err := http.Get(s.admin + adminapi.ListAlarms.Path + "?rule=backlog")
	require.NoError(t, err)
	defer answer.Body.Close()
	var listed adminapi.Alarms
	require.NoError(t, json.NewDecoder(answer.Body).Decode(&listed))
	require.Equal(t, []any{1.0, new(3.0)}, []any{listed.Active[0].Value, listed.Active[0].CurrentValue}, "the admin API has both values")
	require.Contains(t, s.page("alarms/history"), "Ready: 1<", "the history keeps the value at which the alarm fired")
	s.confirm("orders", "queue/orders/clear")
	s.awaitText("", `Ready: 0 <span class="is ready">back within threshold`)

	for i := range 6 {
		name := fmt.Sprint("more", i)
		s.postAccepted("new-queue", "name", name)
		s.postAccepted("queue/"+name+"/send", "body", "x")
	}
	blocks := alarmBlock.FindAllString(s.awaitText("", "Alarms firing: 7"), -1)
	require.Len(t, blocks, 1)
	require.Equal(t, 5, strings.Count(blocks[0], "<li>"))
	require.Contains(t, s.page("topics"), `title="Alarms firing: 7">7<`, "the menu counts the alarms on every page")

	s.postAccepted("access", "do", "colleague", "user", "shop", "policy", "viewer", "queue", "orders")
	s.browser = s.newBrowser()
	s.signIn(s.newKey(`,"user":"shop"`))
	page := s.page("")
	require.Contains(t, page, `title="Alarms firing: 1">1<`)
	require.NotContains(t, page, "queue/more")
}

func TestDeadLettersAreMarkedAndLinked(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring)
	s.signIn(key)
	s.postAccepted("new-queue", "name", "failed")
	s.postAccepted("new-queue", "name", "orders", "deadLetter", "failed", "receives", "3")
	s.postAccepted("queue/orders/send", "body", "x", "copies", "3")
	q := s.client.Queue("orders")
	m, err := q.Receive(t.Context(), time.Second)
	require.NoError(t, err)
	require.NoError(t, q.DeadLetter(t.Context(), m.Handle, "no stock"))

	require.Contains(t, alarmBlock.FindString(s.awaitText("", "Dead letters held: 1")), `href="./queue/failed/dead-letters"`)
	require.Regexp(t, `>failed</a> <a[^>]*>dead-letter queue</a> <a class="is warning" href="./queue/failed/dead-letters"`, s.page("queues?search=fail"))
	list := s.page("queues")
	require.Contains(t, list, `>orders</a></td>`, "other queues have no mark")
	require.Contains(t, list, `<a href="./queue/orders/messages?state=ready">2</a>`)
	require.Contains(t, list, `<a href="./queue/orders/dead-letters">1</a>`)
	require.Contains(t, s.page("queue/orders"), `<dd><a href="./../queue/orders/messages?state=ready">2</a></dd>`)
	require.Regexp(t, fmt.Sprintf(`<td class="id wide">[0-9a-f-]{36}</td>.*message/%v`, m.ID), s.page("queue/failed/messages"))
}
