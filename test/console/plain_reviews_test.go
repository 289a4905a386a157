//go:build integration

package console_test

import (
	"html"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestChannelIsReplacedOnlyAfterAReviewAndKeepsNoSecret(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring).signInWithBothKeys()
	requests := make(chan *http.Request, 1)
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { requests <- r }))
	defer endpoint.Close()
	const at = "alarms/channels"
	channel := func(path, secret string) *htmlForm {
		return s.form(at, "Save", "name", "ops", "kind", "webhook", "address", endpoint.URL+path, "secret", secret)
	}
	notified := func() *http.Request {
		s.postAccepted(at, "do", "test", "channel", "ops")
		return <-requests
	}
	s.pressAccepted(channel("/first", "the-first-signing-secret"))
	signed := notified()

	f := channel("/t0ken", "")
	review := s.pressAccepted(f)
	require.Contains(t, review, "notifications will not be signed")
	require.NotContains(t, review, "t0ken")
	require.Equal(t, "/first", notified().URL.Path)
	s.pressAccepted(s.confirmationIn(f, review))
	unsigned := notified()
	require.Equal(t, "/t0ken", unsigned.URL.Path)
	require.Less(t, len(unsigned.Header), len(signed.Header))

	f = channel("/third", "the-second-signing-secret")
	review = s.pressAccepted(f)
	require.NotContains(t, review, "the-second-signing-secret")
	s.pressAccepted(s.confirmationIn(f, review))
	require.Len(t, notified().Header, len(signed.Header))
}

func TestRuleNamesTheResourceTypesOfItsMetric(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring).signInWithBothKeys()
	rule := []string{"name", "disk", "metric", "disk-free"}
	require.Contains(t, s.postRefused("alarms/rule", rule...), "The metric “Disk free” applies only to: node.")
	s.postAccepted("alarms/rule", append(rule, "scopes", "node")...)
}

func TestHiddenDeadLetterQueueHasNoLinkAndAPlainRefusal(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "dead")
	s.postAccepted("new-queue", "name", "payments", "deadLetter", "dead", "receives", "3")
	require.Contains(t, s.page("access"), "If you fill in only one, the other kind gets no access.")
	s.postAccepted("access", "do", "colleague", "user", "mgr", "policy", "manager", "queue", "payments")
	manager := s.signedInAs(s.newKey(`,"user":"mgr"`))
	for _, tab := range []string{"", "/dead-letters", "/messages?search=x"} {
		require.NotRegexp(t, `href="[^"]*queue/queue-`, manager.page("queue/payments"+tab), tab)
	}
	require.Contains(t, manager.postRefused("queue/payments/settings", "receives", "5", "confirm", ""),
		">Your user mgr lacks the permission cmqqueue:SendMessage on the dead-letter queue.<")
	manager.postAccepted("look", "lang", "zh")
	require.Contains(t, manager.pageWithStatus(http.StatusForbidden, "queue/dead"), "您的用户 mgr 没有")
}

func TestReviewOfAKeyNamesItsOwner(t *testing.T) {
	t.Parallel()
	s := open(t)
	operator := s.newKey(`,"operator":true`)
	s.signIn(operator)
	review := func(id string) string {
		return html.UnescapeString(s.postAccepted("access", "do", "key disable", "id", id))
	}
	require.Regexp(t, `(?s)Disable the key `+key.ID+`.*belongs to the user root.*must keep one enabled key`,
		review(key.ID))
	require.Contains(t, review(operator.ID), "No other operator key is usable.")
	s.asOperator(adminapi.ChangeKey.Path, `{"do":"create","operator":true}`)
	require.NotContains(t, review(operator.ID), "No other operator key")
}

func TestListOfTopicsAttributesAPauseToTheSubscription(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring).signInWithBothKeys()
	s.postAccepted("topics", "name", "t")
	s.postAccepted("topic/t/subscribe", "subscription", "s", "protocol", "http", "endpoint", s.endpoint())
	s.pressAccepted(s.form("topic/t/subscription/s", "Pause"))
	s.awaitText("topics", ">subscription: paused<")
}

func TestRewindToAMessageNamesItAndCountsFromIt(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "q", "rewindSeconds", "1h")
	var ids []string
	for range 6 {
		ids = append(ids, sentID(t, s.postAccepted("queue/q/send", "body", "done")))
		held, err := s.client.Queue("q").BatchReceive(t.Context(), 1, waitTimeout/6)
		require.NoError(t, err)
		require.NoError(t, s.client.Queue("q").Delete(t.Context(), held[0].Handle))
	}
	f := s.form("queue/q/message/"+ids[3], "Rewind to this message")
	review := s.pressAccepted(f)
	require.Regexp(t, `Message [0-9a-f-]{8,} and all later .* up to 3\.`, review)
	require.Contains(t, s.pressAccepted(s.confirmationIn(f, review)), "Messages restored: 3.")
}
