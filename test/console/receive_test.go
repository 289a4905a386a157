//go:build integration

package console_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReceiveSaysWhatHappensToTheMessageAndReleaseMakesItReady(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "dead")
	for _, c := range []struct {
		queue    string
		settings []string
		says     string
	}{
		{"plain", nil, "it becomes ready again in"},
		{"last", []string{"deadLetter", "dead", "receives", "1"}, "it then moves to the dead-letter queue"},
		{"slow", []string{"retryDelaySeconds", "10m"}, "stays hidden for a retry delay of at least 10 min"},
	} {
		s.postAccepted("new-queue", append(c.settings, "name", c.queue, "visibilityTimeout", "1h")...)
		id := sentID(t, s.postAccepted("queue/"+c.queue+"/send", "body", "hello"))
		at := "queue/" + c.queue + "/receive"
		for range 2 { // the second round finds the message only if the release has made it ready
			held := s.postAccepted(at)
			require.Contains(t, held, c.says, c.queue)
			require.Regexp(t, `id="counts">0 ready · <a [^>]*>1 in flight`, held, c.queue)
			require.Contains(t, s.pressAccepted(s.formWith("Release for redelivery", at, held)), "was released")
		}
		if c.queue == "last" {
			s.postAccepted(at)
			page := s.page("queue/last/message/" + id)
			require.Contains(t, page, "It then moves to the dead-letter queue")
			require.NotRegexp(t, "ready again|>ready in|Make ready now", page)
			require.Contains(t, s.page("queue/last/messages?state=locked"), ">becomes a dead letter in")
		}
	}
}
