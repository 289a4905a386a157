//go:build integration

package golden

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/memnet"
)

// The queues of maker.fullSite, and their set at site 2.
const (
	releasedInSnapshot = "released-first"
	releasedInLog      = "released-last"
	notReleased        = "kept"

	promotedSet api.SetID = 1024
)

// fullSite forces a failover to site 2, whose disk is full, and kills it before site 1 has returned. Each queue has a
// message that only site 1 has, and one that both sites have deleted. Site 2 has released the fork messages of one
// queue before its older snapshot, and of another between its two snapshots. It keeps those of the third.
func (m *maker) fullSite() {
	m.r.Program, m.r.Ended, m.r.Cluster, m.r.Nodes = "server", "killed", "e2e", 1
	old := m.startSite(filepath.Join(m.dir, "site1"), 1, 1, "")
	full := m.startSite(filepath.Join(m.dir, "site2"), 1, 2, "")
	m.r.Pair = &pair{Links: linkAddresses(old, full), Diverged: true}
	s := newScene(m.t, m.ctx, old.SDK(false), nil, m.r)
	s.part = "shared"
	const consumed = 20 // messages of 60,000 bytes; a release must free at least 1 MiB
	queues := []string{releasedInSnapshot, releasedInLog, notReleased}
	for _, queue := range queues {
		_, err := s.c.CreateQueue(m.ctx, queue, client.Settings{Site: client.SiteAsync})
		s.ok(err)
		for i := range consumed {
			sent := s.note(message{Place: queue, Text: fmt.Sprint(queue, " ", i), Length: 60_000})
			sent.ID, err = s.c.Queue(queue).Send(m.ctx, sent.body())
			s.ok(err)
		}
		s.send(queue, 2, 0)
	}
	old.Link(full)
	s.ok(awaitReplicated(m.ctx, addressesOf(old)))

	old.Run("site", "pause")
	s.part = "only at site 1"
	for _, queue := range queues {
		s.send(queue, 1, 0)
		got, err := s.c.Queue(queue).Receive(m.ctx, 0)
		s.ok(err)
		s.ok(s.c.Queue(queue).Delete(m.ctx, got.Handle))
	}
	old.KillAll()

	full.KillAll()
	full.Edit(full.Nodes[0], withFullDisk)
	restart(full)
	full.Run("site", "switch", "--to", "site-2", "--force", "--old-site-is-stopped", "--yes")
	s.c = full.SDK(false)
	f := &features{scene: s, servers: full}
	s.delete(s.receive(notReleased, 1, maxLock)...)
	for i, queue := range []string{releasedInSnapshot, releasedInLog} {
		s.delete(s.receive(queue, consumed, maxLock)...)
		f.awaitForkReleases(i + 1)
		f.awaitSnapshotOf(promotedSet)
	}
	m.kill(full, full.Nodes)
}

// awaitForkReleases waits until the first node has released the fork messages of n queues.
func (f *features) awaitForkReleases(n int) {
	f.ok(cluster.Eventually(time.Minute, func() error {
		if have := strings.Count(f.servers.Nodes[0].Log(), "no longer keeps the messages"); have != n {
			return fmt.Errorf("the fork messages of %d queues are released, not of %d", have, n)
		}
		return nil
	}))
}

// visitFullSite checks the data of maker.fullSite. The disks now have room, and site 1 returns. It must report every
// message that only it has, whether or not site 2 has released the fork messages of its queue.
func (v *visitor) visitFullSite() {
	old := newVisitor(v.t, v.r, filepath.Join(v.dir, "site1"))
	v.dir = filepath.Join(v.dir, "site2")
	old.clock = v.clock
	v.checkForkReleases()

	var between memnet.Network
	old.startSite(1, &between)
	v.startSite(2, &between)
	old.connect()
	v.connect()
	v.change(adminapi.ChangeLink.Path, adminapi.LinkChange{Do: adminapi.Resume})
	require.NoError(v.t, awaitReplicated(v.ctx, v.at))
	restore := &api.Reconcile{Settle: api.Restored, Kinds: []api.DiscrepancyKind{api.OnlyAtOldSite}}
	v.change(adminapi.ReconcileSites.Path, adminapi.Reconcile{Entries: restore})
	v.receive(0)
	require.Empty(v.t, v.r.Messages)
}

// checkForkReleases checks that the older snapshot has one release, and the log after it the other.
func (v *visitor) checkForkReleases() {
	keys := v.keys(storageKeyFile)
	table := read(v.t, keys, v.dirOf(1), api.ControllerSet, false).table
	unitOf := func(queue string) api.ShardID { return table.Queue(owner, queue).Shards[0].ID }
	data := v.checkReplayOf(1, promotedSet).data
	require.True(v.t, data.ForkMessagesReleased(unitOf(releasedInSnapshot)))
	require.True(v.t, data.ForkMessagesReleased(unitOf(releasedInLog)))
	require.False(v.t, data.ForkMessagesReleased(unitOf(notReleased)))
	require.NotNil(v.t, data.ForkSnapshot(unitOf(notReleased)))

	var logged []api.ShardID
	for _, entry := range read(v.t, keys, v.dirOf(1), promotedSet, true).entries {
		batch, err := command.Parse(entry)
		require.NoError(v.t, err)
		for op, ops := (command.Op{}), batch.Ops(); ops.Next(&op); {
			if c, ok := op.Call.(*api.MirrorControl); ok && c.Step == api.MirrorReleaseForkMessages {
				logged = append(logged, op.Shard)
			}
		}
	}
	require.Equal(v.t, []api.ShardID{unitOf(releasedInLog)}, logged)
}
