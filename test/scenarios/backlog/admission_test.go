//go:build integration

package backlog

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// These tests show that a leader admits no messages that a majority cannot store. Such an entry would block all
// receives, deletes and purges.

// failedLogWrites is the output of a logger. It counts how often a replica had no space for an entry.
type failedLogWrites struct{ atomic.Int32 }

func (f *failedLogWrites) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "no disk space left for the log") {
		f.Add(1)
	}
	return len(line), nil
}

func (f *failedLogWrites) watch(o *node.Options) { o.Logger = slog.New(slog.NewTextHandler(f, nil)) }

// Moves are admitted down to the hard threshold, in entries of about 1 MiB. The sources have rewind windows, so the
// moves free nothing.
func TestMovesStopWhileSmallDisksCanStillStoreTheirEntries(t *testing.T) {
	const soft = 256 << 20 / 20 // the default for a disk of 256 MiB
	nodetest.Run(t, func(t *testing.T) {
		var failures failedLogWrites
		c := newFullCluster(nodetest.Start(t, 3, failures.watch, func(o *node.Options) {
			o.Storage.SoftFree = soft
			o.Storage.SegmentSize = 4 << 20
		}), 0)
		setFree := func(bytes int64) {
			for _, m := range c.Machines() {
				m.Disk.SetBudget(m.Disk.Used() + bytes)
			}
		}
		setFree(1 << 30)
		for _, team := range teams {
			c.queue(team, client.Settings{}, client.SendOptions{})
		}
		for _, team := range teams {
			send := c.queue("old-"+team, client.Settings{Rewind: new(time.Hour)}, client.SendOptions{}, team)
			for range soft / bodySize {
				require.NoError(t, send())
			}
		}
		setFree(soft)
		for _, team := range teams {
			c.must(c.sdk.Queue("old-"+team).MoveMessages(c.ctx, team, client.JobOptions{}))
		}
		c.await("the moves reach the hard threshold", func() error {
			if free := c.freeBytes(1); free > soft/2 {
				return fmt.Errorf("%d bytes are free", free)
			}
			return nil
		})
		<-time.After(10 * time.Second) // the moves would go on within this time
		require.Zero(t, failures.Load(), "entries that did not fit")

		c.drain(nil, teams...)
	})
}

// One follower has space, but its disk hangs. So every entry needs the other, whose disk fills.
func TestSendsStopBeforeTheyFillTheOnlyFollowerThatKeepsUp(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		var failures failedLogWrites
		c := newFullCluster(nodetest.Start(t, 3, smallDisks, failures.watch), 0)
		send := c.queue("q", client.Settings{}, client.SendOptions{}, "q")
		set := c.Node(1).Meta.Table().Queue(account, "q").Shards[0].Set
		require.NoError(t, send())
		leader := c.Node(1).Sets.Get(set).Host.Leader()
		slow := c.Machine(leader%3 + 1)
		small := c.Machine(slow.Addr.ID%3 + 1)
		c.sdk = c.CMQ(leader, client.WithRetries(0))
		small.Disk.SetBudget(small.Disk.Used() + reserve + 1<<20)
		c.Machine(leader).Disk.SetBudget(1 << 30)
		slow.Disk.SetBudget(1 << 30)
		heal := slow.HangDisk()

		var err error
		for sent := 0; err == nil; sent++ {
			require.Less(t, sent, 2*reserve/bodySize, "sends were not refused")
			<-time.After(pause)
			err = send()
			require.Zero(t, failures.Load(), "entries that did not fit")
		}
		require.ErrorIs(t, err, client.ErrDiskFull)

		heal()
		require.Eventually(t, func() bool { return send() == nil }, 10*time.Second, pause, "sends resume")
		c.drain(nil, "q")
	})
}

// While a set replaces a member, its entries need a majority of the old members too. Two of those are full, although a
// majority of the new members has space.
func TestSetWithTwoFullReplicasReplacesOne(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, send := replaceBesideTwoFullReplicas(t, 0)
		c.drain([]producer{send}, "q")
	})
}

// The leaving leader can hand over only to full replicas, and those would return the leadership to it.
func TestSetWithTwoFullReplicasReplacesTheThird(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, _ := replaceBesideTwoFullReplicas(t, 2)
		c.drain(nil, "q") // both full replicas remain, so sends do not resume
	})
}

// replaceBesideTwoFullReplicas fills the disks of a set's replicas 0 and 1, and drains the one at index leaving.
func replaceBesideTwoFullReplicas(t *testing.T, leaving int) (*fullCluster, producer) {
	c := newFullCluster(nodetest.Start(t, 4, smallDisks, func(o *node.Options) { o.Balance = false }), 0)
	send := c.queue("q", client.Settings{FIFO: new(true)}, client.SendOptions{}, "q")
	require.NoError(t, send())
	set := c.Node(1).Meta.Table().Queue(account, "q").Shards[0].Set
	replicas := func() []api.NodeID { return c.Node(1).Meta.Table().Set(set).Replicas }
	old := slices.Sorted(slices.Values(replicas()))
	slices.Reverse(old) // node 1, which serves the test's requests, keeps its space
	for _, m := range c.Machines(old[:2]...) {
		m.Disk.SetBudget(m.Disk.Used() + reserve/8)
	}
	nodetest.Await(t, func() bool { return errors.Is(send(), client.ErrDiskFull) })

	c.must(adminapi.ChangeNode.Call(c.ctx, c.Admin(1), &adminapi.NodeChange{Do: "drain", Node: old[leaving]}))
	nodetest.Await(t, func() bool { return !slices.Contains(replicas(), old[leaving]) })
	return c, send
}
