//go:build integration

package console_test

import (
	"html"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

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
	require.Contains(t, s.page("access"), "If you name only queues, the user gets no access to topics")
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

func TestEndOfAShareAsksAgainIfMoreWouldBeLost(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring).signInWithBothKeys()
	_, owner := s.asAdministratorOf("shop")
	number, partner := s.asAdministratorOf("partner")
	const at = "access/shares"
	owner.postAccepted("topics", "name", "events")
	owner.postAccepted(at, "do", "share", "kind", "topic", "name", "events", "with", number, "preset", "subscriber")
	f := owner.form(at, "Remove offer")
	review := owner.pressAccepted(f)
	askedAgain := func(text string) {
		var status int
		status, review = owner.press(owner.confirmationIn(f, review))
		require.Equal(t, http.StatusConflict, status)
		require.Contains(t, review, text)
	}

	partner.pressAccepted(partner.form(at, "Accept"))
	askedAgain("The account partner can no longer use")
	require.Contains(t, owner.page("topic/events/delete"), "The account partner uses events under the name events.")
	partner.postAccepted("new-queue", "name", "inbox")
	partner.postAccepted("topic/events/subscribe", "subscription", "p2", "protocol", "queue", "endpoint", "inbox")
	askedAgain("Its subscription p2 is deleted")
	require.Contains(t, owner.pressAccepted(owner.confirmationIn(f, review)), "Nothing is shared.")
}

func TestSharedQueueWithALongNameIsAcceptedAndItsDeletionNamesThePartner(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	_, owner := s.asAdministratorOf("shop")
	number, partner := s.asAdministratorOf("partner")
	const at = "access/shares"
	name := strings.Repeat("q", 79)
	owner.postAccepted("new-queue", "name", "dead")
	owner.postAccepted("new-queue", "name", name, "deadLetter", "dead", "receives", "3")
	owner.postAccepted(at, "do", "share", "name", name, "with", number, "preset", "producer")
	require.Contains(t, partner.errorsOf(partner.form(at, "Accept", "alias", name), "en")[0], "up to 64 letters")
	partner.pressAccepted(partner.form(at, "Accept"))
	for _, review := range []string{
		owner.page("queue/" + name + "/delete"), owner.postAccepted("queues", "do", "delete", "queue", name),
	} {
		require.Contains(t, review, "The account partner uses "+name)
		require.Contains(t, review, "stay in dead. You can still move them to another queue")
	}
}

func TestChineseCommasSeparateTags(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "q")
	s.postAccepted("topics", "name", "t")
	s.postAccepted("topic/t/subscribe", "subscription", "s", "protocol", "queue", "endpoint", "q", "tags", "a，b、c")
	for _, tags := range []string{"a", "x，b", "c、y"} {
		s.pressAccepted(s.form("topic/t/publish", "Publish message", "body", "tagged", "tags", tags))
	}
	s.awaitReady("q", 3)
}

func TestEverydayMistakesAreExplainedInChinese(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "q")
	s.postAccepted("topics", "name", "t")
	subscribe := s.form("topic/t/subscribe", "Subscribe", "subscription", "s", "endpoint", "q")
	for want, f := range map[string]*htmlForm{
		"最多 38 位的数值":    s.form("queue/q/send", "Send message", "body", "x", "header", "total:Number=abc"),
		"请把它放入数组":       subscribe.fill("filterPolicy", `{"a":"b"}`),
		"没有运算符":         subscribe.fill("filterPolicy", `{"a":[{"near":1}]}`),
		"无效。Policy 必须是": s.form("queue/q/settings", "Review changes", "awsAttributes", "Policy=x"),
	} {
		require.Contains(t, strings.Join(s.errorsOf(f, "zh"), " "), want)
	}
}

func TestBrowserRestoresNoInputThatWouldBeStoredTwice(t *testing.T) {
	t.Parallel()
	s := openFurnished(t)
	for _, at := range []string{"queue/q/send", "topic/t/publish", s.messages["edit"], "alarms/silences"} {
		require.Regexp(t, `<form method="post"[^>]* autocomplete="off">`, s.page(at), at)
	}
}

func TestReviewOfAQuotaSaysWhatStops(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "q")
	s.postAccepted("queue/q/send", "body", "x", "copies", "8")
	review := func(queues, messages string) string {
		return s.postAccepted("access/quotas", "queues", queues, "messages", messages)
	}
	require.Eventually(t, func() bool { return strings.Contains(review("1", "5"), "has at least 8 messages") },
		waitTimeout, 100*time.Millisecond)
	require.Contains(t, review("1", "5"), "unable to create queues")
	require.NotRegexp(t, "unable to create|at once", review("2", "9"))
}

func TestDeletionOfAQueueNamesItsJobsAndSources(t *testing.T) {
	t.Parallel()
	s := open(t).withDeadLetterQueue("orders")
	s.postAccepted("new-queue", "name", "target")
	s.postAccepted("queue/orders/send", "body", "slow", "copies", "500")
	s.confirm("orders", "queue/orders/jobs", "do", "move", "target", "target", "rate", "1")
	require.Contains(t, s.page("queue/target/delete"), "from orders to target, and will fail.")
	require.Contains(t, s.postAccepted("queues", "queue", "target"), "from orders to target, and will fail.")
	require.Contains(t, s.postAccepted("queue/target/clear"), "from orders to target, so more will arrive.")
	require.Contains(t, s.postAccepted("queue/orders/clear"), "The queue orders has a job that has not finished.")
	require.Contains(t, s.postAccepted("queues", "queue", "orders", "queue", "failed"), "It is used by: orders.")
}

func TestReviewOfFailedMessagesListsThemWhenItAsksAgain(t *testing.T) {
	t.Parallel()
	s := openFurnished(t)
	const at = "topic/t/subscription/s/failed-messages"
	review := s.postAccepted(at, "do", "delete")
	require.Contains(t, review, "may also redrive or delete messages that fail after this review")
	status, again := s.submit(review, at, "confirm", "", "reviewed.count", "0")
	require.Equal(t, http.StatusConflict, status)
	require.Contains(t, again, s.messages["failed"])
	require.Contains(t, s.page(s.messages["ready"]), "its replica set is now on node")
}
