//go:build integration

package console_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

func TestDeletionOfAMessageTakesItsReplayedCopy(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.withRewindWindow()
	s.subscribeAbsentAgent()
	id, err := s.client.Topic("t1").Publish(t.Context(), "poison", client.PublishOptions{})
	require.NoError(t, err)
	_, err = s.client.Topic("t1").Publish(t.Context(), "coupon", client.PublishOptions{})
	require.NoError(t, err)
	const path = "topic/t1/subscription/s1"
	s.confirm("", path, "do", "rewind", "back", "1h")
	var copies []client.PeekedMessage
	require.Eventually(t, func() bool {
		if page, err := s.client.Topic("t1").Peek(t.Context(), "s1", client.PeekOptions{Word: "poison"}); err == nil {
			copies = page.Messages
		}
		return len(copies) == 2
	}, waitTimeout, 10*time.Millisecond)

	s.confirm("", path+"/message/"+id, "change", "delete", "position", copies[0].Position)
	require.NotContains(t, s.page(path+"/messages"), "poison")
	require.Contains(t, s.page(path+"/messages"), "coupon")
}

func TestDeletionOfAGroupDuringAReplayNamesItsUnreadPart(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.withRewindWindow()
	s.subscribeAbsentAgent()
	for _, group := range []string{"poison", "coupon"} {
		_, err := s.client.Topic("t1").Publish(t.Context(), group, client.PublishOptions{GroupID: group})
		require.NoError(t, err)
	}
	const path = "topic/t1/subscription/s1"
	const unread = "the part of this group that it has not read yet"
	question := s.postAccepted(path+"/messages", "waitingGroup", "poison")
	require.NotContains(t, question, unread)
	s.confirm("", path, "do", "rewind", "back", "1h")
	_, question = s.submit(question, path+"/messages", "confirm", "s1")
	require.Contains(t, question, unread, "the console asks again")
	s.submit(question, path+"/messages", "confirm", "s1")
	require.NotContains(t, s.page(path+"/messages"), "poison")
	require.Contains(t, s.page(path+"/messages"), "coupon")
}

func TestDeletionOfWaitingMessagesSaysWhichGroupsItTakes(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.withRewindWindow()
	s.subscribeAbsentAgent()
	for range 4 { // a replay goes on reading only while it has more messages than it copies ahead
		_, err := s.client.Topic("t1").BatchPublish(t.Context(), slices.Repeat([]string{"a"}, 16),
			client.PublishOptions{GroupID: "gone"})
		require.NoError(t, err)
	}
	const path = "topic/t1/subscription/s1"
	require.Contains(t, s.postAccepted(path+"/messages"), "all groups")
	require.NotContains(t, s.postAccepted(path+"/messages", "waitingGroup", "gone"), "all groups")
	require.Contains(t, s.postRefused(path+"/messages", "waitingGroup", " "), "Group ID")

	s.confirm("", path, "do", "rewind", "back", "1h")
	require.Contains(t, s.postRefused(path+"/messages"), "enter its Group ID")
	s.confirm("s1", path+"/messages", "waitingGroup", "gnoe")
	require.Contains(t, s.page(path), "<code>gnoe</code>")
}

func TestBlankGroupSelectsNoMessagesOfAQueue(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "q")
	_, page := s.get("queue/q/messages?group=+")
	require.Contains(t, errorMessagePattern.FindString(page), "Group ID")
}
