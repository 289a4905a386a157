package replicas

import (
	"context"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func createOrders(c *nodetest.Cluster, mode api.SiteMode) (leader api.NodeID) {
	_, err := c.Node(1).Router.CreateQueue(c.Context(), nodetest.Account, "orders", api.QueueSettings{SiteMode: &mode})
	require.NoError(c.T, err)
	<-time.After(11 * time.Second)
	return c.Node(1).Sets.Get(c.Node(1).Meta.Table().Queue(nodetest.Account, "orders").Shards[0].Set).Host.Leader()
}

func siteStatus(c *nodetest.Cluster, at api.NodeID) *adminapi.SitesStatus {
	status, err := adminapi.GetSiteStatus.Call(c.Context(), c.Admin(at), nil)
	require.NoError(c.T, err)
	return &status
}

func TestSlowDisksCauseNoRefusalOfABurst(t *testing.T) {
	check := func(t *testing.T, n *nodetest.Node, queue string, slow []*nodetest.Machine) {
		for _, m := range slow {
			m.Disk.OnOp(func(op vfs.Op) error {
				if op.Kind == vfs.OpSync && path.Ext(op.Name) == ".seg" {
					<-time.After(600 * time.Millisecond)
				}
				return nil
			})
			defer m.Disk.OnOp(nil)
		}
		var sends sync.WaitGroup
		for _, count := range []int{1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 60, 1, 1, 1, 30, 1, 1, 1} {
			for range count {
				sends.Go(func() { assert.NoError(t, sendRandom(t, n, queue, 1)) })
				<-time.After(time.Millisecond)
			}
			<-time.After(300 * time.Millisecond)
		}
		sends.Wait()
	}
	t.Run("of the replicas", func(t *testing.T) {
		nodetest.Run(t, func(t *testing.T) {
			b := newBacklog(nodetest.Start(t, 3, withoutBalancing))
			leader, _, _ := b.roles()
			check(t, b.Node(leader), "backlog", b.Machines())
		})
	})
	t.Run("of the mirror", func(t *testing.T) {
		nodetest.Run(t, func(t *testing.T) {
			active, standby := nodetest.StartSites(t, 1)
			createOrders(active, api.SiteWait)
			check(t, active.Node(1), "orders", standby.Machines())
		})
	})
}

func TestRepliesAreDroppedWhenTheirCallersHaveGone(t *testing.T) {
	check := func(b *backlog, leader api.NodeID, other *nodetest.Cluster, caller api.NodeID) {
		b.fill()
		<-time.After(3 * time.Second)
		link := narrowLink
		link.Carried = new(atomic.Int64)
		nodetest.ImpairOneWay(b.Machines(leader), other.Machines(caller), link)
		ctx, cancel := context.WithTimeout(b.Context(), 100*time.Millisecond)
		defer cancel()
		var receives sync.WaitGroup
		for range backlogMessages {
			receives.Go(func() {
				_, err := other.Node(caller).Calls().Receive(ctx, nodetest.Account, "backlog", 1, nil, time.Hour)
				assert.Error(b.T, err)
			})
		}
		receives.Wait()
		<-time.After(oneCrossing)
		require.Less(b.T, link.Carried.Load(), int64(backlogMessages*backlogBodyBytes/4))
		b.requireAllMessages()
	}
	t.Run("to another node", func(t *testing.T) {
		nodetest.Run(t, func(t *testing.T) {
			b := newBacklog(nodetest.Start(t, 3, withoutBalancing))
			leader, _, far := b.roles()
			check(b, leader, b.Cluster, far)
		})
	})
	t.Run("to the other site", func(t *testing.T) {
		nodetest.Run(t, func(t *testing.T) {
			active, standby := nodetest.StartSites(t, 1)
			check(newBacklog(active), 1, standby, 1)
		})
	})
}

// requireYielding starts a send of 10 kB at each interval until a copy has finished. All must succeed quickly.
func requireYielding(t *testing.T, n *nodetest.Node, queue string, interval time.Duration, copied func() bool) {
	var sends sync.WaitGroup
	var mu sync.Mutex
	var slowest time.Duration
	start := time.Now()
	for ; !copied() && time.Since(start) < 8*oneCrossing; <-time.After(interval) {
		sends.Go(func() {
			began := time.Now()
			err := sendRandom(t, n, queue, 1)
			mu.Lock()
			defer mu.Unlock()
			slowest = max(slowest, time.Since(began))
			assert.NoError(t, err, "a send from %v to %v", began.Sub(start), time.Since(start))
		})
	}
	assert.True(t, copied())
	assert.Greater(t, time.Since(start), oneCrossing/2, "the copy must cross the narrow link")
	sends.Wait()
	t.Logf("the copy took %v, and the slowest send %v", time.Since(start), slowest)
	assert.Less(t, slowest, 4*time.Second)
}

func TestCopiesYieldToClientsAndFinish(t *testing.T) {
	t.Run("move", func(t *testing.T) {
		nodetest.Run(t, func(t *testing.T) {
			b := newBacklog(nodetest.Start(t, 3, withoutBalancing))
			b.fill()
			leader := createOrders(b.Cluster, api.SiteAsync)
			to := b.Node(1).Meta.Table().Queue(nodetest.Account, "orders").Shards[0].Set
			b.narrowAllLinks()
			move := &adminapi.PlacementChange{Do: "move", To: []api.SetID{to}, Method: "copying"}
			move.Name = "backlog"
			_, err := adminapi.ChangePlacement.Call(b.Context(), b.Admin(1), move)
			require.NoError(t, err)
			const halfTheLink = 160 * time.Millisecond // with two followers
			requireYielding(t, b.Node(leader%3+1), "orders", halfTheLink, func() bool { return b.set() == to })
		})
	})
	t.Run("seed", func(t *testing.T) {
		nodetest.Run(t, func(t *testing.T) {
			b, second := newBacklog(nodetest.StartSite(t, 1, 1)), nodetest.StartSite(t, 2, 1)
			b.fill()
			nodetest.Impair(b.Machines(), second.Machines(), narrowLink)
			nodetest.LinkSites(t, b.Node(1), second.Node(1))
			createOrders(b.Cluster, api.SiteWait)
			const halfTheLink = 80 * time.Millisecond
			requireYielding(t, b.Node(1), "orders", halfTheLink, func() bool {
				health := b.Node(1).Site.Health.Site(b.Context())
				assert.Zero(t, health.Degraded)
				return health.Seeding == 0
			})
		})
	})
	t.Run("backup", func(t *testing.T) {
		nodetest.Run(t, func(t *testing.T) {
			b := newBacklog(nodetest.Start(t, 3, withoutBalancing))
			b.fill()
			b.archive()
			leader, _, far := b.roles()
			nodetest.Impair(b.Machines(leader), b.Machines(far), narrowLink)
			var done atomic.Bool
			go func() {
				source := fixture.BackupSource(b.Node(far), func() {})
				_, err := backup.Create(t.Context(), source, backup.Dir(t.TempDir()), backup.Options{})
				assert.NoError(t, err)
				done.Store(true)
			}()
			requireYielding(t, b.Node(far), "backlog", 100*time.Millisecond, done.Load)
		})
	})
}

func TestSiteStatusNamesALinkThatMirroringSaturates(t *testing.T) {
	for kind, mode := range map[string]api.SiteMode{"saturated": api.SiteAsync, "overloaded": api.SiteWait} {
		t.Run(kind, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				active, standby := nodetest.StartSites(t, 3, withoutBalancing)
				leader := createOrders(active, mode)
				nodetest.Impair(active.Machines(), standby.Machines(), narrowLink)
				requireShortBacklog(t, active.Node(leader), "orders", 4*time.Second)
				status := siteStatus(active, leader%3+1)
				require.Len(t, status.Troubles, 1)
				require.Equal(t, kind, status.Troubles[0].Kind)
				require.Equal(t, mode == api.SiteWait, status.Degraded())
				<-time.After(20 * time.Second)
				require.Empty(t, siteStatus(active, leader).Troubles)
			})
		})
	}
}
