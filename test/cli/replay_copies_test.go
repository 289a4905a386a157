//go:build integration

package cli_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// awaitOutput waits until a command line prints want.
func (n memoryNode) awaitOutput(want, line string) {
	n.t.Helper()
	require.Eventually(n.t, func() bool { return n.says(line) == want }, time.Minute, 5*time.Millisecond, line)
}

// withFailedCopies gives events/shop three failed copies of one message.
func withFailedCopies(t *testing.T) (n memoryNode, id, body string) {
	n = memoryNode{cmqtest.Start(t), t}
	n.says("topic create events --rewind 1h")
	n.says("queue create small --max-size 1K")
	n.says("subscription create events shop --queue small --format sns-raw")
	body = strings.Repeat("secret", 200)
	id = strings.TrimSpace(n.says("topic publish events " + body))
	for copies := 1; ; copies++ {
		n.awaitOutput(strings.Repeat(body+"\n", copies), "subscription peek events shop --state failed --body")
		if copies == 3 {
			return n, id, body
		}
		n.says("subscription rewind events shop --to 5m")
	}
}

func TestEveryFailedCopyIsFoundByItsID(t *testing.T) {
	t.Parallel()
	n, id, body := withFailedCopies(t)
	require.Equal(t, strings.Repeat(body+"\n", 3), n.says("subscription peek events shop --body --id "+id))
	require.Regexp(t, `\n3 +rejected`, n.says("subscription failed-messages events shop --id "+id))
	require.Regexp(t, `would be redriven +3\n`, n.says("subscription redrive events shop --dry-run --id "+id))
	require.Contains(t, n.said(exit.Failure, "", "message release events/shop "+id), "choose one with --position")
}

func TestDeletionByIDLeavesNoFailedCopy(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"message delete events/shop ", "subscription delete-messages events shop --yes --id "} {
		n, id, _ := withFailedCopies(t)
		n.says(line + id)
		require.Empty(t, n.says("subscription peek events shop --body"), line)
	}
}

func TestDeletionByIDLeavesNoCopyOfARunningReplay(t *testing.T) {
	t.Parallel()
	n, old := withHistory(t)
	n.says("subscription create events shop --agent plant --http http://127.0.0.1/")
	id := strings.TrimSpace(n.says("topic publish events secret"))
	n.says("subscription rewind events shop --to 1d")
	n.awaitOutput("secret\nsecret\n", "subscription peek events shop --body --id "+id)
	require.Contains(t, n.said(exit.Failure, "", "subscription delete-messages events shop --dry-run --id "+id),
		"only 0 of the 1 ids select a failed message")

	n.says("message delete events/shop " + id + " " + old[0])
	require.Equal(t, "two\n", n.says("subscription peek events shop --body"))
	require.Contains(t, n.said(exit.Failure, "", "message delete events/shop "+id), "there is no message with this id")
}

func TestDeletionByIDLeavesNoReplayedCopyInAQueue(t *testing.T) {
	t.Parallel()
	for _, format := range []string{"", "--format sns-raw"} {
		n := memoryNode{cmqtest.Start(t), t}
		n.says("topic create events --rewind 1h")
		n.says("queue create orders")
		n.says("subscription create events shop --queue orders " + format)
		id := strings.TrimSpace(n.says("topic publish events secret"))
		n.says("subscription rewind events shop --to 5m")
		n.awaitOutput("secret\nsecret\n", "queue peek orders --body")

		require.Contains(t, n.said(exit.Failure, "", "message delete orders "+id), "choose one with --position")
		require.Equal(t, "secret\nsecret\n", n.says("queue peek orders --body --id "+id))
		require.Contains(t, n.says("queue delete-messages orders --dry-run --id "+id), "would be deleted: 2")
		n.says("queue delete-messages orders --yes --id " + id)
		require.Empty(t, n.says("queue peek orders --body --state all"))
	}
}

// withLongReplay has a replay to events/shop that cannot reach the message with the returned id.
func withLongReplay(t *testing.T) (n memoryNode, id string) {
	n = memoryNode{cmqtest.Start(t), t}
	n.says("topic create events --rewind 1h")
	for range 4 {
		n.says("topic publish events" + strings.Repeat(" old", 16))
	}
	id = strings.TrimSpace(n.says("topic publish events last"))
	n.says("subscription create events shop --agent plant --http http://127.0.0.1/ --from 5m")
	return n, id
}

func TestWaitingMessagesAreNotDeletedDuringAReplay(t *testing.T) {
	t.Parallel()
	n, _ := withLongReplay(t)
	fresh := strings.Fields(n.says("topic publish events one two"))
	const deletion = "subscription delete-messages events shop --waiting "
	for _, flag := range []string{"--dry-run", "--yes"} {
		require.Contains(t, n.said(exit.Failure, "", deletion+flag), "cmq subscription rewind events shop --cancel")
	}
	n.says("message delete events/shop " + fresh[0])
	n.says("subscription delete-messages events .history --dry-run")

	n.says("subscription rewind events shop --cancel")
	require.Regexp(t, `would be deleted +1\n`, n.says(deletion+"--dry-run"))
	require.Regexp(t, `messages deleted +1\n`, n.says(deletion+"--yes"))
}

func TestDeletionOfAGroupSaysThatTheReplaySkipsIt(t *testing.T) {
	t.Parallel()
	n, _ := withLongReplay(t)
	n.says("topic publish events one two --group gone")
	n.says("topic publish events three --group other")
	const deletion = "subscription delete-messages events shop "
	const unread = "that the replay has not read yet"
	require.Regexp(t, `failed messages deleted +0\n`, n.says(deletion+"--group gone --yes"))
	n.said(exit.Usage, "", deletion+"--waiting --group= --yes")
	n.said(exit.Usage, "", "subscription delete-messages events .history --group gone --yes")
	_, err := n.Client().Topic("events").DeleteWaiting(t.Context(), client.TopicHistory,
		client.WaitingOptions{GroupID: new("gone")})
	require.ErrorContains(t, err, "cannot be deleted by group")
	require.Equal(t, "one\ntwo\n", n.says("subscription peek events .history --group gone --body"))
	require.Contains(t, n.says(deletion+"--waiting --group gone --dry-run"), unread)
	require.Contains(t, n.says(deletion+"--waiting --group gone --dry-run -o json"), `"skipsUnread"`)
	require.NotContains(t, n.says("subscription show events shop"), "skipped groups")

	require.Contains(t, n.said(exit.OK, "shop\n", deletion+"--waiting --group gone"),
		"delete 2 waiting messages of the group gone and all of that group "+unread)
	require.Regexp(t, `replay skipped groups +1: gone\n`, n.says("subscription show events shop"))
	require.Contains(t, n.says(deletion+"--waiting --no-group --yes"), unread)
	require.Eventually(t, func() bool {
		return strings.Contains(n.says("subscription show events shop"), "finished")
	}, time.Minute, 10*time.Millisecond)
	require.Equal(t, "three\n", n.says("subscription peek events shop --body"))
	require.NotContains(t, n.says(deletion+"--waiting --group other --yes"), unread)
	require.Empty(t, n.says("subscription peek events shop --body"))
}

func TestSearchWithoutResultNamesTheRunningReplay(t *testing.T) {
	t.Parallel()
	n, id := withLongReplay(t)
	all := func() []string {
		return []string{
			n.said(exit.Failure, "", "message delete events/shop "+id),
			n.says("subscription peek events shop --id " + id),
			n.says("subscription peek events shop --search last"),
		}
	}
	for _, out := range all() {
		require.Contains(t, out, "cmq subscription peek events .history")
	}
	n.says("subscription rewind events shop --cancel")
	for _, out := range all() {
		require.NotContains(t, out, ".history")
	}
}
