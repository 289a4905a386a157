//go:build integration

package backlog

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// circumstances are those of a single site.
var circumstances = []circumstance{
	{name: "one smaller disk", start: startWithSmallerDisk},
	{
		name: "a restart beside a smaller disk", start: startWithSmallerDisk,
		whileFilling: (*fullCluster).restartBesideFullNode, whileFull: (*fullCluster).restartNode,
	},
	{name: "a node that restarts", whileFull: (*fullCluster).restartNode},
	{
		name: "a running backup",
		whileFilling: func(c *fullCluster, producers []producer) {
			for range usableBytes() / 2 / bodySize {
				c.await("a send succeeds", producers[0])
			}
			c.startBackup()
		},
		atEnd: (*fullCluster).awaitBackup,
	},
	{name: "a backup of full disks", whileFull: (*fullCluster).backUpBesideSlowConsumer},
}

// Clients use node 1.
const (
	restartedNode api.NodeID = 2
	smallerNode   api.NodeID = 3
)

func startWithSmallerDisk(t *testing.T, size int, margin int64) *fullCluster {
	c := startFullCluster(t, size, margin)
	disk := c.Machine(smallerNode).Disk
	disk.SetBudget(disk.Used() + usableBytes()/3 + reserve + margin)
	return c
}

// restartNode crashes a node, and starts it again after its peers have noticed that.
func (c *fullCluster) restartNode() {
	c.Crash(restartedNode, vfs.KillProcess)
	<-time.After(4 * time.Second)
	c.Restart(restartedNode)
}

// restartBesideFullNode restarts a node while only the smaller disk is full.
func (c *fullCluster) restartBesideFullNode(producers []producer) {
	c.await("the smaller disk is full", func() error {
		for _, produce := range producers {
			_ = produce() // a set may be changing its leader
		}
		if c.freeBytes(smallerNode) > reserve*3/4 {
			return errors.New("it is not")
		}
		return nil
	})
	<-time.After(2 * time.Second) // for the node's next check of its disk
	c.restartNode()
	if c.failed > 0 {
		c.awaitFailed()
	}
}

// backupDuration is how long a backup takes to copy what one disk can hold. A full replica takes many snapshots meanwhile.
const backupDuration = 20 * time.Second

func (c *fullCluster) startBackup() {
	from, to := fixture.BackupSource(c.Node(1), func() {}), backup.Dir(c.T.TempDir())
	options := backup.Options{Rate: usableBytes() / int64(backupDuration.Seconds())}
	ctx, cancel := context.WithTimeout(c.ctx, nodetest.TestTimeout)
	c.backupResult = make(chan error, 1)
	go func() {
		defer close(c.backupResult)
		defer cancel()
		result, err := backup.Create(ctx, from, to, options)
		if err == nil {
			err = result.Incomplete()
		}
		c.backupResult <- err
	}()
	c.T.Cleanup(func() { <-c.backupResult })
}

func (c *fullCluster) awaitBackup() { require.NoError(c.T, <-c.backupResult, "the backup") }

// backUpBesideSlowConsumer takes the backup that an operator wants before a purge. The consumer deletes nothing, so the
// disks stay full, but its receives cause snapshots.
func (c *fullCluster) backUpBesideSlowConsumer() {
	stop := c.repeat(func() error {
		_, _ = c.sdk.Queue("q").Receive(c.ctx, 0) // the routes through a topic have no such queue
		<-time.After(time.Second)
		return nil
	})
	defer stop()
	c.startBackup()
	if len(c.IDs()) == api.DefaultReplicas {
		c.await("status names the backup", func() error {
			isFull := c.freeBytes(1) < reserve // a route's own consumer may have freed a little space
			if isFull && !strings.Contains(c.status(), "a backup holds the space") {
				return errors.New("it does not")
			}
			return nil
		})
	}
	err := <-c.backupResult
	for _, queue := range []string{"q", "dead", "other-1", "other-2", "other-3"} {
		exists := c.Node(1).Meta.Table().Queue(account, queue) != nil
		if errors.Is(err, backup.ErrNotKept) && exists && c.isBeyondHardThreshold(queue) { // no leader keeps a snapshot there
			require.ErrorContains(c.T, err, "storage.hard_free_bytes")
			return
		}
	}
	require.NoError(c.T, err, "the backup")
}
