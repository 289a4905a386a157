//go:build integration

package console_test

import (
	"html"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// withRewindWindow creates the topic t1 with a rewind window of one day, and publishes the bodies. It returns their ids.
func (s *testConsole) withRewindWindow(bodies ...string) (ids []string) {
	s.postAccepted("topics", "name", "t1")
	s.changeWindow("0s", "1d")
	for _, body := range bodies {
		id, err := s.client.Topic("t1").Publish(s.t.Context(), body, client.PublishOptions{})
		require.NoError(s.t, err)
		ids = append(ids, id)
	}
	return ids
}

func (s *testConsole) changeWindow(from, to string) {
	s.confirm("t1", "topic/t1/settings", "was.rewindSeconds", from, "rewindSeconds", to)
}

// subscribeAbsentAgent adds the subscription s1, which delivers nothing.
func (s *testConsole) subscribeAbsentAgent() {
	_, err := s.client.Topic("t1").Subscribe(s.t.Context(), "s1", client.Subscription{
		Protocol: "http", Endpoint: "http://127.0.0.1/", Push: client.PushSettings{Agent: new("a1")},
	})
	require.NoError(s.t, err)
}

func TestRewindWindowIsSearchedAndDeletedFrom(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	ids := s.withRewindWindow("poison", "coupon", "voucher")
	const path = "topic/t1/messages"
	require.Contains(t, s.page("topic/t1"), path+`">3</a>`)
	require.NotContains(t, s.page(path+"?search=poison"), "coupon")

	message := "topic/t1/message/" + ids[0]
	require.Contains(t, s.page(path), message)
	require.NotContains(t, s.page(message), `value="move"`)
	s.confirm("", message, "change", "delete")
	require.NotContains(t, s.page(path), "poison")

	review := func(window string) string {
		return s.postAccepted("topic/t1/settings", "was.rewindSeconds", "1d", "rewindSeconds", window)
	}
	require.Contains(t, review("0s"), "Messages in the rewind window of t1: 2. The shorter window deletes up to 2 ")
	require.NotContains(t, review("1h"), "deletes up to")
	require.NotContains(t, review("2d"), "deletes up to")
	require.Contains(t, s.page("topic/t1/delete"), "Messages in the rewind window: 2.")

	s.confirm("t1", path)
	require.NotContains(t, s.page(path), "coupon")
	s.changeWindow("1d", "0s")
	require.NotContains(t, s.page("topic/t1"), path)
}

func TestReplayIsStartedWatchedAndCancelled(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.withRewindWindow("m1", "m2")
	s.subscribeAbsentAgent()
	const path = "topic/t1/subscription/s1"
	require.Contains(t, s.postRefused(path, "do", "rewind", "back", "2d"), "within the topic")
	require.Contains(t, s.postRefused(path, "do", "cancel-replay"), "not replaying")

	require.Contains(t, s.confirm("", path, "do", "rewind", "back", "1h"), "<dt>Remaining</dt><dd>2 of 2</dd>")
	s.awaitText(path+"/messages", "m2")
	s.postAccepted("topic/t1", "subscription", "s1", "do", "pause")
	require.Regexp(t, `<dt>Why it waits</dt><dd>.*>paused<`, s.page(path))

	page := s.confirm("", path, "do", "cancel-replay")
	require.Contains(t, page, "<dt>Skipped</dt><dd>2 of 2</dd>")
	require.NotContains(t, page, `value="cancel-replay"`)
	require.Contains(t, page, "Matched the filter, and not skipped")
	require.NotContains(t, s.page(path+"/messages"), ">m2<")
}

func TestWholeWindowIsRewoundAfterASlowConfirmation(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.withRewindWindow("m1", "m2")
	s.subscribeAbsentAgent()
	_, err := s.client.CreateQueue(t.Context(), "q", client.Settings{Rewind: new(24 * time.Hour)})
	require.NoError(t, err)
	const subscription, queue = "topic/t1/subscription/s1", "queue/q/jobs"
	whole := s.postAccepted(subscription, "do", "rewind", "back", "1d")
	ofQueue := s.postAccepted(queue, "do", "rewind", "back", "1d")
	asked := time.Now().Unix()
	require.Eventually(t, func() bool { return time.Now().Unix() > asked }, waitTimeout, 20*time.Millisecond)

	status, page := s.submit(whole, subscription, "confirm", "")
	require.Equal(t, 200, status, errorMessagePattern.FindString(page))
	require.Contains(t, page, "<dt>Remaining</dt><dd>2 of 2</dd>")
	status, page = s.submit(ofQueue, queue, "confirm", "")
	require.Equal(t, 200, status, errorMessagePattern.FindString(page))
	require.Contains(t, whole, "cmq subscription rewind t1 s1 --to 1d")
	require.Contains(t, ofQueue, "cmq queue rewind q --to 1d")
}

func TestQueueIsRewoundToTheTimeThatTheConfirmationHasNamed(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	_, err := s.client.CreateQueue(t.Context(), "q", client.Settings{Rewind: new(time.Hour)})
	require.NoError(t, err)
	q := s.client.Queue("q")
	question := s.postAccepted("queue/q/jobs", "do", "rewind", "back", "1s")
	_, err = q.Send(t.Context(), "m1")
	require.NoError(t, err)
	m, err := q.Receive(t.Context(), 0)
	require.NoError(t, err)
	require.NoError(t, q.Delete(t.Context(), m.Handle))
	sent := time.Now().Unix()
	require.Eventually(t, func() bool { return time.Now().Unix() > sent+1 }, waitTimeout, 20*time.Millisecond)

	status, _ := s.submit(question, "queue/q/jobs", "confirm", "")
	require.Equal(t, 200, status)
	require.Contains(t, s.page("queue/q/messages"), ">m1<")
}

// subscribeFrom returns the fields of the form for a new subscription that begins with a replay.
func subscribeFrom(back string) []string {
	return []string{"subscription", "late", "protocol", "queue", "endpoint", "q", "back", back}
}

func TestNewSubscriptionBeginsWithAReplay(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("topics", "name", "plain")
	require.NotContains(t, s.page("topic/plain/subscribe"), `name="back"`)
	s.withRewindWindow("m1")
	s.postAccepted("new-queue", "name", "q")
	const path = "topic/t1/subscribe"
	require.Contains(t, s.page(path), `name="back"`)
	require.Contains(t, s.postRefused(path, subscribeFrom("2d")...), "within the topic")
	s.postRefused(path, subscribeFrom("soon")...)

	page := s.postAccepted(path, subscribeFrom("1d")...)
	require.Contains(t, page, "<dt>History begins at</dt>", "the topic was created without a window")
	s.awaitText("queue/q/messages", ">m1<")
}

func TestChinesePagesAboutReplaysHaveNoEnglish(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring).signInWithBothKeys()
	ids := s.withRewindWindow("m1")
	s.subscribeAbsentAgent()
	s.postAccepted("look", "lang", "zh")
	const path = "topic/t1/subscription/s1"
	for _, page := range []string{
		s.page("topic/t1"), s.page("topic/t1/messages"), s.page("topic/t1/message/" + ids[0]), s.postAccepted("topic/t1/messages"),
		s.postAccepted("topic/t1/settings", "was.rewindSeconds", "1d", "rewindSeconds", "0s"),
		s.postRefused(path, "do", "rewind", "back", "2d"), s.postAccepted(path, "do", "rewind", "back", "1h"),
		s.confirm("", path, "do", "rewind", "back", "1h"), s.postAccepted(path, "do", "cancel-replay"),
		s.page("topic/t1/subscribe"),
	} {
		require.Empty(t, slices.DeleteFunc(englishWords(page), isFixedName), html.UnescapeString(page))
	}
}
