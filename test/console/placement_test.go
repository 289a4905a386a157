//go:build integration

package console_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/node"
)

// TestSplitAndMove checks that each change is previewed, and then executed as previewed.
func TestSplitAndMove(t *testing.T) {
	t.Parallel()
	s := openCluster(t, 3, func(o *node.Options) { o.Finalize = true })
	_, err := s.client.CreateQueue(t.Context(), "orders", client.Settings{})
	require.NoError(t, err)
	_, err = s.client.Queue("orders").Send(t.Context(), "one")
	require.NoError(t, err)
	s.signIn(key)
	require.NotContains(t, s.page("queue/orders"), "cluster/queue/orders")
	s.pageWithStatus(401, "cluster/queue/orders")
	s.signInWithBothKeys()
	require.Contains(t, s.page("queue/orders"), "cluster/queue/orders?account=1")
	require.Contains(t, s.page("cluster/moves?name=orders"), "cmq queue shards orders --account first")
	s.pageWithStatus(404, "cluster/topic/orders")

	const at = "cluster/queue/orders"
	s.awaitText(at, `<td class="num">1</td>`)
	require.Contains(t, s.postRefused(at, "do", "move", "to", "1"), "is already on the selected replica sets")
	require.Contains(t, s.postRefused(at, "do", "move", "to", "9"), "There is no set 9")
	require.Contains(t, s.postAccepted(at, "do", "move", "to", "2"), "Shard 0 on replica set 1 is sealed: it accepts no new messages, and is removed when consumers have emptied it. Messages: 1.")
	require.Contains(t, s.postAccepted(at, "do", "split"), `name="to" value="1,`)
	require.Contains(t, s.page("cluster/moves"), "There have been no moves")

	s.confirm("", at, "do", "split", "to", "1", "to", "3", "pin", "1")
	require.Contains(t, s.awaitText(at, "finished"), "Pinned")
	require.Contains(t, s.page("cluster/moves"), "1 → 1, 3")
	require.Contains(t, s.page("cluster/moves"), "orders</a> <small>account first<")
	require.Contains(t, s.page("queue/orders"), "<dd>replica set #1, replica set #3")
	require.NotContains(t, s.postAccepted(at, "do", "unpin"), "Pinned")

	require.Contains(t, s.postAccepted(at, "do", "move", "from", "3", "to", "1"), "orders: Move<")
	require.Contains(t, s.postAccepted(at, "do", "merge", "to", "1"), "orders: Merge<")
	s.postAccepted("new-queue", "name", "lines.fifo", "fifo", "true")
	require.Contains(t, s.page("cluster/queue/lines.fifo"), `value="split" disabled`)
	require.NotContains(t, s.page(at), `value="split" disabled`)

	s.confirm("", at, "do", "move", "from", "3", "to", "1", "way", "copying")
	s.awaitText(at, `<select name="from"><option value="1">replica set #1</option></select>`) // set 1 has both shards

	s.postAccepted("topics", "name", "events")
	require.Contains(t, s.page("topic/events"), "cluster/topic/events?account=1")
	s.postAccepted("look", "lang", "zh")
	require.Contains(t, s.postAccepted("cluster/topic/events", "do", "move", "to", "1"), "cmq topic move events --to 1 --account first")
	require.Contains(t, s.page(at), "已完成")
}
