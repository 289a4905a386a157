package sites

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
	"github.com/opencmq/cmq/test/support/tier"
)

// startNumbered starts a site of one node, and waits until it records its index blocks.
func startNumbered(t *testing.T, number int, change ...nodetest.Option) *nodetest.Cluster {
	c := nodetest.StartSite(t, number, 1, append(change, func(o *node.Options) { o.LeaseTerm = time.Second })...)
	return c
}

func sendOrder(t *testing.T, n *nodetest.Node, body string) api.MsgID {
	t.Helper()
	ids, err := n.Calls().Send(nodetest.Context(t), "1", "orders", [][]byte{[]byte(body)}, 0)
	require.NoError(t, err)
	return ids[0]
}

func TestUnlinkedSiteCannotTakeOverWithAWitness(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx, third := nodetest.Context(t), nodetest.StartWitness(t).Change()
		options := func(o *node.Options) { o.LeaseTerm = time.Second }
		a, b := nodetest.StartSite(t, 1, 1, options).Node(1), nodetest.StartSite(t, 2, 1, options).Node(1)
		nodetest.LinkSites(t, a, b)
		_, err := a.Router.CreateQueue(ctx, "1", "orders", api.QueueSettings{SiteMode: new(api.SiteWait)})
		require.NoError(t, err)
		_, err = a.Site.Switches.ChangeWitness(ctx, third)
		require.NoError(t, err)
		fixture.Disconnect(a, b)
		nodetest.Await(t, func() bool { return !a.Site.Link.Up() && !b.Site.Link.Up() })

		a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Unlink})
		p, err := b.Site.Switches.Switch(ctx, &adminapi.SwitchChange{To: "site-2", Force: true})
		require.NoError(t, err)
		require.False(t, p.Started, "both sites would be active")
		nodetest.Await(t, func() bool { return b.Site.Health.Status(ctx, true).Troubles[0].Kind == "unlinked" })
		_, err = a.Calls().Send(ctx, "1", "orders", [][]byte{[]byte("alone")}, 0)
		require.NoError(t, err)
	})
}

// Each round loses the active site, and fails over to the newer site. The site numbers 3, 10 and 17 have the same set numbers, and
// so do 4 and 11.
func TestRebuiltSitesRepeatNoID(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx, third := nodetest.Context(t), nodetest.StartWitness(t).Change()
		active := startNumbered(t, 1)
		_, err := active.Node(1).Router.CreateQueue(ctx, "1", "orders", api.QueueSettings{})
		require.NoError(t, err)
		var lost *nodetest.Cluster
		var order api.SwitchID
		bodies, queues, handles := map[api.MsgID]string{}, map[api.QueueID]bool{}, map[api.Handle]bool{}
		for _, number := range tier.Size([]int{3, 4, 10, 2}, []int{3, 4, 10, 11, 17, 2}) {
			successor := startNumbered(t, number)
			a, b, body := active.Node(1), successor.Node(1), fmt.Sprint("before ", number)
			nodetest.LinkSites(t, a, b)
			_, err = a.Site.Switches.ChangeWitness(ctx, new(*third))
			require.NoError(t, err)
			id := sendOrder(t, a, body)
			require.NotContains(t, bodies, id)
			bodies[id] = body
			queue, err := a.Router.CreateQueue(ctx, "1", fmt.Sprint("queue-", number), api.QueueSettings{})
			require.NoError(t, err)
			require.NotContains(t, queues, queue)
			queues[queue] = true
			nodetest.Await(t, func() bool {
				return !a.Site.Health.Status(ctx, true).Degraded() && b.MirrorOf(ctx, "orders").Position == a.MirrorOf(ctx, "orders").Position
			})

			active.Stop(1)
			p := b.MustSwitch(t, adminapi.SwitchChange{To: b.Options.SiteName, Force: true}, b)
			require.Greater(t, p.Switch.SwitchID, order)
			order = p.Switch.SwitchID
			require.Empty(t, b.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Unlink}).Warning)
			msgs, err := b.Calls().Receive(ctx, "1", "orders", 16, new(time.Duration), 0)
			require.NoError(t, err)
			require.Len(t, msgs, 1)
			require.Equal(t, []any{id, body}, []any{msgs[0].ID, string(msgs[0].Body)})
			require.NotContains(t, handles, msgs[0].Handle)
			handles[msgs[0].Handle] = true
			_, err = b.Calls().Delete(ctx, "1", "orders", api.HandlesOf(msgs))
			require.NoError(t, err)
			lost, active = active, successor
		}

		a := active.Node(1)
		code := a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Invite}).Code
		for _, used := range []int{1, 10} {
			_, err = startNumbered(t, used).Node(1).Site.Linker.ChangeLink(ctx, &adminapi.LinkChange{Do: adminapi.Join, Code: code})
			require.ErrorContains(t, err, "could repeat message ids")
			require.ErrorContains(t, err, "with site.number: 5")
		}
		nodetest.LinkSites(t, a, startNumbered(t, 5).Node(1))
		_, err = a.Site.Switches.ChangeWitness(ctx, third)
		require.NoError(t, err)

		old := fixture.StartAgain(lost)
		nodetest.Await(t, func() bool { return old.Site.Health.Link().OtherUnlinked })
		soon, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err = old.Calls().Send(soon, "1", "orders", [][]byte{[]byte("from the past")}, 0)
		require.Error(t, err)
	})
}

// strandAndRestore leaves a message at the active site, fails over to the other site, and restores the message from the
// reconciliation report.
func strandAndRestore(t *testing.T, active, successor *nodetest.Node) {
	t.Helper()
	ctx := nodetest.Context(t)
	nodetest.Await(t, func() bool { return successor.MirrorOf(ctx, "orders").Role == api.MirrorStandby })
	active.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Pause})
	id := sendOrder(t, active, "only there")
	successor.MustSwitch(t, adminapi.SwitchChange{To: successor.Options.SiteName, Force: true, OperatorConfirmed: true}, successor)
	successor.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Resume})
	nodetest.Await(t, func() bool { return active.MirrorOf(ctx, "orders").Role == api.MirrorStandby })
	onlyThere := adminapi.ReportQuery{Kinds: []api.DiscrepancyKind{api.OnlyAtOldSite}}
	page, err := successor.Site.Reports.SettleUncertain(ctx, &adminapi.SettleUncertain{Settle: api.Restored, ReportQuery: onlyThere})
	require.NoError(t, err)
	require.EqualValues(t, 1, page.Done, "lines in the report of %s about %s", successor.Options.SiteName, active.Options.SiteName)
	msgs, err := successor.Calls().Receive(ctx, "1", "orders", 16, new(time.Duration), 0)
	require.NoError(t, err)
	require.Len(t, msgs, 1, "messages that %s has brought", successor.Options.SiteName)
	require.Equal(t, id, msgs[0].ID)
	_, err = successor.Calls().Delete(ctx, "1", "orders", api.HandlesOf(msgs))
	require.NoError(t, err)
}

// A queue remembers the transfer numbers of the messages that a site has restored from its reconciliation report, by the set numbers
// of that site.
func TestSiteWithReusedSetNumbersRestoresItsMessages(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		a := startNumbered(t, 1).Node(1)
		_, err := a.Router.CreateQueue(nodetest.Context(t), "1", "orders", api.QueueSettings{})
		require.NoError(t, err)
		for _, number := range []int{3, 10} {
			other := startNumbered(t, number)
			b := other.Node(1)
			nodetest.LinkSites(t, a, b)
			strandAndRestore(t, a, b)
			a.MustSwitch(t, adminapi.SwitchChange{To: "site-1"}, b)
			a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Unlink})
			other.Stop(1)
		}
	})
}

func TestSiteNumberAboveNineSurvivesARestoreAndItsIndexesAreRecorded(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx, c := nodetest.Context(t), startNumbered(t, 10)
		place := backup.Dir(t.TempDir())
		_, err := backup.Create(ctx, fixture.BackupSource(c.Node(1), func() {}), place, backup.Options{})
		require.NoError(t, err)
		c.Stop(1)
		c.EmptyDisks(1)
		_, err = backup.Restore(ctx, place, backup.Target{FS: c.Machine(1).Disk.Mount(), Dir: nodetest.DataDir, Node: 1})
		require.NoError(t, err)
		_, err = c.TryRestart(1, func(o *node.Options) { o.FirstBlock = 0 })
		require.ErrorContains(t, err, "site.number is 3, but")
		require.ErrorContains(t, err, "set site.number: 10")

		a, b := fixture.StartAgain(c), startNumbered(t, 1).Node(1)
		nodetest.LinkSites(t, a, b)
		const restored = 17 // the first block, and the 16 that a restore skips
		require.EqualValues(t, restored, b.Meta.Table().Sites().ReachedBlocks[3])
		require.NoError(t, b.Site.Metadata.ChangeSites(ctx, "", func(s *api.Sites) error {
			s.ReachedBlocks = nil // as at a site that was linked at level 2
			return nil
		}))
		nodetest.Await(t, func() bool { return b.Meta.Table().Sites().ReachedBlocks[3] == restored })
	})
}

func TestAllReplicasOfASiteBeginInItsFirstBlock(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx := nodetest.Context(t)
		c := nodetest.Start(t, 3, func(o *node.Options) { o.Site, o.FirstBlock = api.SiteOfNumber(api.MaxSiteNumber) })
		_, err := c.Node(1).Router.CreateQueue(ctx, "1", "orders", api.QueueSettings{})
		require.NoError(t, err)
		for _, n := range c.Nodes() {
			require.Greater(t, sendOrder(t, n, "paid").Index(), n.Options.FirstBlock.Start())
		}
	})
}
