package sites

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// highestOffset gives each node another offset, as the program does. Node 1 has the highest that is possible.
func highestOffset(o *node.Options) { o.IndexOffset = api.IndexOffsets/uint64(o.ID) - 1 }

func TestAllNodesTakeTheIndexOffsetOfTheFirst(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 3, highestOffset)
		_, err := c.Node(1).Router.CreateQueue(c.Context(), "1", "orders", api.QueueSettings{})
		require.NoError(t, err)
		first := sendOrder(t, c.Node(2), "first")
		require.InDelta(t, api.IndexOffsets, first.Index(), 100)

		c.AwaitReplicated()
		c.Stop(1)
		c.EmptyDisks(1)
		c.Restart(1, func(o *node.Options) { o.IndexOffset = 7 })
		c.AwaitReady()
		c.AwaitReplicated()
		for _, n := range c.Nodes() {
			require.EqualValues(t, api.IndexOffsets-1, n.Identity.Load().IndexOffset)
		}
		c.Stop(2)
		require.Greater(t, sendOrder(t, c.Node(1), "second"), first)
		requireOrders(t, c, "first", "second")
	})
}

func TestIndexOffsetSurvivesARestoreAndASwitchover(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx, c, place := t.Context(), startNumbered(t, 1, highestOffset), backup.Dir(t.TempDir())
		_, err := c.Node(1).Router.CreateQueue(ctx, "1", "orders", api.QueueSettings{})
		require.NoError(t, err)
		first := sendOrder(t, c.Node(1), "first")
		_, err = backup.Create(ctx, fixture.BackupSource(c.Node(1), func() {}), place, backup.Options{})
		require.NoError(t, err)
		c.Stop(1)
		c.EmptyDisks(1)
		_, err = backup.Restore(ctx, place, backup.Target{FS: c.Machine(1).Disk.Mount(), Dir: nodetest.DataDir, Node: 1})
		require.NoError(t, err)
		fixture.StartAgain(c)
		require.EqualValues(t, api.IndexOffsets-1, c.Node(1).Identity.Load().IndexOffset)
		require.Greater(t, sendOrder(t, c.Node(1), "second"), first)

		other := startNumbered(t, 2, highestOffset)
		a, b := c.Node(1), other.Node(1)
		nodetest.LinkSites(t, a, b)
		b.MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, a)
		third := sendOrder(t, b, "third")
		requireOrders(t, other, "first", "second", "third")
		require.GreaterOrEqual(t, a.Meta.Table().Sites().ReachedBlocks[2], api.BlockReached(third.Index()),
			"a cluster that replaces site 2 must begin above its ids")
	})
}

func requireOrders(t *testing.T, c *nodetest.Cluster, bodies ...string) {
	t.Helper()
	for _, body := range bodies {
		m, err := c.CMQ(1).Queue("orders").Receive(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, body, m.Body)
	}
}
