package replicas

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// TestBackupWhileMessagesChangeSets transfers dead letters from each set to another set at every step of a backup. After the
// restore, each must exist exactly once.
func TestBackupWhileMessagesChangeSets(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const sets, moments = 3, 3*3 + 1 // three requests to each data set, and one to set 0
		m, three := nodetest.New(t), []api.NodeID{1, 2, 3}
		for _, id := range three {
			m.StartNode(id, three, fixture.KeepAudit)
		}
		m.AwaitReady()
		n := m.Node(2)
		require.Eventually(t, func() bool {
			l, ok, err := n.Upgrade.Finalize(m.Context())
			return err == nil && ok && len(l.Behind) == 0
		}, nodetest.StepTimeout, time.Millisecond)
		ctx := m.Context()
		for i := range sets {
			_, err := n.Router.CreateQueue(ctx, "1", fmt.Sprint("dead", i), api.QueueSettings{})
			require.NoError(t, err)
		}
		var work []*api.Queue
		var sent []string
		for i := range sets {
			name, target := fmt.Sprint("work", i), fmt.Sprint("dead", (i+1)%sets)
			_, err := n.Router.CreateQueue(ctx, "1", name, api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: target, Policy: api.PolicyReceives, MaxReceiveCount: 9}})
			require.NoError(t, err)
			q := n.Meta.Table().Queue("1", name)
			require.NotEqual(t, q.Shards[0].Set, n.Meta.Table().Queue("1", target).Shards[0].Set)
			work = append(work, q)
			for range moments + 1 {
				sent = append(sent, fmt.Sprint("m", len(sent)))
				_, err := n.Calls().Send(ctx, "1", name, [][]byte{[]byte(sent[len(sent)-1])}, 0)
				require.NoError(t, err)
			}
		}
		moved := func(n *nodetest.Node, limit time.Duration) bool { // reports whether every dead letter arrives and its source has recorded that
			wait, stop := context.WithTimeout(ctx, limit)
			defer stop()
			for _, q := range work {
				for dead := 1; dead > 0; {
					reply, err := n.Router.Do(wait, q.Shards[0].Set, api.Request{Shard: q.Shards[0].ID, Call: &api.TransferList{Max: 1}})
					if wait.Err() != nil {
						return false
					}
					if err == nil && reply.Err == nil {
						dead = len(reply.Messages)
					}
					if dead > 0 {
						<-time.After(time.Millisecond)
					}
				}
			}
			return true
		}
		_, err := n.Router.CreateQueue(ctx, "1", "deleted", api.QueueSettings{})
		require.NoError(t, err)
		deleted := n.Meta.Table().Queue("1", "deleted").Shards[0]
		kills, held := 0, 0
		kill := func() {
			kills++
			if kills == 2*sets+1 { // the queue's set has been copied, and set 0 has not
				require.NoError(t, n.Router.DeleteQueue(ctx, "1", "deleted"))
			}
			for _, q := range work {
				got, err := n.Calls().Receive(ctx, "1", q.Name, 1, new(time.Duration), 0)
				require.NoError(t, err)
				require.Len(t, got, 1)
				_, err = n.Calls().DeadLetterNow(ctx, "1", q.Name, []api.Handle{got[0].Handle}, "")
				require.NoError(t, err)
			}
			if !moved(n, 30*time.Millisecond) {
				held++
			}
		}
		place := backup.Dir(t.TempDir())
		_, err = backup.Create(ctx, fixture.BackupSource(n, kill), place, backup.Options{})
		require.NoError(t, err)
		require.Equal(t, moments, kills)
		require.GreaterOrEqual(t, held, sets, "messages changed sets while these were asked where they end")
		m.Stop(three...)

		m.EmptyDisks(1)
		require.NoError(t, vfs.MakeDirs(m.Machine(1).Disk.Mount(), "full/of-others"))
		_, err = backup.Restore(ctx, place, backup.Target{FS: m.Machine(1).Disk.Mount(), Dir: "full", Node: 1})
		require.ErrorContains(t, err, "full is not empty: it contains of-others")
		r, err := backup.Restore(ctx, place, backup.Target{FS: m.Machine(1).Disk.Mount(), Dir: "data", Node: 1})
		require.NoError(t, err)
		require.Zero(t, r.Missing)
		n = m.StartNode(1, []api.NodeID{1}, nodetest.WithoutPeers, fixture.KeepAudit)
		m.AwaitReady()
		fixture.RequireAuditedOnce(t, n, "RestoreBackup")
		require.True(t, moved(n, nodetest.StepTimeout))
		reply, err := n.Router.Do(ctx, deleted.Set, api.Request{Shard: deleted.ID, Call: &api.Status{}})
		require.NoError(t, err)
		require.NotNil(t, reply.Err, "a queue that was deleted meanwhile leaves nothing behind")
		var there []string
		for _, q := range n.Meta.Table().Queues("1") {
			for {
				got, err := n.Calls().Receive(ctx, "1", q.Name, 16, new(time.Duration), 0)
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
	nodetest.Run(t, func(t *testing.T) {
		m, one := nodetest.New(t), []api.NodeID{1}
		n := m.StartNode(1, one, nodetest.WithoutPeers, fixture.KeepAudit)
		m.AwaitReady()
		awaitNewestLevel(m, n)
		ctx := m.Context()
		_, err := n.Router.CreateQueue(ctx, "1", "resumed", api.QueueSettings{Paused: new(true)})
		require.NoError(t, err)
		_, err = n.Calls().Send(ctx, "1", "resumed", [][]byte{[]byte("m")}, 0)
		require.NoError(t, err)
		_, err = n.Router.CreateTopic(ctx, "1", "news", api.TopicSettings{})
		require.NoError(t, err)

		var hook api.SubscriptionID
		untilSet0 := 2*len(n.Meta.Table().DataSets()) + 1
		change := func() {
			untilSet0--
			if untilSet0 != 0 {
				return
			}
			_, err := n.Router.SetQueueAttributes(ctx, "1", "resumed", api.QueueSettings{Paused: new(false)})
			require.NoError(t, err)
			_, err = n.Router.CreateQueue(ctx, "1", "created", api.QueueSettings{})
			require.NoError(t, err)
			hook, err = n.Router.Subscribe(ctx, "1", "news", "hook", api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("created")})
			require.NoError(t, err)
			nodetest.Await(t, func() bool { return len(n.Meta.Table().Tasks()) == 0 })
		}
		place := backup.Dir(t.TempDir())
		_, err = backup.Create(ctx, fixture.BackupSource(n, change), place, backup.Options{})
		require.NoError(t, err)
		m.Stop(1)

		restoreOn(m, 1, place)
		n = m.StartNode(1, one, nodetest.WithoutPeers, fixture.KeepAudit)
		m.AwaitReady()
		nodetest.Await(t, func() bool { return len(n.Meta.Table().Tasks()) == 0 })
		table := n.Meta.Table()
		created := table.Queue("1", "created").Shards[0]
		assert.True(t, fixture.HasShard(t, n, created.Set, created.ID), "the queue's shard")
		assert.True(t, fixture.HasShard(t, n, table.Topic("1", "news").Set, hook.Shard()), "the subscription's shard")
		got, err := n.Calls().Receive(ctx, "1", "resumed", 1, new(time.Duration), 0)
		require.NoError(t, err)
		require.Len(t, got, 1, "the queue is no longer paused")
	})
}
