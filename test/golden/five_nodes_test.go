//go:build integration

package golden

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/cluster"
)

func (m *maker) fiveNodes(config string) *features {
	m.r.Program, m.r.Ended, m.r.Cluster, m.r.Nodes = "server", "killed", "e2e", 5
	c := m.startSite(m.dir, 5, 1, config)
	f := &features{scene: newScene(m.t, m.ctx, c.SDK(false), nil, m.r), servers: c}
	f.part = "first"
	return f
}

// killAfterSnapshot waits for a snapshot of the first node's metadata, records the responses, and kills the nodes.
func (m *maker) killAfterSnapshot(f *features, running []*cluster.Node) {
	f.awaitMetadataSnapshot()
	for i := range m.r.Queries {
		recordResponse(m.ctx, m.t, &m.r.Queries[i], f.at())
	}
	m.kill(f.servers, running)
}

func (m *maker) kill(c *cluster.Cluster, nodes []*cluster.Node) {
	m.r.Time = time.Now().UnixMilli()
	for _, n := range nodes {
		c.Doom(n)
	}
	for _, n := range nodes {
		n.Ended()
	}
}

// replicaAt returns a node's replica of a set, or nil.
func (f *features) replicaAt(n *cluster.Node, set api.SetID) *adminapi.Set {
	state, err := callAdmin[adminapi.State](f.ctx, addresses{admin: n.Admin}, adminapi.GetState.Path, nil)
	f.ok(err)
	for _, replica := range state.Sets {
		if replica.Set == set {
			return &replica
		}
	}
	return nil
}

func (f *features) awaitMetadataSnapshot() { f.awaitSnapshotOf(api.ControllerSet) }

// awaitSnapshotOf waits until the first node has a snapshot with all that the set has committed by now.
func (f *features) awaitSnapshotOf(set api.SetID) {
	want := f.replicaAt(f.servers.Nodes[0], set).Committed
	f.ok(cluster.Eventually(3*time.Minute, func() error {
		if have := f.replicaAt(f.servers.Nodes[0], set).Snapshot; have < want {
			return fmt.Errorf("the newest snapshot of set %d is of entry %d, not of %d", set, have, want)
		}
		return nil
	}))
}

// fiveReplicas takes a cluster from three replicas of each set to five, and kills it. From level 6 on,
// both metadata snapshots and the log between them have the discards of a retired shard.
func (m *maker) fiveReplicas() {
	f := m.fiveNodes("")
	queue := f.createQueue("copied", client.Settings{})
	f.send(queue, 3, 0)
	f.receive(queue, 1, maxLock)
	level6 := levelOf(m.r.Release) >= api.Level6
	if level6 {
		f.retiredDiscards()
	}
	f.awaitMetadataSnapshot()
	f.run("cluster replicas 5")
	f.part = "second"
	f.send(queue, 3, 0)
	if level6 {
		f.retiredDiscards()
	}
	f.add(query{Path: adminapi.ListNodes.Path, Only: "replicas"}, "5")
	f.add(query{Path: adminapi.ListNodes.Path + "?copies=true", Only: "copies", Awaited: true},
		`"0":5,"1":5,"2":5,"3":5,"4":5,"5":5`)
	m.killAfterSnapshot(f, f.servers.Nodes)
}

// The queues of maker.lostSet.
const continuedQueue, purgedQueue = "continued-first", "purged-first"

// lostSet kills the majority of a set with two queues, which then continue in spare shards. Release 0.5.0 also accepts
// a purge of one queue, and defers it. Finally the killed nodes run alone, and accept messages without knowing of it.
func (m *maker) lostSet() {
	f := m.fiveNodes("")
	f.createQueue("continued", client.Settings{})
	f.createQueue("purged", client.Settings{})
	set := api.SetID(cluster.SetOf(m.t, f.send(continuedQueue, 2, 0)[0].ID))
	f.run("queue move %s --to %d --copy", purgedQueue, set)
	f.send(purgedQueue, 2, 0)
	f.awaitMetadataSnapshot()

	var lost, running []*cluster.Node
	for _, n := range slices.Backward(f.servers.Nodes) {
		if len(lost) < 2 && f.replicaAt(n, set) != nil {
			lost = append(lost, n)
		} else {
			running = append(running, n)
		}
	}
	m.kill(f.servers, lost)
	state := query{Path: adminapi.GetState.Path, Only: "lostSets", wanted: []string{fmt.Sprintf(`"set":%d`, set)}}
	recordResponse(m.ctx, m.t, &state, f.at())
	if m.r.Release == "0.5.0" {
		f.aws("sqs PurgeQueue", "QueueUrl", purgedQueue)
		m.r.PendingPurge = true
	}
	f.part = "in the spare shard"
	f.send(continuedQueue, 2, 0)
	f.receive(continuedQueue, 1, maxLock)
	f.send(purgedQueue, 2, 0)
	m.killAfterSnapshot(f, running)

	for _, n := range lost {
		f.servers.Start(n)
	}
	f.c, f.part = f.servers.Client(lost[0].ID-1, false), "on the lost set"
	f.awaitActive(purgedQueue, 2)
	f.send(purgedQueue, 2, 0)
	f.awaitActive(purgedQueue, 4)
	m.kill(f.servers, lost)
	m.r.LostSet = set
}

// fullDisk runs five nodes, of which one has a full disk, and kills them. The metadata lists its sets as nearly full.
func (m *maker) fullDisk() {
	f := m.fiveNodes("cluster.balance: \"off\"\n")
	for i := range f.servers.Nodes { // one queue for each set
		f.send(f.createQueue(fmt.Sprint("stored", i), client.Settings{}), 2, 0)
	}
	f.awaitMetadataSnapshot()
	full := f.servers.Nodes[4]
	f.servers.Kill(full)
	f.servers.Edit(full, withFullDisk)
	f.servers.Start(full)
	f.servers.WaitReady(full)
	f.ok(cluster.Eventually(3*time.Minute, func() error {
		for _, n := range f.servers.Nodes {
			if strings.Contains(n.Log(), "the list of nearly full replica sets has changed") {
				return nil
			}
		}
		return fmt.Errorf("the sets of node %d are not listed as nearly full", full.ID)
	}))
	f.part = "second"
	for i := range f.servers.Nodes {
		sent := f.send(f.createQueue(fmt.Sprint("placed", i), client.Settings{}), 1, 0)
		require.Nil(m.t, f.replicaAt(full, api.SetID(cluster.SetOf(m.t, sent[0].ID))), "a new queue avoids the full disk")
	}
	m.killAfterSnapshot(f, f.servers.Nodes)
}

// withFullDisk changes a node's configuration so that any disk is beyond the soft threshold.
func withFullDisk(yaml string) string {
	thresholds := fmt.Sprintf("storage: {soft_free_bytes: %d, hard_free_bytes: 1, ", 1<<50)
	return strings.Replace(yaml, "storage: {", thresholds, 1)
}

// visitFiveNodes checks the data of maker.fiveReplicas, maker.lostSet and maker.fullDisk.
func (v *visitor) visitFiveNodes() {
	table := v.checkReplayOf(1, api.ControllerSet).table
	if v.r.LostSet != 0 {
		require.NotNil(v.t, table.LostSet(v.r.LostSet))
		require.Equal(v.t, v.r.PendingPurge, table.Queue(owner, purgedQueue).Attributes.PurgedBefore > 0)
		for _, name := range []string{continuedQueue, purgedQueue} {
			isSpare := func(s api.Shard) bool { return s.ID.IsSpare() }
			require.True(v.t, slices.ContainsFunc(table.Queue(owner, name).Shards, isSpare), name)
		}
	}
	v.start(v.r.Time + 1000)
	v.checkTasks() // waits until the metadata has reached every shard
	v.checkRecord()
}
