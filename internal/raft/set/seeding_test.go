package set

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/serve"
	"github.com/opencmq/cmq/internal/store"
)

// smallSnapshots returns a set that takes snapshots often, so that its logs are truncated.
func smallSnapshots(t *testing.T) *testSet {
	c := newThreeNodeSet(t)
	c.snapshots = 8 << 10
	for id := range c.members {
		c.restart(id)
	}
	return c
}

func (c *testSet) restart(id api.NodeID) {
	m := c.members[id]
	m.up = false
	require.NoError(c.t, m.st.Close())
	c.boot(id)
}

// fillUp proposes n entries of a few hundred bytes. Only every tenth is a live message.
func (c *testSet) fillUp(l *member, n int) {
	for i := range n {
		text := "dead"
		if i%10 == 0 {
			text = "live"
		}
		text = fmt.Sprintf("%s %d %0300d ", text, len(l.m.entries), i)
		c.propose(l, text+sumOf(text))
	}
}

// has checks that the replica has a local copy of every live message.
func (c *testSet) has(m *member) {
	c.t.Helper()
	for i, index := range m.m.indexes {
		if strings.HasPrefix(m.m.entries[i], "dead") {
			continue
		}
		got, err := m.st.Message(store.Ref{Index: index})
		require.NoError(c.t, err, "entry %d", index)
		require.Equal(c.t, m.m.entries[i], string(got.Body), "entry %d", index)
	}
}

func (c *testSet) requireIntact() {
	c.t.Helper()
	want := c.leader().m.entries
	for _, m := range c.members {
		if m.up {
			require.NoError(c.t, m.err)
			require.Equal(c.t, len(want), len(m.m.entries), "node %d", m.id)
			require.True(c.t, slices.Equal(want, m.m.entries), "node %d", m.id)
			c.has(m)
		}
	}
}

func TestLaggingReplicaIsSeededWhileLeaderServes(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 20)
	c.tick(2)
	c.crash(3)
	c.fillUp(l, 400)
	require.Greater(t, l.st.Log().FirstIndex(), uint64(40), "the log's beginning is gone")
	c.boot(3)
	late := c.members[3]
	asked := map[fetch.Kind]int{}
	c.lose = func(_ api.NodeID, e Envelope) bool {
		if e.Request != nil {
			asked[e.Request.Kind]++
		}
		return false
	}
	for range 60 {
		c.fillUp(l, 2)
		c.tick(1)
		if late.r.download != nil && !late.r.download.Done {
			require.Less(t, late.r.last, uint64(50), "not caught up before everything is here")
		}
	}
	c.tick(5)
	require.NotZero(t, c.seen[raftpb.MsgSnap])
	require.NotZero(t, asked[fetch.Snapshot])
	require.NotZero(t, asked[fetch.Messages], "the messages are not in the log any more")
	c.requireIntact()
}

func TestReplicaIsNotCaughtUpBeforeItsMessagesAreHere(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 20)
	c.crash(3)
	c.fillUp(l, 400)
	c.boot(3)
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.Response != nil && e.Response.Kind == fetch.Messages }
	c.tick(60)
	require.NotNil(t, c.members[3].r.download)
	require.Less(t, l.r.rn.Status().Progress[3].Match, uint64(30))
	require.Empty(t, c.members[3].r.download.Omitted)
	c.lose = nil
	c.tick(200)
	c.requireIntact()
}

// A temporary failure to create files does not mean that the disk is full, so the long backoff does not apply.
func TestSeedingIsRetriedSoonAfterOpenFailure(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 20)
	c.crash(3)
	c.fillUp(l, 400)
	c.boot(3)
	late, refused := c.members[3], 0
	late.disk.OnOp(func(op vfs.Op) error {
		if late.r.download != nil && refused == 0 && strings.Contains(op.Name, ".arc") {
			refused++
			return syscall.EMFILE
		}
		return nil
	})
	// A long download is retried less often after it has run out of space.
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.Response != nil && e.Response.Kind == fetch.Snapshot }
	c.tick(int(10 * time.Second / TickInterval))
	require.Zero(t, refused)
	c.lose = nil
	c.tick(int(10 * time.Second / TickInterval))
	require.Equal(t, 1, refused)
	c.requireIntact()
}

func TestSeedingResumesAfterRestart(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 20)
	c.crash(3)
	c.fillUp(l, 400)
	c.boot(3)
	late := c.members[3]
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.Response != nil && e.Response.Kind == fetch.Messages }
	c.tick(40)
	require.NotNil(t, late.r.download)
	require.True(t, late.r.download.Complete())
	index := late.r.download.Index
	c.restart(3)
	snapshots, messages := 0, 0
	c.lose = func(_ api.NodeID, e Envelope) bool {
		if e.Response != nil && e.Response.Kind == fetch.Snapshot {
			snapshots++
		}
		if e.Response != nil && e.Response.Kind == fetch.Messages {
			messages++
		}
		return false
	}
	c.tick(int(2*seedingTimeout/TickInterval) + 40)
	require.Equal(t, index, late.r.storage.snapshot.Index)
	require.Zero(t, snapshots, "the snapshot was downloaded already")
	require.NotZero(t, messages)
	c.requireIntact()
}

func TestSeedingContinuesUnderAnotherLeader(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 20)
	c.crash(3)
	c.fillUp(l, 400)
	c.boot(3)
	late := c.members[3]
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.Response != nil && e.Response.Kind == fetch.Messages }
	c.tick(40)
	require.True(t, late.r.download.Complete())
	c.lose = nil
	c.crash(1)
	// Node 2 is needed for a majority. Node 3 votes while it is being seeded, because it still has everything that it acknowledged.
	c.tick(400)
	next := c.leader()
	require.Equal(t, api.NodeID(2), next.id)
	c.fillUp(next, 3)
	c.tick(10)
	c.requireIntact()
	c.boot(1)
	c.tick(40)
	c.requireIntact()
}

func TestWipedReplicaIsSeededFromSnapshot(t *testing.T) {
	c := newThreeNodeSet(t)
	c.snapshots = 8 << 10
	emptyDisk := c.members[2].disk.Clone(newRand())
	for id := range c.members {
		c.restart(id)
	}
	l := c.elect(1)
	c.fillUp(l, 400)
	c.tick(2)
	c.crash(2)
	c.members[2].disk = emptyDisk
	c.boot(2)
	c.tick(200)
	c.requireIntact()
	require.NotZero(t, c.members[2].r.storage.snapshot.Index)
}

func TestPinnedSnapshotOutlivesNewerOnes(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 20)
	c.crash(3)
	c.fillUp(l, 400)
	c.boot(3)
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.Response != nil && e.Response.Kind == fetch.Snapshot }
	c.tick(10)
	require.Len(t, l.r.pins, 1)
	kept := l.r.pins[3].Index
	c.lose = nil
	for range 5 {
		c.fillUp(l, 100)
	}
	c.tick(100)
	c.requireIntact()
	require.GreaterOrEqual(t, c.members[3].r.storage.snapshot.Index, kept)
	c.tick(int(serve.PinExpiry/TickInterval) + 10)
	require.Empty(t, l.r.pins)
}

func TestIdleSetTakesPeriodicSnapshots(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.propose(l, "a")
	c.tick(650)
	require.Greater(t, l.r.storage.snapshot.Index, uint64(2))
	first := l.r.storage.snapshot.Index
	require.Equal(t, 1, l.m.snapshots)
	c.tick(650)
	require.Equal(t, first, l.r.storage.snapshot.Index)
	require.Equal(t, 2, l.m.snapshots, "both snapshots have the newest state")
	c.tick(1300)
	c.propose(c.leader(), "b")
	c.tick(2)
	c.same("a", "b")
}

func TestSeedingResumesAfterFullDisk(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 20)
	c.crash(3)
	c.fillUp(l, 400)
	c.boot(3)
	late := c.members[3]
	late.disk.SetBudget(late.disk.Used() + 4<<10)
	c.tick(60)
	require.NoError(t, late.err)
	require.Less(t, late.r.applied, uint64(50))
	late.disk.SetBudget(-1)
	c.tick(600)
	c.requireIntact()
}

// The MsgSnap is lost, and the set cannot serve until the replica is seeded. The replica's requests for the commit index must not
// count as download activity.
func TestLostMsgSnapIsResentDespiteLogEndRequests(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 20)
	c.tick(2)
	c.crash(3)
	c.fillUp(l, 400)
	c.tick(2)
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.Raft.GetType() == raftpb.MsgSnap || e.Response != nil }
	c.boot(3)
	c.tick(4)
	require.True(t, c.members[3].r.catchUp.task.Open())
	c.crash(1)
	lost := false
	c.lose = func(_ api.NodeID, e Envelope) bool {
		again := lost
		lost = lost || e.Raft.GetType() == raftpb.MsgSnap
		return lost && !again
	}
	c.tick(int((seedingTimeout + 3*time.Second) / TickInterval))
	require.True(t, lost)
	require.True(t, c.members[2].m.leading)
	c.requireIntact()
}

// A replica does not wait for the rest of a snapshot from a disconnected node if another node has a snapshot too.
func TestDownloadSwitchesSourceWhenOwnerDisconnects(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 100)
	c.tick(50)
	bad := c.members[2]
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.Response != nil && e.Response.Kind == fetch.Snapshot }
	bad.r.fence(c.clock(), 20, []api.NodeID{1, 3})
	c.tick(4)
	owner := bad.r.download.From
	require.Contains(t, []api.NodeID{1, 3}, owner)
	c.crash(owner)
	c.lose = nil
	c.tick(int(5 * time.Second / TickInterval))
	require.Nil(t, bad.r.repair)
}
