//go:build integration

package backlog

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// standbyHardFree exceeds the replication requests that arrive between two checks of the free space, as the default does.
const standbyHardFree = 8 << 20

func TestConsumersEmptyAFullStandby(t *testing.T) {
	crossWithRoutes(t,
		smallerStandby("async", client.SiteAsync),
		smallerStandby("sync and degrade", client.SiteSyncGoOn),
		smallerStandby("sync and wait", client.SiteSync))
}

// smallerStandby gives all queues and topics a policy, and a standby site that is full long before the active one.
func smallerStandby(name string, policy client.SiteMode) circumstance {
	return circumstance{
		name:  "a smaller standby, " + name,
		start: startWithSmallerStandby,
		whileFilling: func(c *fullCluster, _ []producer) {
			require.NoError(c.T, c.setSitePolicy(policy))
			c.awaitSiteStatus("the mirrors are complete", "[]")
		},
		whileFull: func(c *fullCluster) {
			c.awaitSiteStatus("the standby is full", "the disks of site-2 are full")
			// Under this policy a message moves to another queue only when the standby has stored it. No consumer can
			// end that wait, so an operator follows the advice that needs no disk space.
			if policy == client.SiteSync && c.movesMessages() {
				c.awaitSiteStatus("status advises another policy", "--site-policy sync --site-down degrade")
				operator := time.AfterFunc(35*time.Second, func() {
					if err := c.setSitePolicy(client.SiteSyncGoOn); c.ctx.Err() == nil {
						assert.NoError(c.T, err)
					}
				})
				c.T.Cleanup(func() { operator.Stop() })
			}
		},
		atEnd: func(c *fullCluster) {
			c.enlargeStandby() // a seed stores the messages that are left before it frees any
			c.awaitSiteStatus("the mirrors catch up", "[]")
			c.standby.AwaitReady()
		},
	}
}

// startWithSmallerStandby links a cluster with one node, which reaches its hard threshold after half as many bytes as the
// others need for their soft one.
func startWithSmallerStandby(t *testing.T, size int, margin int64) *fullCluster {
	north := nodetest.StartSite(t, 1, size, fullClusterOptions(margin)...)
	south := nodetest.StartSite(t, 2, 1, append(fullClusterOptions(0), func(o *node.Options) {
		o.Storage.HardFree = standbyHardFree
		o.Storage.SoftFree = standbyHardFree + hardFree
	})...)
	nodetest.LinkSites(t, north.Node(1), south.Node(1))
	south.AwaitNewestLevel()
	c := newFullCluster(north, margin)
	c.standby = south
	disk := south.Machine(1).Disk
	disk.SetBudget(disk.Used() + usableBytes()/2 + standbyHardFree)
	return c
}

// setSitePolicy changes all queues and topics.
func (c *fullCluster) setSitePolicy(policy client.SiteMode) (err error) {
	table := c.Node(1).Meta.Table()
	for _, q := range table.AllQueues() {
		err = errors.Join(err, c.sdk.Queue(q.Name).SetAttributes(c.ctx, client.Settings{Site: policy}))
	}
	for _, topic := range table.AllTopics() {
		err = errors.Join(err, c.sdk.Topic(topic.Name).SetAttributes(c.ctx, client.TopicSettings{Site: policy}))
	}
	return err
}

// awaitSiteStatus waits until the list of the troubles of both sites has the text.
func (c *fullCluster) awaitSiteStatus(what, text string) {
	c.T.Helper()
	c.await(what, func() error {
		troubles := fmt.Sprint(c.Node(1).Site.Health.Status(c.Context(), true).Troubles)
		if !strings.Contains(troubles, text) {
			return errors.New(troubles)
		}
		return nil
	})
}

// enlargeStandby adds disk space, as cmq site status advises.
func (c *fullCluster) enlargeStandby() {
	disk := c.standby.Machine(1).Disk
	disk.SetBudget(disk.Used() + 8*usableBytes())
}

// movesMessages reports whether a queue has a dead-letter queue, or a topic delivers to a queue.
func (c *fullCluster) movesMessages() bool {
	table := c.Node(1).Meta.Table()
	return slices.ContainsFunc(table.Units(), func(u meta.Unit) bool { return len(table.Destinations(u.Shard)) > 0 })
}
