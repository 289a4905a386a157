//go:build integration

package backlog

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// The active site is lost while its backlog fills a smaller standby. Nobody adds space. Consumers at the new site must
// make room for sends, and then get the messages that only the old site has, although these do not fit there at once.
func TestConsumersEmptyAFullStandbyAfterAFailover(t *testing.T) {
	for _, name := range []string{"standard queue", "FIFO queue", "paused and then resumed subscriptions"} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) { failOverToFullStandby(t, routesToFullDisks[name]) })
		})
	}
}

func failOverToFullStandby(t *testing.T, route route) {
	c := startWithSmallerStandby(t, 1, 0)
	old := c.Cluster
	disk := old.Machine(1).Disk
	disk.SetBudget(disk.Used() + 2*usableBytes() + reserve) // four times what the standby can store

	var produce producer
	queues := route(c, func(main producer) {
		produce = main
		c.fill(main)
		c.awaitSiteStatus("the standby is full", "the disks of site-2 are full")
		old.StopTogether(old.IDs()...)
		promoted := c.standby.Node(1)
		promoted.MustSwitch(t, adminapi.SwitchChange{To: "site-2", Force: true, OperatorConfirmed: true}, promoted)
		c.Cluster, c.standby = c.standby, nil
		c.sdk = c.CMQ(1, client.WithRetries(0))
		require.ErrorIs(t, produce(), client.ErrDiskFull)
	})
	for _, name := range queues {
		c.consume(name, (*client.Queue).BatchDelete)
	}
	c.await("sends resume without the old site", produce)
	require.NotZero(t, c.missing())

	old.Restart(1)
	c.standby = old
	c.await("consumers get every acknowledged message", func() error {
		if err := c.restoreReport(); err != nil {
			return err
		}
		if n := c.missing(); n > 0 {
			return fmt.Errorf("%d are missing", n)
		}
		return nil
	})
	c.await("sends resume beside the old site", produce)
	c.awaitSiteStatus("the mirrors catch up", "[]")
}

// restoreReport does what cmq site reconcile --restore --out-of-order does.
func (c *fullCluster) restoreReport() error {
	ask := api.Reconcile{Settle: api.Restored, Kinds: []api.DiscrepancyKind{api.OnlyAtOldSite}, OutOfOrder: true}
	for {
		answer, err := c.Node(1).Site.Reports.Reconcile(c.ctx, &adminapi.Reconcile{Entries: &ask})
		if err != nil || answer.Page.Next == nil {
			return err
		}
		ask.From = *answer.Page.Next
	}
}
