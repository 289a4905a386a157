//go:build integration

package console_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestErrorsBeginWithACapitalLetterUnlessWithAName(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "orders")
	s.postAccepted("topics", "name", "t.fifo", "fifo", "true")
	require.Regexp(t, `role="alert">[A-Z]`, s.postRefused("new-queue", "name", "orders"))
	require.Contains(t, s.postRefused("topic/t.fifo/publish", "body", "x"), ">A FIFO topic needs")
	require.Contains(t, s.postRefused("queues", "queue", "missing"), ">missing: ")
	require.Contains(t, s.pageWithStatus(http.StatusNotFound, "queue/missing"), `class="said">missing<`)
}

func TestWindowAndReplayExplainTheirStates(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring).signInWithBothKeys()
	s.withRewindWindow("m1")
	page := s.page("topic/t1/messages")
	require.Regexp(t, `>kept for replays</span></td>\s*<td class="num wide">–<`, page)
	require.NotContains(t, page, ">ready<")

	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
	}))
	t.Cleanup(endpoint.Close)
	s.postAccepted("topic/t1/subscribe", "subscription", "s", "protocol", "http", "endpoint", endpoint.URL)
	const at = "topic/t1/subscription/s"
	s.confirm("", at, "do", "rewind", "back", "1h")
	page = s.awaitText(at, "failing</span> <small>")
	require.Regexp(t, `Why it waits</dt><dd>.*The latest attempt to deliver a message has failed: <code>.*500`, page)
}

func TestOverviewSaysThatItCountsWholeDeadLetterQueues(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "dead")
	s.postAccepted("new-queue", "name", "q", "deadLetter", "dead", "receives", "3")
	s.postAccepted("queue/dead/send", "body", "no dead letter of q")
	s.awaitText("", "<dt>In dead-letter queues, any origin</dt>")
	require.Regexp(t, `<tfoot>(?s:.*)>any origin<`, s.page("queues"))
}
