//go:build integration

package console_test

import (
	"bufio"
	"io"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/cluster"
)

// review submits a form that must lead to a confirmation.
func (s *testConsole) review(path string, fields ...string) *review {
	s.t.Helper()
	r := s.reviewIn(path, s.postAccepted(path, fields...))
	require.NotNil(s.t, r, "%s %q", path, fields)
	return r
}

func TestDurationsCountFromTheReview(t *testing.T) {
	t.Parallel()
	s := openFurnished(t)
	r := s.review("queue/q/jobs", "do", "move", "target", "spare", "since", "1h")
	require.Contains(t, r.page, "Messages that match: 3.")
	s.postAccepted("queue/spare/send", "body", "young")
	sent := time.Now()
	deletion := s.review("queue/spare/jobs", "do", "delete", "until", "1s")
	require.Eventually(t, func() bool { return time.Since(sent) > 2*time.Second }, waitTimeout, 20*time.Millisecond)
	s.pressAccepted(deletion.form)
	if strings.Contains(deletion.page, "Messages that match: 0.") { // unless the machine has stalled
		require.Contains(t, s.contents(), "spare young ready")
	}
}

func TestReviewRefusesWhatTheActionWould(t *testing.T) {
	t.Parallel()
	s := openFurnished(t)
	s.pressAccepted(s.review("topic/t/subscription/s", "do", "rewind", "back", "1h").form)
	s.postAccepted("access", "do", "user grant", "user", "anna", "policy", "own")
	for _, form := range [][]string{
		{"queue/q/jobs", "do", "rewind", "back", "2h"},
		{"queue/spare/jobs", "do", "rewind", "back", "1m"},
		{"queue/q/jobs", "do", "rewind", "start", "0-0-999"},
		{"queue/q/jobs", "do", "move", "target", "Q"},
		{"queue/busy/jobs", "do", "move", "target", "spare"},
		{s.messages["ready"], "change", "move", "target", "q"},
		{s.messages["ready"], "change", "move", "target", "missing"},
		{"queue/q/transactions", "do", "commit", "id", strings.TrimPrefix(s.messages["ready"], "queue/q/message/")},
		{"queue/spare/settings", "deadLetter", "missing", "receives", "3"},
		{"queue/spare/settings", "deadLetter", "q", "receives", "3"},
		{"queue/dead/delete"},
		{"queues", "queue", "dead"},
		{"topic/t/delete"},
		{"topic/t/subscription/web", "newEndpoint", "ftp://127.0.0.1/"},
		{"topic/t/subscription/web", "deadLetterQueueName", "missing"},
		{"topic/t/subscription/s", "do", "rewind", "back", "1h"},
		{"access", "do", "key disable", "id", key.ID},
		{"access/policies", "policy", "own"},
		{"access/accounts", "do", "delete", "number", api.FirstAccount},
	} {
		_, page := s.post(form[0], form[1:]...)
		r := s.reviewIn(form[0], page)
		require.True(t, (r == nil && errorMessagePattern.MatchString(page)) || (r != nil && r.form == nil), form)
	}
}

func TestUserIsAskedAgainIfMoreWouldBeLost(t *testing.T) {
	t.Parallel()
	s, ctx := openFurnished(t), t.Context()
	askedAgain := func(r *review, why string) *review {
		before := s.contents()
		_, page := s.press(r.form)
		require.Contains(t, page, why)
		require.Equal(t, before, s.contents())
		return s.reviewIn(r.form.action, page)
	}
	deletion := s.review("queue/q/jobs", "do", "delete", "search", "e")
	s.confirm("", s.messages["delayed"], "change", "release")
	s.pressAccepted(askedAgain(deletion, "is now 4, not 3").form)
	require.Contains(t, s.review("queue/q/clear").page, "can then no longer be restored")

	empty := s.review("queue/spare/delete")
	s.postAccepted("queue/spare/send", "body", "first")
	askedAgain(empty, "something that this page had not named")

	failed := s.review("topic/t/subscription/s/failed-messages", "do", "delete")
	listed, err := s.client.Topic("t").Subscriptions(ctx, client.ListOptions{})
	require.NoError(t, err)
	at := listed.Subscriptions[0]
	_, err = s.client.Topic("t").Publish(ctx, "late", client.PublishOptions{})
	require.NoError(t, err)
	agent := s.client.Agent("plant")
	got, err := agent.Receive(ctx, at.ID, client.ReceiveOptions{Max: 2, Wait: waitTimeout / 6})
	require.NoError(t, err)
	require.NoError(t, agent.Finish(ctx, at.ID, got[1].Handle, &client.PushResult{Answer: "status 500"}))
	s.pressAccepted(failed.form)
	require.Contains(t, s.contents(), "t/s/failed late failed")
	require.NotContains(t, s.contents(), "t/s/failed failed failed")
}

func TestDeletionOfAWindowNamesTheReplayThatMissesIt(t *testing.T) {
	t.Parallel()
	s, ctx := openFurnished(t), t.Context()
	topic := s.client.Topic("t")
	bodies := strings.Fields(strings.Repeat("m ", 16))
	for range 40 {
		_, err := topic.BatchPublish(ctx, bodies, client.PublishOptions{})
		require.NoError(t, err)
	}
	early := s.review("topic/t/messages") // it waits for the next second
	const subscription = "topic/t/subscription/s"
	recent := s.review(subscription, "do", "rewind", "back", time.Now().UTC().Format(time.RFC3339))
	require.Contains(t, recent.page, "Messages to go through: up to 0.")
	s.pressAccepted(s.review(subscription, "do", "rewind", "back", "1h").form)

	_, page := s.press(early.form)
	require.Contains(t, page, "The subscription s is replaying")
	s.pressAccepted(s.reviewIn("topic/t/messages", page).form)
	at, err := topic.Subscription(ctx, "s")
	require.NoError(t, err)
	require.EqualValues(t, 642, at.Replay.Total)
	require.Positive(t, at.Replay.Missed)
	require.Equal(t, at.Replay.Total, at.Replay.Accepted+at.Replay.Missed)
}

func TestPreviewedFileIsPublished(t *testing.T) {
	t.Parallel()
	s := openFurnished(t)
	const path = "topic/t/publish"
	preview := s.formWith("Preview subscriptions", path, s.page(path)).fill("body", "text", "file", "file\r\n")
	publish := s.formWith("Publish message", path, s.pressAccepted(preview))
	status, page := s.press(publish.fill("header", "invalid"))
	require.Equal(t, 409, status)
	publish = s.formWith("Publish message", path, page).fill("header", "")
	s.pressAccepted(publish)
	require.NotContains(t, s.contents(), "t/s text ready")
	require.Contains(t, s.contents(), "t/s file\r\n ready")
	s.pressAccepted(publish.fill("dropFile", "1"))
	require.Contains(t, s.contents(), "t/s text ready")
}

func TestConfirmationWarnsAboutTheUsersOwnAccess(t *testing.T) {
	t.Parallel()
	s := openFurnished(t)
	own := s.review("access/accounts", "do", "disable", "number", api.FirstAccount)
	require.Contains(t, own.page, "You are signed in with a key of this account")
	s.postAccepted("access", "do", "user grant", "user", "anna", "policy", "account-admin")
	s.signIn(s.newKey(`,"user":"anna"`))
	for _, do := range []string{"user revoke", "user disable"} {
		r := s.review("access", "do", do, "user", "anna", "policy", "account-admin")
		require.Contains(t, r.page, "You are signed in as this user")
	}
}

func TestCommandsDoWhatTheyHaveAsked(t *testing.T) {
	t.Parallel()
	binary, err := cluster.Build(t.TempDir())
	require.NoError(t, err)
	s, ctx := openFurnished(t), t.Context()
	// ask runs a command, and calls meanwhile before it answers the question.
	ask := func(line, answer string, meanwhile func()) (string, error) {
		cmd := exec.CommandContext(ctx, binary, strings.Fields(line)...)
		cmd.Env = []string{"CMQ_ENDPOINT=" + s.address, "CMQ_SECRET_ID=" + key.ID, "CMQ_SECRET_KEY=" + key.Secret}
		in, err := cmd.StdinPipe()
		require.NoError(t, err)
		out, err := cmd.StderrPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		said := ""
		for r := bufio.NewReader(out); err == nil; {
			var part string
			part, err = r.ReadString(':')
			said += part
			if strings.HasSuffix(part, " it:") && strings.Contains(said, "Type the") {
				meanwhile()
				_, err = io.WriteString(in, answer+"\n")
			}
		}
		return said, cmd.Wait()
	}
	said, err := ask("queue delete-messages q --search e", "q", func() {
		s.confirm("", s.messages["delayed"], "change", "release")
	})
	require.Error(t, err)
	require.Contains(t, said, "now selects 4 messages, not 3")
	said, err = ask("queue delete-messages q --search e", "q", func() { s.postAccepted("queue/q/send", "body", "late") })
	require.NoError(t, err, said)
	require.Contains(t, s.contents(), "q late ready")
	require.NotContains(t, s.contents(), "q ready ready")

	said, err = ask("queue clear q", "no", func() {})
	require.Error(t, err)
	require.Regexp(t, `1 prepared message(?s:.*)in its rewind window`, said)
	said, err = ask("queue delete spare", "spare", func() {
		at, err := s.client.Queue("spare").Attributes(ctx)
		require.NoError(t, err)
		require.NoError(t, s.client.DeleteQueue(ctx, "spare"))
		require.Greater(t, time.Now().Unix(), at.Created.Unix(), "the earlier commands have waited for a second")
		s.postAccepted("new-queue", "name", "spare")
	})
	require.Error(t, err)
	require.Contains(t, said, "has been replaced")
	for _, line := range []string{
		"queue delete-messages busy --search s", "queue move-messages busy q --dry-run",
		"queue move-messages q q --dry-run",
	} {
		said, err := ask(line, "", func() { t.Errorf("%s asks", line) })
		require.Error(t, err, said)
	}
}
