//go:build integration

package console_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestUsageIncludesTheHourOfItsStart(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "orders")
	s.postAccepted("queue/orders/send", "body", "x", "copies", "3")
	page := s.page("usage?since=2m")
	require.Contains(t, page, "<dt>Messages sent</dt><dd>3</dd>")
	require.Regexp(t, `These figures cover: <time datetime="[^"]*T\d\d:00:00`, page)
}

func TestEmptyListsDoNotSpeakForTheWholeAccount(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "orders")
	s.postAccepted("topics", "name", "events")
	s.postAccepted("access", "do", "colleague", "user", "anna", "policy", "viewer", "queue", "other")
	anna := s.signedInAs(s.newKey(`,"account":"1","user":"anna"`))
	require.Contains(t, anna.page("queues"), "no queues that you may see")
	require.Contains(t, anna.page("topics"), "no topics that you may see")
}

func TestRateQuotaIsNoOverload(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.asOperator(adminapi.ChangeAccount.Path, `{"do":"limit","account":"1","quotas":{"maxRequests":1}}`)
	require.NotContains(t, s.awaitText("queues", "The account has exceeded its rate quota"), "overloaded")
}

func TestAccountCannotSilenceARuleOfTheOperators(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring).signInWithBothKeys()
	_, shop := s.asAdministratorOf("shop")
	s.postAccepted("alarms/rule", "name", "backlog", "threshold", "1", "for", "0")
	shop.postAccepted("new-queue", "name", "orders")
	shop.postAccepted("queue/orders/send", "body", "x", "copies", "3")
	require.NotContains(t, shop.awaitText("alarms", "Only an operator can silence it"), "silences?")

	status, _ := shop.press(shop.form("alarms/silences?rule=backlog", "Silence"))
	require.Equal(t, http.StatusConflict, status, "the form must not fall back to all rules")
	const warning = "ask an operator to silence those"
	require.Contains(t, shop.postAccepted("alarms/silences", "for", "1h"), warning)
	shop.postAccepted("alarms/rule", "name", "own", "threshold", "100", "for", "0")
	require.Contains(t, shop.postAccepted("alarms/silences", "for", "1h"), warning)
	require.NotContains(t, shop.postAccepted("alarms/silences", "rule", "own", "for", "1h"), warning)
	require.NotContains(t, shop.page("alarms"), ">silenced<")

	require.NotContains(t, s.page("alarms"), ">silenced<")
	require.NotContains(t, s.postAccepted("alarms/silences", "rule", "backlog", "for", "1h"), warning)
	require.Regexp(t, `(?s)>silenced<.*fired before the silence began`, s.page("alarms"))
}

func TestTestDeliveryWaitsAsLongAsAPush(t *testing.T) {
	t.Parallel()
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // only then does the server notice that the client has left
		<-r.Context().Done()
	}))
	t.Cleanup(endpoint.Close)
	s := open(t, enableMonitoring).signInWithBothKeys()
	s.postAccepted("topics", "name", "t1")
	s.postAccepted("topic/t1/subscribe", "subscription", "s1", "protocol", "http", "endpoint", endpoint.URL)
	page := s.postAccepted("topic/t1", "do", "test", "subscription", "s1")
	require.Equal(t, "not accepted: time-out", regexp.MustCompile(`not accepted: [^<]*`).FindString(page))
}

func TestReceiveSaysWhyItFailed(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "paused", "paused", "true")
	s.postAccepted("queue/paused/send", "body", "x")
	require.Contains(t, s.postRefused("queue/paused/receive"), "The queue is paused")

	s.postAccepted("new-queue", "name", "orders", "visibilityTimeout", "1s")
	s.postAccepted("queue/orders/send", "body", "x")
	received := s.postAccepted("queue/orders/receive")
	_, err := s.client.Queue("orders").Receive(t.Context(), 20*time.Second)
	require.NoError(t, err)
	_, page := s.submit(received, "queue/orders/receive", "do", "delete")
	require.Contains(t, page, "it is back in the queue")
}

func TestCountOfASharedDeadLetterQueueIsLabelled(t *testing.T) {
	t.Parallel()
	s := open(t).withDeadLetterQueue("orders")
	s.deadLetter("orders", "x", "", client.SendOptions{})
	s.awaitReady("failed", 1)
	require.NotContains(t, s.page("queue/orders")+s.page("queues"), "all sources")
	s.postAccepted("new-queue", "name", "mail", "deadLetter", "failed", "receives", "5")
	s.awaitText("queue/mail", "In the shared dead-letter queue, from all sources")
	s.awaitText("queues", ">all sources<")
}

func TestDeadLetterHasTwoTimes(t *testing.T) {
	t.Parallel()
	s := open(t).withDeadLetterQueue("orders")
	q := s.client.Queue("orders")
	_, err := q.SendWith(t.Context(), "late", client.SendOptions{Delay: 2 * time.Second})
	require.NoError(t, err)
	m, err := q.Receive(t.Context(), 20*time.Second)
	require.NoError(t, err)
	require.NoError(t, q.DeadLetter(t.Context(), m.Handle, ""))
	s.awaitReady("failed", 1)

	list := s.page("queue/failed/messages")
	page := s.page(s.follow(list, "<code>late</code>"))
	timeOf := func(name string) string {
		found := regexp.MustCompile(`<dt>` + name + `</dt><dd><time datetime="([^"]+)"`).FindStringSubmatch(page)
		require.NotNil(t, found, name)
		return found[1]
	}
	require.Less(t, timeOf("Sent"), timeOf("Dead-lettered"))
	require.Contains(t, list, timeOf("Sent"))
	for _, tab := range []string{"messages", "dead-letters", "jobs"} {
		require.Contains(t, s.page("queue/failed/"+tab), "Dead-lettered before", tab)
	}
	require.Contains(t, s.page("queue/orders/messages"), "Sent before")
}

func TestNoConsumerHoldsAMessageThatWaitsForARetry(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "orders", "visibilityTimeout", "1s", "retryDelaySeconds", "10m")
	s.postAccepted("queue/orders/send", "body", "x")
	s.postAccepted("queue/orders/receive")
	page := s.awaitText("queue/orders/consumers", "only wait for a retry")
	require.NotContains(t, page, "Consumers with messages in flight")
}

func TestRedriveFromTwoSourcesSaysThatItRanTwoJobs(t *testing.T) {
	t.Parallel()
	s := open(t).withDeadLetterQueue("orders", "mail")
	order := s.deadLetter("orders", "x", "", client.SendOptions{})
	letter := s.deadLetter("mail", "y", "", client.SendOptions{})
	s.awaitReady("failed", 2)
	const path = "queue/failed/dead-letters"
	list := s.page(path)
	page := s.confirm("", path, "do", "redrive", "selection", "1",
		"message", checkbox(t, list, order, "orders"), "message", checkbox(t, list, letter, "mail"))
	require.Contains(t, page, "The selection has 2 sources")
}

func TestOperatorIsToldThatAShareNeedsNoAcceptance(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	_, shop := s.asAdministratorOf("shop")
	require.Contains(t, s.page("access/shares"), "is not asked to accept it")
	require.NotContains(t, shop.page("access/shares"), "is not asked to accept it")
}

func TestNewFIFOQueueHasTheDeduplicationThatTheFormShowed(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	require.Contains(t, s.page("new-queue"), `name="dedupIdOptional"><option value="" selected>default: on for FIFO`)
	for name, choice := range map[string][2]string{"default": {"", "true"}, "off": {"false", "false"}} {
		s.pressAccepted(s.form("new-queue", "Create the queue", "name", name, "fifo", "true").
			fill("dedupIdOptional", choice[0]))
		settings := s.form("queue/"+name+"/settings", "Review changes")
		require.Equal(t, choice[1], settings.values().Get("dedupIdOptional"), name)
	}
}
