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
	"github.com/opencmq/cmq/internal/store"
)

// checkSpace reports the disk's space level to the replica, as the node does. The thresholds are scaled to the small disk.
func (m *member) checkSpace(t *testing.T) {
	space, err := m.fs.Space("/")
	require.NoError(t, err)
	level := SpaceOK
	switch {
	case space.Free < 8<<10:
		level = SpaceHard
	case space.Free < 32<<10:
		level = SpaceSoft
	}
	m.r.SetSpace(level)
}

// tickCheckingSpace is like tick, and also checks one member's disk space.
func (c *testSet) tickCheckingSpace(m *member, n int) {
	for range n {
		c.tick(1)
		m.checkSpace(c.t)
	}
}

// The data no longer fits on the smallest disk, so that replica waits while the others continue. After most messages are deleted,
// the remaining ones fit, but the log written meanwhile does not.
func TestFullReplicaCatchesUpFromSnapshot(t *testing.T) {
	c := smallSnapshots(t)
	l, small := c.elect(1), c.members[3]
	c.fillUp(l, 20)
	small.r.files.RequestSnapshots(1) // also creates the ballast
	c.tick(4)
	small.disk.SetBudget(small.disk.Used() + 100<<10)
	for i := range 600 {
		text := fmt.Sprintf("live %d %0300d ", i, i)
		c.propose(l, text+sumOf(text))
		if i%10 == 0 {
			c.tickCheckingSpace(small, 1)
		}
	}
	require.Len(t, l.m.entries, 620)
	require.Less(t, len(small.m.entries), 500)
	c.tickCheckingSpace(small, 1000)
	require.Less(t, len(small.m.entries), 500, "there is no room for all of it")
	require.Equal(t, SpaceOK, l.m.space)

	c.propose(l, "clear")
	c.tickCheckingSpace(small, 600)
	c.requireIntact()
	require.Equal(t, SpaceOK, small.r.disks.local, "what is dead is gone")
	c.fillUp(l, 20)
	c.requireIntact()
}

// A leader retains its log for a lagging replica, unless its own disk is low on space. One full disk must not fill the others.
func TestFullLeaderKeepsNoLogForLaggingReplica(t *testing.T) {
	for _, level := range []Space{SpaceOK, SpaceSoft} {
		c := smallSnapshots(t)
		l := c.elect(1)
		l.r.cfg.KeepLag = 1 << 30
		c.fillUp(l, 20)
		c.crash(3)
		l.r.SetSpace(level)
		c.members[2].r.SetSpace(level)
		c.fillUp(l, 300)
		l.r.files.RequestSnapshots(2)
		c.tick(4)
		require.Equal(t, level == SpaceOK, l.st.Log().FirstIndex() < 30, "%v: the log begins at %d", level, l.st.Log().FirstIndex())
	}
}

// isolate partitions a member from the others in both directions, or reconnects it.
func (c *testSet) isolate(m *member, isolated bool) {
	for _, id := range c.voters {
		c.partitioned[[2]api.NodeID{m.id, id}], c.partitioned[[2]api.NodeID{id, m.id}] = isolated, isolated
	}
}

// diverge makes a member store entries that are never committed, while the others commit different entries at those indexes.
func (c *testSet) diverge(id api.NodeID) (l, stale *member) {
	stale = c.elect(id)
	c.fillUp(stale, 20)
	c.tick(2)
	c.crash(id)
	for i := range 10 {
		c.appendTo(id, stale.r.term, fmt.Sprintf("live %d, never confirmed", i))
	}
	c.boot(id)
	c.isolate(stale, true)
	c.tick(60)
	l = c.leader()
	for i := range 15 {
		c.propose(l, fmt.Sprintf("live %d, confirmed", i))
	}
	return l, stale
}

// Entries that wait for a full disk may be known to be committed, while the log still has uncommitted entries at those indexes.
func TestSnapshotInstallWithStaleEntries(t *testing.T) {
	c := smallSnapshots(t)
	_, small := c.diverge(3)
	small.r.SetSpace(SpaceHard)
	c.isolate(small, false)
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.Raft.GetType() == raftpb.MsgApp }
	c.tick(2)
	c.lose = nil // it has received the hint that the set does not need it
	c.tick(int(2 * (stuckTimeout + 5*time.Second) / TickInterval))
	c.requireIntact()
}

// A replica does not serve a message from an entry that may be uncommitted.
func TestUncommittedMessagesAreNotServed(t *testing.T) {
	c := newThreeNodeSet(t)
	l, _ := c.diverge(3)
	c.isolate(c.members[3], false)
	c.lose = func(from api.NodeID, e Envelope) bool {
		return e.Raft != nil && (from == 3 || e.To == 3) || from != 3 && e.Response != nil
	}
	for _, run := range l.m.living()[10:] {
		l.r.FetchMessages([]store.Ref{{Index: run.Index}}, func(found []store.Message, _ error) {
			for _, m := range found {
				require.NotContains(t, string(m.Body), "never")
			}
		})
		c.tick(100)
	}
}

// A replica that has space but lags, or whose disk hangs, acknowledges no new entries. The full replica must keep appending
// meanwhile.
func TestFullReplicaIsNeededWhileAnotherLags(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.members[3].r.SetSpace(SpaceHard)
	c.tick(10)
	c.propose(l, "a")
	require.Equal(t, []string{"a"}, l.m.entries)
	require.Empty(t, c.members[3].m.entries, "it is spared")
	c.hold[2] = true
	c.propose(l, "b")
	c.tick(3 * int(peerTimeout/TickInterval))
	require.Equal(t, []string{"a", "b"}, l.m.entries)
	require.Equal(t, SpaceHard, l.m.space, "its remaining space is for receives and deletes")
	c.hold[2] = false
	c.tick(10)
	c.propose(l, "c")
	c.tick(10)
	require.Equal(t, []string{"a", "b", "c"}, c.members[2].m.entries)
	require.Equal(t, []string{"a", "b"}, c.members[3].m.entries, "it is spared again")
	require.Equal(t, SpaceOK, l.m.space)
}

// A full replica that is up to date requests nothing, and work that needs no space is not deferred.
func TestUpToDateFullReplicaRequestsNothing(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 20)
	c.lose = func(_ api.NodeID, e Envelope) bool {
		return e.To == 3 && e.Raft != nil && len(e.Raft.GetEntries()) == 0
	}
	c.fillUp(l, 1)
	c.members[3].r.SetSpace(SpaceHard) // before it learns that the last entry is committed
	asked := false
	c.lose = func(from api.NodeID, e Envelope) bool {
		asked = asked || from == 3 && e.Request != nil && e.Request.Kind == fetch.Manifest
		return false
	}
	c.tick(2 * int(stuckTimeout/TickInterval))
	require.False(t, asked)
	require.Zero(t, c.members[3].r.stuckSince)
	c.requireIntact()
}

// Space is freed before the download ends. The replica continues from the log and does not leave Raft.
func TestSpaceFreedBeforeDownloadEnds(t *testing.T) {
	c := smallSnapshots(t)
	l, small := c.elect(1), c.members[3]
	small.r.SetSpace(SpaceHard)
	c.tick(10)
	c.fillUp(l, 5)
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.Response != nil && e.Response.Kind == fetch.Snapshot }
	c.tick(int((stuckTimeout + time.Second) / TickInterval))
	require.NotNil(t, small.r.download)
	small.r.SetSpace(SpaceOK)
	c.tick(10)
	require.Equal(t, l.m.entries, small.m.entries)
	c.lose = nil
	generation := small.r.generation
	c.tick(100)
	require.Nil(t, small.r.download)
	require.Equal(t, generation, small.r.generation)
	c.requireIntact()
}

// Another set on the node may use up the space during the installation of a snapshot. The replica then keeps its state and retries.
func TestSnapshotInstallRunsOutOfSpace(t *testing.T) {
	for name, part := range map[string]string{"image": ".image", "log": ".seg", "root": "MANIFEST"} {
		for _, lags := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, lags %v", name, lags), func(t *testing.T) {
				c := smallSnapshots(t)
				l, small := c.elect(1), c.members[3]
				c.fillUp(l, 20)
				c.tick(10)
				if lags { // it needs a snapshot because the leader's log is truncated
					c.crash(3)
					c.fillUp(l, 400)
					c.boot(3)
				} else {
					small.r.SetSpace(SpaceHard)
					c.tick(10)
					c.fillUp(l, 20)
				}
				refused := 0
				small.disk.OnOp(func(op vfs.Op) error {
					download := small.r.download
					if download != nil && download.installing && refused < 2 && op.Kind.Changes() && strings.Contains(op.Name, part) && !strings.HasSuffix(op.Name, ".part") {
						refused++
						return syscall.ENOSPC
					}
					return nil
				})
				c.tick(int(4 * stuckTimeout / TickInterval))
				require.Equal(t, 2, refused)
				require.NoError(t, small.err)
				small.r.SetSpace(SpaceOK)
				c.tick(100)
				c.requireIntact()
			})
		}
	}
}

// The disk had space for a while, so the replica is now ahead of the snapshot that it was downloading. It keeps its own state.
func TestDownloadIsOvertakenByTheLog(t *testing.T) {
	c := smallSnapshots(t)
	l, small := c.elect(1), c.members[3]
	small.r.SetSpace(SpaceHard)
	c.tick(10)
	c.fillUp(l, 5)
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.Response != nil && e.Response.Kind == fetch.Snapshot }
	c.tick(int((stuckTimeout + time.Second) / TickInterval))
	fetched := small.r.download
	require.NotNil(t, fetched)
	small.r.SetSpace(SpaceOK)
	c.fillUp(l, 300)
	c.tick(10)
	require.Greater(t, small.st.Log().FirstIndex(), fetched.Index+1, "the log does not continue that state any more")
	small.r.SetSpace(SpaceHard)
	c.tick(10)
	c.fillUp(l, 5)
	c.tick(2)
	require.Same(t, fetched, small.r.download)
	c.lose = nil
	c.tick(40)
	require.NoError(t, small.err)
	require.Greater(t, len(small.m.entries), 300)
	small.r.SetSpace(SpaceOK)
	c.tick(40)
	c.requireIntact()
}

// Startup copies the last log write. That must fit on a full disk, however many entries the replica had to catch up on.
func TestStartOnAFullDiskAfterCatchingUp(t *testing.T) {
	c := newThreeNodeSet(t)
	c.segment = map[api.NodeID]int64{3: 256 << 10}
	c.crash(3)
	c.boot(3)
	l, late := c.elect(1), c.members[3]
	entry := strings.Repeat("e", 4000) + sumOf(strings.Repeat("e", 4000))
	c.propose(l, slices.Repeat([]string{entry}, 5)...) // the large segment begins
	for late.st.MakeRoom(false) {
	}
	late.disk.SetBudget(late.disk.Used())
	c.hold[3] = true
	c.propose(l, slices.Repeat([]string{entry}, 50)...)
	c.hold[3] = false
	c.tick(3)
	require.Equal(t, 55, len(late.m.entries))
	c.crash(3)
	c.boot(3)
	c.tick(20)
	require.Equal(t, 55, len(late.m.entries))
}
