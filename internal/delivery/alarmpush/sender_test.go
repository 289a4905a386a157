package alarmpush

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
	"github.com/opencmq/cmq/internal/delivery/push/web"
	"github.com/opencmq/cmq/internal/observe/alarm/notify"
)

var noon = time.Unix(1_800_000_000, 0).UTC()

func notification(alarms int) *notify.Notification {
	n := &notify.Notification{ID: "id", Cluster: "prod", Channel: "ops", Firing: true, Advice: map[string]string{"dead": "Tell <!channel>."}}
	for i := range alarms {
		n.Events = append(n.Events, &api.AlarmEvent{Time: noon.Add(time.Minute), Change: api.AlarmFired, Alarm: api.Alarm{
			ID: uint64(i + 1), Rule: "dead", Subject: api.Subject{Scope: api.ScopeQueue, Account: "1", Name: fmt.Sprint("q", i)},
			Severity: api.Warning, Metric: api.MetricDeadHere, Value: 3, Since: noon,
		}})
	}
	return n
}

func TestBuiltInAlarmsLinkToTheirRunbook(t *testing.T) {
	const url = "https://github.com/opencmq/cmq/blob/main/docs/runbooks/dead-letters.md"
	n := notification(1)
	require.NotContains(t, textOf(n, 5, 4000), "Runbook")
	require.NotContains(t, alertOf(n, n.Events[0]).Annotations, "runbook_url")

	n.Events[0].Alarm.Rule = "dead-letters"
	require.Contains(t, textOf(n, 5, 4000), "\nRunbook: "+url)
	require.Equal(t, url, alertOf(n, n.Events[0]).Annotations["runbook_url"])
}

type request struct {
	header http.Header
	body   []byte
}

// send sends to a server that gives this answer.
func send(t *testing.T, to notify.Destination, n *notify.Notification, answer string) (chan request, error) {
	got := make(chan request, 10)
	s, address := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got <- request{r.Header, body}
		io.WriteString(w, answer)
	})
	to.Address = address + to.Address
	return got, s.Send(t.Context(), &to, n)
}

func serve(t *testing.T, h http.HandlerFunc) (s *Sender, address string) {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	s = &Sender{Web: web.NewClient(guard.New(guard.Config{Allow: guard.Allowed{netip.MustParsePrefix("127.0.0.0/8")}}), time.Minute)}
	t.Cleanup(s.Web.Close)
	return s, server.URL
}

// The receiver accepts at most 8 KiB, always refuses the alarm of q7, and asks for a pause at every fifth request.
func TestWebhookIsSplitAndResumed(t *testing.T) {
	var requests, alerts atomic.Int64
	s, address := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); {
		case requests.Add(1)%5 == 0:
			w.Header().Set("Retry-After", "90")
			w.WriteHeader(http.StatusTooManyRequests)
		case len(body) > 8<<10 || strings.Contains(string(body), `"q7"`):
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		default:
			alerts.Add(int64(strings.Count(string(body), "fingerprint")))
		}
	})
	n, f := notification(301), new(notify.Failure)
	for i := 0; i < 100 && !f.Refused; i++ {
		require.ErrorAs(t, s.Send(t.Context(), &notify.Destination{Kind: api.ChannelWebhook, Address: address}, n), &f)
		require.NotEqual(t, f.Refused, f.RetryAfter == 90*time.Second)
	}
	require.True(t, f.Refused)
	require.EqualValues(t, 300, alerts.Load())
	require.Equal(t, 1, n.Undelivered())
}

func TestEchoedTokensAreHidden(t *testing.T) {
	to := notify.Destination{Kind: api.ChannelLark, Address: "/hook/t0ken?key=an%2Bother", Secret: "s3cret"}
	_, err := send(t, to, notification(1), `{"code":1,"msg":"bad t0ken an+other an%2Bother s3cret"}`)
	require.ErrorContains(t, err, `"bad *** *** *** ***"`)
}

func TestWebhookGetsEveryAlarmSigned(t *testing.T) {
	n := notification(maxAlerts + 1)
	n.Events[maxAlerts].Change = api.AlarmCleared
	got, err := send(t, notify.Destination{Kind: api.ChannelWebhook, Secret: "s3cret"}, n, "")
	require.NoError(t, err)
	require.Len(t, got, 2)
	var parts [2]webhook
	for i, id := range []string{"id", "id.2"} {
		r := <-got
		require.NoError(t, client.VerifyPush(r.header, r.body, time.Hour, "s3cret"))
		require.NoError(t, json.Unmarshal(r.body, &parts[i]))
		require.Equal(t, []string{id, id}, []string{parts[i].ID, r.header.Get("X-Cmq-Notification-Id")})
	}
	require.Len(t, parts[0].Alerts, maxAlerts)
	require.Equal(t, []string{"firing", "firing", "resolved"}, []string{parts[0].Status, parts[1].Status, parts[1].Alerts[0].Status})
	require.Equal(t, labels{"alertname": "dead", "severity": "warning", "cluster": "prod", "scope": "queue", "account": "1"}, parts[0].CommonLabels)
	require.Equal(t, "q50", parts[1].Alerts[0].Labels["queue"])
	require.Equal(t, noon.Add(time.Minute), parts[1].Alerts[0].EndsAt)
}

func TestWebhookTestHasItsOwnGroup(t *testing.T) {
	n := notification(1)
	alarm := webhookOf(n, partsOf(n)[0])
	n.Firing, n.Test = false, true
	test := webhookOf(n, partsOf(n)[0])
	require.Equal(t, "firing", test.Status)
	require.NotEqual(t, alarm.GroupKey, test.GroupKey)
}

func TestThousandsAreOneShortText(t *testing.T) {
	n := notification(3000)
	n.Events[0].Change, n.Events[0].Reason = api.AlarmCleared, api.ClearRuleDisabled
	require.Equal(t, "[cmq prod] WARNING dead (2999) and 1 more", titleOf(n))
	require.Equal(t, `cmq cluster prod

WARNING dead (2999)
- queue q1: messages in this dead-letter queue: 3, above 0 (alarm 2)
- and 2998 more
Tell <!channel>.

CLEARED dead
- queue q0; rule disabled after 1m (alarm 1)`, textOf(n, 1, chatBytes))
	long := textOf(n, 100, chatBytes)
	require.LessOrEqual(t, len(long), chatBytes)
	require.True(t, strings.HasSuffix(long, "see cmq alarm history."))

	n.Events = append(n.Events[:1], notification(1).Events...)
	require.Equal(t, "[cmq prod] WARNING dead: queue q0", titleOf(n), "it cleared and fires again")
	n.Events = append(notification(1).Events, n.Events...)
	require.Contains(t, textOf(n, 1, chatBytes), "fired 2 times")
}

// The signatures were computed with Python's hmac.
func TestChatFormats(t *testing.T) {
	for _, c := range []struct {
		kind                api.ChannelKind
		secret, query, body string
	}{
		{api.ChannelSlack, "", "k=1", `{"text":"&lt;a&gt;","mrkdwn":false}`},
		{api.ChannelWeCom, "", "k=1", `{"msgtype":"text","text":{"content":"＜a>"}}`},
		{api.ChannelDingTalk, "s", "k=1&sign=5XCc6OPsq8kzahf1d5I1%2FF06Yn2fO6xHHNQzjuhRDwU%3D&timestamp=1800000000000", `{"msgtype":"text","text":{"content":"＜a>"}}`},
		{api.ChannelLark, "s", "k=1", `{"msg_type":"text","content":{"text":"＜a>"},"timestamp":"1800000000","sign":"Th8Wvyymm+fKSQVaBwS4wZascZ3Qm8Gaw6jYotQMyVA="}`},
	} {
		address, body := chatRequest(&notify.Destination{Kind: c.kind, Address: "/hook?k=1", Secret: c.secret}, "<a>", noon)
		require.Equal(t, "/hook?"+c.query, address)
		require.JSONEq(t, c.body, string(api.Payload(body)))
	}
}

func TestChatRefusesWithStatus200(t *testing.T) {
	for answer, want := range map[string]string{
		`{"errcode":0,"errmsg":"ok"}`: "<nil>", `{"errcode":310000,"errmsg":"sign"}`: `310000: "sign"`, `{"code":19021,"msg":"no"}`: `19021: "no"`, "<html>": "does not look like one from this chat",
	} {
		_, err := send(t, notify.Destination{Kind: api.ChannelLark}, notification(1), answer)
		require.Contains(t, fmt.Sprint(err), want)
	}
	_, err := send(t, notify.Destination{Kind: api.ChannelSlack}, notification(1), "ok")
	require.NoError(t, err)
}
