package node

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/tier"
)

// startNumbered is startSite for any site.number.
func startNumbered(t *testing.T, number int, change ...func(*Options)) *cluster {
	site, first := api.SiteOfNumber(number)
	c := startSite(t, site, append(change, func(o *Options) { o.FirstBlock, o.LeaseTerm = first, time.Second })...)
	awaitSites(t, c.nodes[0].site.Metadata.RecordsIndexBlocks)
	return c
}

func (n *Node) sendOrder(t *testing.T, body string) api.MsgID {
	t.Helper()
	ids, err := n.calls().Send(timeout(t), "1", "orders", [][]byte{[]byte(body)}, 0)
	require.NoError(t, err)
	return ids[0]
}

func TestUnlinkedSiteCannotTakeOverWithAWitness(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ctx, third := timeout(t), startWitness(t)
		between := &cable{spared: third.Addr}
		options := func(o *Options) { o.Link.Dial, o.LeaseTerm = between.dial, time.Second }
		a, b := startSite(t, 1, options).nodes[0], startSite(t, 2, options).nodes[0]
		linkSites(t, a, b)
		_, err := a.router.CreateQueue(ctx, "1", "orders", api.QueueSettings{SiteMode: new(api.SiteWait)})
		require.NoError(t, err)
		_, err = a.site.Switches.ChangeWitness(ctx, third)
		require.NoError(t, err)
		between.set(true)
		awaitSites(t, func() bool { return !a.site.Link.Up() && !b.site.Link.Up() })

		a.mustChangeLink(t, adminapi.LinkChange{Do: adminapi.Unlink})
		p, err := b.site.Switches.Switch(ctx, &adminapi.SwitchChange{To: "site-2", Force: true})
		require.NoError(t, err)
		require.False(t, p.Started, "both sites would be active")
		awaitSites(t, func() bool { return b.site.Health.Status(ctx, true).Troubles[0].Kind == "unlinked" })
		_, err = a.calls().Send(ctx, "1", "orders", [][]byte{[]byte("alone")}, 0)
		require.NoError(t, err)
	})
}

// Each round loses the active site, and fails over to the newer site. The site numbers 3, 10 and 17 have the same set numbers, and
// so do 4 and 11.
func TestRebuiltSitesRepeatNoID(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ctx, third := timeout(t), startWitness(t)
		active := startNumbered(t, 1)
		_, err := active.nodes[0].router.CreateQueue(ctx, "1", "orders", api.QueueSettings{})
		require.NoError(t, err)
		var lost *cluster
		var order api.SwitchID
		bodies, queues, handles := map[api.MsgID]string{}, map[api.QueueID]bool{}, map[api.Handle]bool{}
		for _, number := range tier.Size([]int{3, 4, 10, 2}, []int{3, 4, 10, 11, 17, 2}) {
			successor := startNumbered(t, number)
			a, b, body := active.nodes[0], successor.nodes[0], fmt.Sprint("before ", number)
			linkSites(t, a, b)
			_, err = a.site.Switches.ChangeWitness(ctx, new(*third))
			require.NoError(t, err)
			id := a.sendOrder(t, body)
			require.NotContains(t, bodies, id)
			bodies[id] = body
			queue, err := a.router.CreateQueue(ctx, "1", fmt.Sprint("queue-", number), api.QueueSettings{})
			require.NoError(t, err)
			require.NotContains(t, queues, queue)
			queues[queue] = true
			awaitSites(t, func() bool {
				return !a.site.Health.Status(ctx, true).Degraded() && b.mirrorOf(ctx, "orders").Position == a.mirrorOf(ctx, "orders").Position
			})

			active.stop(0)
			p := b.mustSwitch(t, adminapi.SwitchChange{To: b.opt.SiteName, Force: true}, b)
			require.Greater(t, p.Switch.SwitchID, order)
			order = p.Switch.SwitchID
			require.Empty(t, b.mustChangeLink(t, adminapi.LinkChange{Do: adminapi.Unlink}).Warning)
			msgs, err := b.calls().Receive(ctx, "1", "orders", 16, zero(), 0)
			require.NoError(t, err)
			require.Len(t, msgs, 1)
			require.Equal(t, []any{id, body}, []any{msgs[0].ID, string(msgs[0].Body)})
			require.NotContains(t, handles, msgs[0].Handle)
			handles[msgs[0].Handle] = true
			_, err = b.calls().Delete(ctx, "1", "orders", api.HandlesOf(msgs))
			require.NoError(t, err)
			lost, active = active, successor
		}

		a := active.nodes[0]
		code := a.mustChangeLink(t, adminapi.LinkChange{Do: adminapi.Invite}).Code
		for _, used := range []int{1, 10} {
			_, err = startNumbered(t, used).nodes[0].site.Linker.ChangeLink(ctx, &adminapi.LinkChange{Do: adminapi.Join, Code: code})
			require.ErrorContains(t, err, "could repeat message ids")
			require.ErrorContains(t, err, "with site.number: 5")
		}
		linkSites(t, a, startNumbered(t, 5).nodes[0])
		_, err = a.site.Switches.ChangeWitness(ctx, third)
		require.NoError(t, err)

		old := lost.startAgain()
		awaitSites(t, func() bool { return old.site.Health.Link().OtherUnlinked })
		soon, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err = old.calls().Send(soon, "1", "orders", [][]byte{[]byte("from the past")}, 0)
		require.Error(t, err)
	})
}

// strandAndRestore leaves a message at the active site, fails over to the other site, and restores the message from the
// reconciliation report.
func strandAndRestore(t *testing.T, active, successor *Node) {
	t.Helper()
	ctx := timeout(t)
	awaitSites(t, func() bool { return successor.mirrorOf(ctx, "orders").Role == api.MirrorStandby })
	active.mustChangeLink(t, adminapi.LinkChange{Do: adminapi.Pause})
	id := active.sendOrder(t, "only there")
	successor.mustSwitch(t, adminapi.SwitchChange{To: successor.opt.SiteName, Force: true, OperatorConfirmed: true}, successor)
	successor.mustChangeLink(t, adminapi.LinkChange{Do: adminapi.Resume})
	awaitSites(t, func() bool { return active.mirrorOf(ctx, "orders").Role == api.MirrorStandby })
	onlyThere := adminapi.ReportQuery{Kinds: []api.DiscrepancyKind{api.OnlyAtOldSite}}
	page, err := successor.site.Reports.SettleUncertain(ctx, &adminapi.SettleUncertain{Settle: api.Restored, ReportQuery: onlyThere})
	require.NoError(t, err)
	require.EqualValues(t, 1, page.Done, "lines in the report of %s about %s", successor.opt.SiteName, active.opt.SiteName)
	msgs, err := successor.calls().Receive(ctx, "1", "orders", 16, zero(), 0)
	require.NoError(t, err)
	require.Len(t, msgs, 1, "messages that %s has brought", successor.opt.SiteName)
	require.Equal(t, id, msgs[0].ID)
	_, err = successor.calls().Delete(ctx, "1", "orders", api.HandlesOf(msgs))
	require.NoError(t, err)
}

// A queue remembers the transfer numbers of the messages that a site has restored from its reconciliation report, by the set numbers
// of that site.
func TestSiteWithReusedSetNumbersRestoresItsMessages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := startNumbered(t, 1).nodes[0]
		_, err := a.router.CreateQueue(timeout(t), "1", "orders", api.QueueSettings{})
		require.NoError(t, err)
		for _, number := range []int{3, 10} {
			other := startNumbered(t, number)
			b := other.nodes[0]
			linkSites(t, a, b)
			strandAndRestore(t, a, b)
			a.mustSwitch(t, adminapi.SwitchChange{To: "site-1"}, b)
			a.mustChangeLink(t, adminapi.LinkChange{Do: adminapi.Unlink})
			other.stop(0)
		}
	})
}

func TestSiteNumberAboveNineSurvivesARestoreAndItsIndexesAreRecorded(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ctx, c := timeout(t), startNumbered(t, 10)
		place := backup.Dir(t.TempDir())
		_, err := backup.Create(ctx, backupSource(c.nodes[0], func() {}), place, backup.Options{Temp: t.TempDir()})
		require.NoError(t, err)
		c.stop(0)
		c.opts[0].DataDir = filepath.Join(t.TempDir(), "restored")
		_, err = backup.Restore(ctx, place, backup.Target{FS: vfs.OS(), Dir: c.opts[0].DataDir, Node: 1})
		require.NoError(t, err)
		wrong := c.opts[0]
		wrong.FirstBlock, wrong.Link, wrong.HTTP, wrong.Admin = 0, Link{}, nil, nil
		_, err = Start(wrong)
		require.ErrorContains(t, err, "site.number is 3, but")
		require.ErrorContains(t, err, "set site.number: 10")

		a, b := c.startAgain(), startNumbered(t, 1).nodes[0]
		linkSites(t, a, b)
		const restored = 17 // the first block, and the 16 that a restore skips
		require.EqualValues(t, restored, b.meta.Table().Sites().ReachedBlocks[3])
		require.NoError(t, b.site.Metadata.ChangeSites(ctx, "", func(s *api.Sites) error {
			s.ReachedBlocks = nil // as at a site that was linked at level 2
			return nil
		}))
		awaitSites(t, func() bool { return b.meta.Table().Sites().ReachedBlocks[3] == restored })
	})
}

func TestAllReplicasOfASiteBeginInItsFirstBlock(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ctx := timeout(t)
		c := startCluster(t, 3, func(o *Options) { o.Site, o.FirstBlock = api.SiteOfNumber(api.MaxSiteNumber) })
		c.ready(ctx)
		_, err := c.nodes[0].router.CreateQueue(ctx, "1", "orders", api.QueueSettings{})
		require.NoError(t, err)
		for _, n := range c.nodes {
			require.Greater(t, n.sendOrder(t, "paid").Index(), n.opt.FirstBlock.Start())
		}
	})
}
