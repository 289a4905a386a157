package node

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/raft/transport"
)

// backupCluster gives the backup code direct access to a running cluster, bypassing the admin address.
type backupCluster struct {
	*Node
	lock      chan struct{} // held while beforeAsk runs; a channel, because waiting for a mutex would stop virtual time
	beforeAsk func()        // called before each query for the end of a set's log; calls never overlap
}

func backupSource(n *Node, beforeAsk func()) backupCluster {
	return backupCluster{n, make(chan struct{}, 1), beforeAsk}
}

func (c backupCluster) Cluster(ctx context.Context) (*backup.Cluster, error) {
	id, table := c.identity.Load(), c.meta.Table()
	out := &backup.Cluster{Name: c.opt.Cluster, ID: id.ID, Stamp: id.Stamp, Level: table.Level(), FirstBlock: id.FirstBlock, Protections: c.protections()}
	for _, s := range table.Sets() {
		out.Sets = append(out.Sets, s.ID)
	}
	return out, c.meta.Sync(ctx)
}

func (c backupCluster) Ask(ctx context.Context, id api.SetID, q *api.AskReplica) ([]byte, error) {
	if m, err := transport.Decode(q.Message); err == nil && m.Request.Kind == fetch.LogEnd {
		c.lock <- struct{}{}
		defer func() { <-c.lock }()
		c.beforeAsk()
	}
	reply, err := c.router.Do(ctx, id, api.Request{Call: q})
	switch {
	case err != nil:
		return nil, errors.Join(backup.ErrBusy, err)
	case reply.Err != nil:
		return nil, reply.Err
	case len(reply.Payload) == 0:
		return nil, set.ErrNotPinned
	}
	return reply.Payload, nil
}

// TestBackupWhileMessagesChangeSets transfers dead letters from each set to another set at every step of a backup. After the
// restore, each must exist exactly once.
func TestBackupWhileMessagesChangeSets(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const sets, moments = 3, 3*3 + 1 // three requests to each data set, and one to set 0
		m, three := newMemCluster(t), []api.NodeID{1, 2, 3}
		for _, id := range three {
			m.start(id, three, keepAudit)
		}
		m.ready()
		n := m.nodes[2]
		require.Eventually(t, func() bool {
			l, ok, err := n.upgrade.Finalize(m.timeout())
			return err == nil && ok && len(l.Behind) == 0
		}, inMemoryTimeout, time.Millisecond)
		ctx := m.timeout()
		for i := range sets {
			_, err := n.router.CreateQueue(ctx, "1", fmt.Sprint("dead", i), api.QueueSettings{})
			require.NoError(t, err)
		}
		var work []*api.Queue
		var sent []string
		for i := range sets {
			name, target := fmt.Sprint("work", i), fmt.Sprint("dead", (i+1)%sets)
			_, err := n.router.CreateQueue(ctx, "1", name, api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: target, Policy: api.PolicyReceives, MaxReceiveCount: 9}})
			require.NoError(t, err)
			q := n.meta.Table().Queue("1", name)
			require.NotEqual(t, q.Shards[0].Set, n.meta.Table().Queue("1", target).Shards[0].Set)
			work = append(work, q)
			for range moments + 1 {
				sent = append(sent, fmt.Sprint("m", len(sent)))
				_, err := n.calls().Send(ctx, "1", name, [][]byte{[]byte(sent[len(sent)-1])}, 0)
				require.NoError(t, err)
			}
		}
		moved := func(n *Node, limit time.Duration) bool { // reports whether every dead letter arrives and its source has recorded that
			wait, stop := context.WithTimeout(ctx, limit)
			defer stop()
			for _, q := range work {
				for dead := 1; dead > 0; {
					reply, err := n.router.Do(wait, q.Shards[0].Set, api.Request{Shard: q.Shards[0].ID, Call: &api.DeadList{Max: 1}})
					if wait.Err() != nil {
						return false
					}
					if err == nil && reply.Err == nil {
						dead = len(reply.Messages)
					}
					if dead > 0 {
						n.pause(nil, time.Millisecond)
					}
				}
			}
			return true
		}
		_, err := n.router.CreateQueue(ctx, "1", "deleted", api.QueueSettings{})
		require.NoError(t, err)
		deleted := n.meta.Table().Queue("1", "deleted").Shards[0]
		kills, held := 0, 0
		kill := func() {
			kills++
			if kills == 2*sets+1 { // the queue's set has been copied, and set 0 has not
				require.NoError(t, n.router.DeleteQueue(ctx, "1", "deleted"))
			}
			for _, q := range work {
				got, err := n.calls().Receive(ctx, "1", q.Name, 1, zero(), 0)
				require.NoError(t, err)
				require.Len(t, got, 1)
				_, err = n.calls().DeadLetterNow(ctx, "1", q.Name, []api.Handle{got[0].Handle}, "")
				require.NoError(t, err)
			}
			if !moved(n, 30*time.Millisecond) {
				held++
			}
		}
		place := backup.Dir(t.TempDir())
		_, err = backup.Create(ctx, backupSource(n, kill), place, backup.Options{Temp: t.TempDir()})
		require.NoError(t, err)
		require.Equal(t, moments, kills)
		require.GreaterOrEqual(t, held, sets, "messages changed sets while these were asked where they end")
		m.stop(three...)

		m.replaceDisks(1)
		require.NoError(t, vfs.MakeDirs(m.disks[1].Mount(), "full/of-others"))
		_, err = backup.Restore(ctx, place, backup.Target{FS: m.disks[1].Mount(), Dir: "full", Node: 1})
		require.ErrorContains(t, err, "full is not empty: it contains of-others")
		r, err := backup.Restore(ctx, place, backup.Target{FS: m.disks[1].Mount(), Dir: "data", Node: 1})
		require.NoError(t, err)
		require.Zero(t, r.Missing)
		n = m.start(1, []api.NodeID{1}, keepAudit)
		m.ready()
		requireAuditedOnce(t, n, "RestoreBackup")
		require.True(t, moved(n, inMemoryTimeout))
		reply, err := n.router.Do(ctx, deleted.Set, api.Request{Shard: deleted.ID, Call: &api.Status{}})
		require.NoError(t, err)
		require.NotNil(t, reply.Err, "a queue that was deleted meanwhile leaves nothing behind")
		var there []string
		for _, q := range n.meta.Table().Queues("1") {
			for {
				got, err := n.calls().Receive(ctx, "1", q.Name, 16, zero(), 0)
				require.NoError(t, err)
				if len(got) == 0 {
					break
				}
				for _, msg := range got {
					there = append(there, string(msg.Body))
				}
			}
		}
		require.ElementsMatch(t, sent, there)
	})
}

// The metadata is copied last, so it has these changes as complete, while the copies of the data sets lack them.
func TestRestoredShardsGetTheChangesMadeDuringTheBackup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m, one := newMemCluster(t), []api.NodeID{1}
		n := m.start(1, one, keepAudit)
		m.ready()
		m.awaitNewestLevel(n)
		ctx := m.timeout()
		_, err := n.router.CreateQueue(ctx, "1", "resumed", api.QueueSettings{Paused: new(true)})
		require.NoError(t, err)
		_, err = n.calls().Send(ctx, "1", "resumed", [][]byte{[]byte("m")}, 0)
		require.NoError(t, err)
		_, err = n.router.CreateTopic(ctx, "1", "news", api.TopicSettings{})
		require.NoError(t, err)

		var hook api.SubscriptionID
		untilSet0 := 2*len(n.meta.Table().DataSets()) + 1
		change := func() {
			untilSet0--
			if untilSet0 != 0 {
				return
			}
			_, err := n.router.SetQueueAttributes(ctx, "1", "resumed", api.QueueSettings{Paused: new(false)})
			require.NoError(t, err)
			_, err = n.router.CreateQueue(ctx, "1", "created", api.QueueSettings{})
			require.NoError(t, err)
			hook, err = n.router.Subscribe(ctx, "1", "news", "hook", api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("created")})
			require.NoError(t, err)
			awaitSites(t, func() bool { return len(n.meta.Table().Tasks()) == 0 })
		}
		place := backup.Dir(t.TempDir())
		_, err = backup.Create(ctx, backupSource(n, change), place, backup.Options{Temp: t.TempDir()})
		require.NoError(t, err)
		m.stop(1)

		m.restoreOn(1, place)
		n = m.start(1, one, keepAudit)
		m.ready()
		awaitSites(t, func() bool { return len(n.meta.Table().Tasks()) == 0 })
		table := n.meta.Table()
		created := table.Queue("1", "created").Shards[0]
		assert.True(t, n.hasShard(t, created.Set, created.ID), "the queue's shard")
		assert.True(t, n.hasShard(t, table.Topic("1", "news").Set, hook.Shard()), "the subscription's shard")
		got, err := n.calls().Receive(ctx, "1", "resumed", 1, zero(), 0)
		require.NoError(t, err)
		require.Len(t, got, 1, "the queue is no longer paused")
	})
}

// hasShard reports whether a set of the node's site serves the shard.
func (n *Node) hasShard(t *testing.T, set api.SetID, shard api.ShardID) bool {
	reply, err := n.router.DoHere(timeout(t), set, api.Request{Shard: shard, Call: &api.Status{}})
	require.NoError(t, err)
	return reply.Err == nil
}
