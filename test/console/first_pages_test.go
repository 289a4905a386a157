//go:build integration

package console_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFormsOfAFIFOTopicOfferOnlyWhatItAccepts(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "q.fifo", "fifo", "true")
	s.postAccepted("topics", "name", "t.fifo", "fifo", "true")
	s.postAccepted("topics", "name", "standard")
	for _, onlyForPushes := range []string{`value="http"`, `value="JSON"`, `name="pushSecret"`} {
		require.Contains(t, s.page("topic/standard/subscribe"), onlyForPushes)
		require.NotContains(t, s.page("topic/t.fifo/subscribe"), onlyForPushes)
	}
	s.pressAccepted(s.form("topic/t.fifo/subscribe", "Subscribe", "subscription", "s", "endpoint", "q.fifo"))

	const at = "topic/t.fifo/publish"
	for _, do := range []string{"preview", ""} {
		require.Contains(t, s.postRefused(at, "do", do, "body", "x"), "needs a group id")
		require.Contains(t, s.postRefused(at, "do", do, "body", "x", "group", "g"), "needs a deduplication id")
		s.postAccepted(at, "do", do, "body", "x", "group", "g", "dedup", "1")
	}
}

func TestPreviewSaysThatASubscriptionIsNotConfirmed(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring).signInWithBothKeys()
	s.postAccepted("topics", "name", "t")
	s.postAccepted("topic/t/subscribe", "subscription", "s", "protocol", "http", "endpoint", s.endpoint(),
		"notifyContentFormat", "SNS")
	require.Regexp(t, `Other subscriptions.*pending confirmation`, s.postAccepted("topic/t/publish", "do", "preview"))
}

func TestOverviewWithoutQueuesIsTrueForEachUser(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "q")
	s.postAccepted("topics", "name", "t")
	s.postAccepted("topics", "name", "other")
	s.postAccepted("access", "do", "colleague", "user", "reader", "policy", "subscriber", "topic", "t")
	s.postAccepted("access", "do", "colleague", "user", "hook", "policy", "sender", "queue", "q")

	page := s.signedInAs(s.newKey(`,"user":"reader"`)).page("")
	require.Contains(t, page, `topic/t">t</a>`)
	require.NotContains(t, page, "topic/other")
	require.NotContains(t, page, "This account has no queues")

	page = s.signedInAs(s.newKey(`,"user":"hook"`)).page("")
	require.Contains(t, page, `queue/q">q</a>`)
	require.NotRegexp(t, "(?i)no queues", page)

	_, administrator := s.asAdministratorOf("shop")
	require.Regexp(t, `This account has no queues yet. <a href="./new-queue"`, administrator.page(""))
	require.Contains(t, administrator.page("queues"), "This account has no queues yet.")
	require.Contains(t, administrator.page("topics"), "This account has no topics yet.")
}
