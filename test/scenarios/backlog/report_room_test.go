//go:build integration

package backlog

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// The old site returns with a report that does not fit beside the new site's backlog, all of which is from before the
// fork point. Nobody adds space or settles entries.
func TestReportWaitsForRoomUntilConsumersHaveDrainedTheNewSite(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const atBothSites, onlyAtOldSite = 120, 80
		north := nodetest.StartSite(t, 1, 1, fullClusterOptions(0)...)
		south := nodetest.StartSite(t, 2, 1, fullClusterOptions(0)...)
		nodetest.LinkSites(t, north.Node(1), south.Node(1))
		south.AwaitNewestLevel()
		c := newFullCluster(north, 0)
		north.Machine(1).Disk.SetBudget(-1)
		c.standby = south
		large := c.queue("large", client.Settings{Site: client.SiteSync}, client.SendOptions{}, "large")
		small := c.queue("small", client.Settings{Site: client.SiteAsync}, client.SendOptions{}, "small")
		c.must(c.sdk.CreateTopic(c.ctx, "news", client.TopicSettings{Site: client.SiteSyncGoOn}))
		toLarge := client.Subscription{Protocol: client.ToQueue, Endpoint: "large"}
		c.must(c.sdk.Topic("news").Subscribe(c.ctx, "large", toLarge))
		for range atBothSites {
			require.NoError(t, large())
		}
		c.await("the mirrors have everything", c.mirrorsAreComplete)
		south.StopTogether(1)
		c.await("north continues alone", func() error {
			_, err := north.Node(1).Site.Switches.DeclareStandalone(c.ctx, &adminapi.Standalone{OperatorConfirmed: true})
			return err
		})
		for range onlyAtOldSite {
			require.NoError(t, large())
		}
		require.NoError(t, small())
		north.StopTogether(1)

		south.Restart(1)
		promoted := south.Node(1)
		promoted.MustSwitch(t, adminapi.SwitchChange{To: "site-2", Force: true, OperatorConfirmed: true}, promoted)
		c.Cluster = south
		c.standby = nil
		c.sdk = c.CMQ(1, client.WithRetries(0))
		disk := south.Machine(1).Disk
		disk.SetBudget(disk.Used() + reserve + reserve/2 + 1<<20) // 1 MiB outside the margin

		north.Restart(1)
		c.standby = north
		c.await("both sites have the alarm", func() error {
			if !hasUnreportedAlarm(south) || !hasUnreportedAlarm(north) {
				return errors.New("one has not")
			}
			return nil
		})
		const probes = 20
		for range probes { // standalone mode has ended, but the synchronous queue stays degraded
			c.must(c.sdk.Queue("large").Send(c.ctx, "sent during the wait"))
			c.must(c.sdk.Topic("news").Publish(c.ctx, "published during the wait", client.PublishOptions{}))
			<-time.After(5 * pause)
		}
		c.await("the synchronous topic delivers to the queue without a mirror", func() error {
			subscription, err := c.sdk.Topic("news").Subscription(c.ctx, "large")
			if err == nil && subscription.MsgCount > 0 {
				return fmt.Errorf("%d messages wait in the topic", subscription.MsgCount)
			}
			return err
		})
		for _, q := range promoted.Site.Health.Status(c.ctx, true).Queues {
			require.Equal(t, q.Name == "large", q.Demoted, q.Name)
		}
		c.awaitSiteStatus("the status names the cause", "the reconciliation report waits for disk space")

		c.consume("large", (*client.Queue).BatchDelete)
		c.await("the report is complete", c.mirrorsAreComplete)
		require.Equal(t, onlyAtOldSite+1, c.missing())
		c.await("the alarm clears", func() error {
			if hasUnreportedAlarm(south) || hasUnreportedAlarm(north) {
				return errors.New("it is active")
			}
			return nil
		})
		c.consume("small", (*client.Queue).BatchDelete)
		c.await("the report is restored", c.restoreReport)
		c.drain(nil)
	})
}

// The report fits at the new site, but a second copy of its messages does not.
func TestRestoreStopsWhileSendsStillPass(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const onlyAtOldSite = 120
		north := nodetest.StartSite(t, 1, 1, fullClusterOptions(0)...)
		south := nodetest.StartSite(t, 2, 1, fullClusterOptions(0)...)
		nodetest.LinkSites(t, north.Node(1), south.Node(1))
		c := newFullCluster(north, 0)
		north.Machine(1).Disk.SetBudget(-1)
		c.standby = south
		large := c.queue("large", client.Settings{Site: client.SiteAsync}, client.SendOptions{}, "large")
		c.must(c.sdk.CreateQueue(c.ctx, "other", client.Settings{Site: client.SiteAsync}))
		c.await("the mirrors exist", c.mirrorsAreComplete)
		south.StopTogether(1)
		for range onlyAtOldSite {
			require.NoError(t, large())
		}
		north.StopTogether(1)

		south.Restart(1)
		promoted := south.Node(1)
		promoted.MustSwitch(t, adminapi.SwitchChange{To: "site-2", Force: true, OperatorConfirmed: true}, promoted)
		c.Cluster = south
		c.sdk = c.CMQ(1, client.WithRetries(0))
		north.Restart(1)
		c.standby = north
		c.await("the report is complete", c.mirrorsAreComplete)
		disk := south.Machine(1).Disk
		disk.SetBudget(disk.Used() + reserve + reserve/2)

		ask := api.Reconcile{Settle: api.Restored}
		for round := range 10 { // without consumers, repeating does not use up the margin
			<-time.After(3 * time.Second) // the disk is measured again
			at := []*nodetest.Cluster{north, south}[round%2]
			request := &adminapi.Reconcile{Entries: &ask, OtherSite: at == north}
			for ask.From = (api.Position{}); ; {
				answer, err := adminapi.ReconcileSites.Call(c.ctx, at.Admin(1), request)
				if refusal, stopped := errors.AsType[*adminapi.Error](err); stopped {
					require.Equal(t, api.ErrDiskFull.Reason, refusal.Details.Reason, "%v", err)
					break
				}
				require.NoError(t, err)
				require.NotNil(t, answer.Page.Next, "the restore has not stopped")
				ask.From = *answer.Page.Next
			}
			c.must(c.sdk.Queue("other").Send(c.ctx, "sent after the restore"))
		}

		c.consume("large", (*client.Queue).BatchDelete)
		c.await("the report is restored", c.restoreReport)
		c.drain(nil)
	})
}

func hasUnreportedAlarm(c *nodetest.Cluster) bool {
	isUnreported := func(a *api.Alarm) bool { return a.Rule == "site-unreported" }
	return slices.ContainsFunc(c.Node(1).Meta.Table().Alarms(), isUnreported)
}

func (c *fullCluster) mirrorsAreComplete() error {
	status := c.Node(1).Site.Health.Status(c.ctx, true)
	lags := func(q adminapi.QueueAtSites) bool { return q.Behind.Messages > 0 }
	if status.Degraded() || slices.ContainsFunc(status.Queues, lags) {
		return fmt.Errorf("%v %v", status.Troubles, status.Queues)
	}
	return nil
}
