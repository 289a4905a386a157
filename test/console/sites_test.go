//go:build integration

package console_test

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/node"
)

func openSite(t *testing.T, number api.SiteID, name string) *testConsole {
	return open(t, func(o *node.Options) { o.Site, o.SiteName = number, name })
}

// callAction calls a site action of the admin API, and returns the status and the response body.
func (s *testConsole) callAction(action, body string) (int, string) {
	s.t.Helper()
	answer, err := http.Post(s.admin+"/actions/"+action, "application/json", strings.NewReader(body))
	require.NoError(s.t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	require.NoError(s.t, err)
	return answer.StatusCode, string(text)
}

// callActionUntil repeats an action until its response contains a text.
func (s *testConsole) callActionUntil(action, body, text string) {
	s.t.Helper()
	again, over := time.Tick(20*time.Millisecond), time.After(waitTimeout)
	for {
		_, answer := s.callAction(action, body)
		if strings.Contains(answer, text) {
			return
		}
		select {
		case <-again:
		case <-over:
			s.t.Fatalf("%s never has %s: %s", action, text, answer)
		}
	}
}

// TestTwoSites has an operator link two clusters, watch the lag and switch a queue over. A program then fails the queue back.
func TestTwoSites(t *testing.T) {
	t.Parallel()
	north, south := openSite(t, 1, "north").signInWithBothKeys(), openSite(t, 2, "south")
	require.Contains(t, north.page("sites"), "is not linked to a second site")
	north.postAccepted("new-queue", "name", "pay")
	require.Contains(t, north.postAccepted("queue/pay/settings", "site", "goOn"), "--site-policy sync --site-down go-on")
	north.confirm("", "queue/pay/settings", "site", "wait")
	north.postAccepted("new-queue", "name", "clicks")

	var invited adminapi.Link
	require.NoError(t, json.Unmarshal([]byte(north.asOperator(adminapi.ChangeLink.Path, `{"do":"invite"}`)), &invited))
	south.asOperator(adminapi.ChangeLink.Path, `{"do":"join","code":"`+invited.Code+`"}`)
	north.callActionUntil("SwitchSite", `{"to":"south","dryRun":true}`, `"families":2`)
	require.Contains(t, north.awaitText("sites", "mirrors are up to date"), "sync, wait<")
	require.Contains(t, north.page("sites"), "pay <small>account first<")
	require.Contains(t, north.page("alarms/rules"), "site-link-down")

	north.confirm("", "sites", "do", "pause")
	_, err := north.client.Queue("clicks").Send(t.Context(), "x")
	require.NoError(t, err)
	require.Contains(t, north.awaitText("sites", "1 messages (1 B)"), "1 queue or topic is stalled, waiting for synchronous replication to south")
	_, err = north.client.Queue("pay").Send(t.Context(), "x")
	require.ErrorIs(t, err, client.ErrSiteDown)
	require.Contains(t, north.postAccepted("sites", "do", "switch", "to", "south"), "the check “link” failed")
	require.Contains(t, north.postRefused("sites", "do", "switch", "to", "south", "confirm", "south"), "The switch cannot start")
	north.postAccepted("sites", "do", "resume")

	pay := []string{"do", "switch", "to", "south", "only", "1/queue/pay"}
	north.postRefused("sites", append(pay, "confirm", "north")...)
	north.awaitText("sites", "mirrors are up to date")
	require.Contains(t, north.confirm("south", "sites", pay...), "The switch has started")
	south.callActionUntil("DescribeSites", `{"queues":true}`, `"siteDown":"wait","activeAt":["south"]`)
	north.awaitText("sites", "The last switch, to south, ended")
	id, err := north.client.Queue("pay").Send(t.Context(), "x")
	require.NoError(t, err)
	north.awaitText("trace?id="+id, "at the other site")
	for _, lang := range []string{"en", "zh"} {
		north.post("look", "lang", lang)
		require.Contains(t, north.postAccepted("sites", "do", "force", "to", "north", "stopped", "1"), "--force --old-site-is-stopped")
		for _, path := range []string{"sites?search=PAY", "sites/uncertain", "sites/uncertain?as=csv", "sites/charts"} {
			north.page(path)
		}
	}

	for _, row := range [][2]string{
		{"SwitchSite", `{"to":"south","dry_run":true}`}, {"SwitchSite", `{}`}, {"ReturnSite", `{"force":true}`}, {"DescribeSites", `[]`},
		{"ListUncertainMessages", `{"ids":["x"]}`}, {"SettleUncertainMessages", `{"settle":"dismissed"}`},
		{"SwitchSite", `{"to":"south","only":[]}`}, {"ReturnSite", `{"only":[]}`}, {"SwitchSite", `{"to":true}`}, {"SwitchSite", `{"to":2,"only":["pay"]}`},
		{"ListUncertainMessages", `{"ids":[7]}`}, {"ListUncertainMessages", `{"from":7}`}, {"ListUncertainMessages", `{"from":"x"}`},
	} {
		status, answer := north.callAction(row[0], row[1])
		require.Equal(t, http.StatusBadRequest, status, "%s: %s", row, answer)
		require.NotRegexp(t, `Go |adminapi|cmq\.|json:|UncertainLines|SwitchChange`, answer)
	}
	north.callActionUntil("SwitchSite", `{"to":2,"dryRun":true}`, `"to":"south"`)
	north.callActionUntil("ListUncertainMessages", `{"queues":["pay","pya"]}`, `no queue or topic "pya"`)
	north.asOperator(adminapi.ActionListUncertain.Path, `{}`)
	north.asOperator(adminapi.ActionSettleUncertain.Path, `{"settle":"brought","kinds":["only-there"],"dryRun":true}`)
	south.callActionUntil("ReturnSite", `{"only":[{"name":"pay"}]}`, `"ordered":true`)
	north.callActionUntil("DescribeSites", `{"queues":true}`, `"siteDown":"wait","activeAt":["north"]`)
}
