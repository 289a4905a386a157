package set

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/raft/repair"
	"github.com/opencmq/cmq/internal/raft/serve"
	"github.com/opencmq/cmq/internal/store/segment"
)

func TestDamagedReplicaIsRepairedBeforeItTakesPart(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.fillUp(l, 100)
	c.tick(2)
	c.crash(2)
	c.fillUp(l, 20)
	c.bootDamaged(2, span{lo: 30, hi: 35}, span{lo: 60, hi: 61})
	c.members[2].m.leading = false
	require.NotNil(t, c.members[2].r.repair)
	c.requireNotVoting(2)
	c.tick(10)
	require.Nil(t, c.members[2].r.repair)
	c.tick(10)
	c.requireIntact()
}

func TestDifferentDamageOnEveryReplicaIsRepairedWithoutLeader(t *testing.T) {
	rows := map[string]map[api.NodeID][]span{
		"two":           {1: {{lo: 20, hi: 30}}, 2: {{lo: 50, hi: 60}}},
		"three":         {1: {{lo: 20, hi: 30}}, 2: {{lo: 50, hi: 60}}, 3: {{lo: 80, hi: 81}}},
		"beside":        {1: {{lo: 20, hi: 30}}, 2: {{lo: 30, hi: 40}}, 3: {{lo: 40, hi: 50}}},
		"overlapping":   {1: {{lo: 20, hi: 30}}, 2: {{lo: 25, hi: 35}}, 3: {{lo: 32, hi: 50}}},
		"all over":      {1: {{lo: 20, hi: 22}, {lo: 40, hi: 50}}, 2: {{lo: 22, hi: 24}, {lo: 60, hi: 70}}, 3: {{lo: 24, hi: 26}}},
		"interleaved":   {1: {{lo: 20, hi: 21}, {lo: 23, hi: 24}}, 2: {{lo: 21, hi: 22}, {lo: 24, hi: 25}}, 3: {{lo: 22, hi: 23}, {lo: 25, hi: 26}}},
		"two have more": {1: {{lo: 5, hi: 90}}, 2: {{lo: 5, hi: 90}}},
	}
	for name, row := range rows {
		t.Run(name, func(t *testing.T) {
			c := newThreeNodeSet(t)
			l := c.elect(1)
			c.fillUp(l, 100)
			c.tick(2)
			want := l.m.entries
			for id := range c.members {
				c.crash(id)
			}
			for _, id := range []api.NodeID{1, 2, 3} {
				c.bootDamaged(id, row[id]...)
				if len(row[id]) > 0 {
					require.NotNil(t, c.members[id].r.repair)
					c.requireNotVoting(id)
				}
			}
			c.tick(100)
			for _, m := range c.members {
				require.Nil(t, m.r.repair, "node %d", m.id)
			}
			require.Equal(t, want, c.leader().m.entries)
			c.fillUp(c.leader(), 5)
			c.tick(5)
			c.requireIntact()
		})
	}
}

func TestEntryThatIsLostEverywhereIsWaitedFor(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.fillUp(l, 100)
	c.tick(2)
	for id := range c.members {
		c.crash(id)
	}
	for _, id := range []api.NodeID{1, 2, 3} {
		c.bootDamaged(id, span{lo: 50, hi: 51})
	}
	c.tick(200)
	for _, m := range c.members {
		require.NoError(t, m.err)
		require.NotNil(t, m.r.repair, "nobody pretends that there was nothing")
	}
}

func TestCompactedEntriesAreReplacedBySnapshot(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 100)
	c.tick(2)
	c.crash(2)
	c.fillUp(l, 1000)
	require.Greater(t, l.st.Log().FirstIndex(), uint64(110))
	lo := c.members[2].m.index - 20
	c.bootDamaged(2, span{lo: lo, hi: lo + 5})
	c.tick(200)
	require.Nil(t, c.members[2].r.repair)
	c.tick(1000) // the scrubber finds the damage that moved to the archive
	c.requireIntact()
}

func TestDamageAtRunTimeIsRepaired(t *testing.T) {
	for name, id := range map[string]api.NodeID{"follower": 2, "leader": 1} {
		t.Run(name, func(t *testing.T) {
			c := newThreeNodeSet(t)
			l := c.elect(1)
			c.fillUp(l, 200)
			c.tick(2)
			m := c.members[id]
			c.corruptEntries(m, m.fs, span{lo: 32, hi: 35})
			m.r.files.Suspect(33)
			c.tick(2)
			require.Equal(t, 1, m.r.generation, "raft was stopped")
			c.tick(100)
			require.Nil(t, m.r.repair)
			require.Empty(t, m.st.Log().Holes())
			c.fillUp(c.leader(), 20)
			c.tick(5)
			c.requireIntact()
		})
	}
}

func TestDamageFoundByRaftIsRepaired(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.fillUp(l, 200)
	c.tick(2)
	c.crash(3)
	c.fillUp(l, 100)
	// The leader needs the entry for the follower that comes back, and finds it unreadable.
	c.corruptEntries(l, l.fs, span{lo: 210, hi: 212})
	c.boot(3)
	c.tick(100)
	require.Equal(t, 1, l.r.generation)
	require.Nil(t, l.r.repair)
	c.fillUp(c.leader(), 5)
	c.tick(5)
	c.requireIntact()
}

func TestReplicaWithUnknownVoteGetsHigherTerm(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	c.fillUp(l, 10)
	c.tick(2)
	c.crash(2)
	m := c.members[2]
	info, err := m.disk.Mount().Stat("set/hardstate")
	require.NoError(t, err)
	require.NoError(t, m.disk.Corrupt("/set/hardstate", 0, int(info.Size), func(p []byte) { clear(p) }))
	c.boot(2)
	require.NotNil(t, m.r.repair)
	require.True(t, m.r.repair.VoteUnknown)
	c.partitioned[[2]api.NodeID{2, 3}] = true
	c.requireNotVoting(2)
	c.tick(100)
	require.NotNil(t, m.r.repair, "not all voters were heard")
	clear(c.partitioned)
	c.tick(40)
	require.Nil(t, m.r.repair)
	require.GreaterOrEqual(t, m.r.term, uint64(repair.TermIncrement))
	c.tick(60)
	c.fillUp(c.leader(), 5)
	c.tick(5)
	c.requireIntact()
}

// Both snapshots cover the whole lost log, so its entries are not needed again. The messages in those entries are.
func TestMessagesOfLostLogAreFetchedAfterRepair(t *testing.T) {
	c := newThreeNodeSet(t)
	c.fillUp(c.elect(1), 20)
	m := c.members[2]
	m.r.files.RequestSnapshots(maintain.KeptSnapshots)
	c.tick(2)
	c.crash(2)
	c.removeFiles(2, ".seg")
	c.boot(2)
	require.NotNil(t, m.r.repair)
	require.NotEmpty(t, m.lost())
	c.tick(40)
	require.Nil(t, m.r.repair)
	require.Less(t, c.now, 30*time.Second, "no snapshot is due yet")
	c.requireIntact()
}

func TestDamagedOnlyReplicaReportsError(t *testing.T) {
	c := newThreeNodeSet(t)
	m := c.members[1]
	m.r.conf = &raftpb.ConfState{Voters: []uint64{1}}
	m.r.repair = nil
	m.r.repairDamage(&segment.DamageError{File: "0000000001.seg"})
	require.ErrorContains(t, m.r.failed, "only replica")
}

// requireNotVoting checks that a replica in repair does not vote, acknowledge or lead.
func (c *testSet) requireNotVoting(id api.NodeID) {
	before := c.lose
	c.lose = func(from api.NodeID, e Envelope) bool {
		if from == id && e.Raft != nil {
			require.Nil(c.t, c.members[id].r.repair, "node %d says %v in repair", id, e.Raft.GetType())
		}
		return before != nil && before(from, e)
	}
}

func TestReplicaWithoutSnapshotDownloadsOne(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 300)
	c.tick(2)
	c.crash(2)
	m := c.members[2]
	snapshots := 0
	for _, name := range m.disk.Files() {
		if strings.HasSuffix(name, ".image") {
			snapshots++
			require.NoError(t, m.disk.Flip(name, 200, 2))
		}
	}
	require.Equal(t, 2, snapshots)
	c.fillUp(l, 10)
	c.boot(2)
	require.NotNil(t, m.r.repair)
	c.requireNotVoting(2)
	c.tick(60)
	require.Nil(t, m.r.repair)
	c.requireIntact()
}

func TestOneDamagedSnapshotIsReplaced(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 300)
	c.tick(2)
	c.crash(2)
	m := c.members[2]
	last := ""
	for _, name := range m.disk.Files() {
		if strings.HasSuffix(name, ".image") {
			last = name
		}
	}
	require.NoError(t, m.disk.Flip(last, 200, 2))
	c.boot(2)
	require.Nil(t, m.r.repair)
	require.NotEmpty(t, m.st.Damage())
	c.tick(650) // the remaining snapshot is replaced too, when the next one is due
	require.NotContains(t, m.disk.Files(), last)
	c.requireIntact()
}

func TestOlderCopyStaysInRepairWhenItIsStartedAgain(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	early := c.members[2].disk.Clone(newRand())
	c.fillUp(l, 50)
	c.tick(2)
	c.crash(2)
	m := c.members[2]
	m.disk = early
	c.boot(2)
	m.r.last++ // it is not quite empty
	c.lose = func(_ api.NodeID, e Envelope) bool { return e.Response != nil }
	c.tick(10)
	require.NotNil(t, m.r.repair)
	c.crash(2)
	c.crash(1)
	c.boot(2)
	require.NotNil(t, m.r.repair, "it remembers that it forgot")
	c.requireNotVoting(2)
	c.lose = nil
	c.tick(60)
	require.False(t, c.members[3].m.leading, "its vote does not count for anybody")
	c.boot(1)
	c.tick(1000)
	require.Nil(t, m.r.repair)
	c.fillUp(c.leader(), 3)
	c.tick(5)
	c.requireIntact()
}

func TestFullDiskWhileALogIsExtendedIsWaitedOut(t *testing.T) {
	c := newThreeNodeSet(t)
	l := c.elect(1)
	early := c.members[2].disk.Clone(newRand())
	for i := range 120 {
		e := fmt.Sprintf("%d-%020000d", i, i)
		c.propose(l, e+sumOf(e))
	}
	c.tick(2)
	c.crash(2)
	m := c.members[2]
	m.disk = early
	c.boot(2)
	m.disk.SetBudget(m.disk.Used())
	c.tick(60)
	require.NoError(t, m.err)
	require.NotNil(t, m.r.repair)
	m.disk.SetBudget(-1)
	c.tick(1000)
	require.NoError(t, m.err)
	require.Nil(t, m.r.repair)
	c.requireIntact()
}

// The restored copy is as long as the log that this replica acknowledged, but ends with an entry that the leader had replaced. A
// corrupted last batch, which looks like a torn write, has the same effect.
func TestOlderCopyOfAnotherBranchIsNotApplied(t *testing.T) {
	c := newThreeNodeSet(t)
	old := c.elect(1)
	c.propose(old, "a", "b")
	c.tick(2)
	for _, id := range []api.NodeID{2, 3} {
		c.partitioned[[2]api.NodeID{1, id}], c.partitioned[[2]api.NodeID{id, 1}] = true, true
	}
	c.propose(old, "lost")
	early, last := old.disk.Clone(newRand()), old.r.last
	c.tick(60)
	next := c.leader()
	require.NotEqual(t, old.id, next.id)
	require.Equal(t, last, next.r.last, "the leader's first entry is in the place of the lost one")
	clear(c.partitioned)
	c.tick(2)
	require.Equal(t, last, old.r.last)
	require.EqualValues(t, last, old.r.applied)
	c.crash(1)
	old.disk = early
	c.boot(1)
	c.tick(2)
	require.NotContains(t, old.m.entries, "lost")
	require.Equal(t, 1, old.r.generation, "it knows that it forgot what it acknowledged")
	c.tick(100)
	require.Nil(t, old.r.repair)
	c.propose(c.leader(), "c")
	c.tick(2)
	c.same("a", "b", "c")
}

func TestHoleBeforeSnapshotIsRemovedByLogTruncation(t *testing.T) {
	c := newThreeNodeSet(t)
	c.snapshots = 8 << 10
	c.segment = map[api.NodeID]int64{2: 1 << 20}
	for _, id := range []api.NodeID{1, 2, 3} {
		c.crash(id)
		c.boot(id)
	}
	l := c.elect(1)
	c.fillUp(l, 400)
	c.tick(2)
	for range 3 { // snapshots of the whole log
		c.tick(650)
	}
	m := c.members[2]
	require.Greater(t, l.st.Log().FirstIndex(), uint64(100))
	require.Less(t, m.st.Log().FirstIndex(), uint64(80), "its segments are longer")
	c.fillUp(c.leader(), 3)
	last := m.st.Log().LastIndex()
	c.crash(2)
	index := m.m.indexes[len(m.m.indexes)-350]
	if first := m.st.Log().FirstIndex(); index < first {
		index = first + 3
	}
	c.bootDamaged(2, span{lo: index, hi: index + 2})
	require.NotNil(t, m.r.repair)
	c.requireNotVoting(2)
	c.tick(400)
	require.Nil(t, m.r.repair)
	require.GreaterOrEqual(t, m.st.Log().LastIndex(), last)
	require.Greater(t, m.st.Log().FirstIndex(), index)
	c.fillUp(c.leader(), 3)
	c.tick(5)
	c.tick(1000) // the scrubber finds the damage that moved to the archive
	c.requireIntact()
}

// The peers have compacted the segment's lost entries, so it can be repaired only as an archive file. At first it must stay in the
// log.
func TestDamagedSegmentThatIsKeptForAnotherLeavesTheLogLater(t *testing.T) {
	c := smallSnapshots(t)
	l := c.elect(1)
	c.fillUp(l, 60)
	c.tick(2)
	m := c.members[2]
	low := m.st.Log().FirstIndex()
	m.r.pins = serve.Pins{3: {Index: low - 1, LastUsed: c.now, Release: func() {}}}
	m.r.files.ScrubPause = 24 * time.Hour // the retired segment must be remembered without another scrub
	c.fillUp(l, 400)
	c.tick(250) // all files were read once
	require.EqualValues(t, 1, m.r.files.ScrubStats().Passes)
	require.Greater(t, l.st.Log().FirstIndex(), low+10)
	require.Equal(t, low, m.st.Log().FirstIndex())
	c.corruptEntries(m, m.fs, span{lo: low + 1, hi: low + 11})
	require.NotEmpty(t, m.lost())
	m.r.files.Suspect(low + 1)
	c.tick(100)
	require.Equal(t, 1, m.r.generation)
	require.Nil(t, m.r.repair)
	require.Equal(t, low, m.st.Log().FirstIndex(), "it is kept for the one that is filled")
	c.tick(int(serve.PinExpiry / TickInterval))
	require.Greater(t, m.st.Log().FirstIndex(), low+11)
	c.tick(100)
	require.Empty(t, m.lost())
	require.Equal(t, 1, m.r.generation)
	c.requireIntact()
}

// TestLogThatEndsBeforeItsSnapshotIsRepaired corrupts the last batch of a log, which then looks like an unacknowledged torn write.
// But a snapshot covers its entry.
func TestLogThatEndsBeforeItsSnapshotIsRepaired(t *testing.T) {
	rows := map[string]func(c *testSet, l *member){
		"the others have the entry":      func(*testSet, *member) {},
		"the others go on":               func(c *testSet, l *member) { c.fillUp(l, 10) },
		"the peers have only a snapshot": func(c *testSet, l *member) { c.fillUp(l, 1000) },
	}
	for name, meanwhile := range rows {
		t.Run(name, func(t *testing.T) {
			c := smallSnapshots(t)
			l := c.elect(1)
			c.fillUp(l, 50)
			c.tick(2)
			c.fillUp(l, 1)
			m := c.members[2]
			m.r.files.RequestSnapshots(1)
			c.work()
			last := m.st.Log().LastIndex()
			require.Equal(t, last, m.st.NewestIndex())
			c.crash(2)
			meanwhile(c, l)
			c.bootDamaged(2, span{lo: last, hi: last + 1})
			require.NotNil(t, m.r.repair)
			c.requireNotVoting(2)
			c.tick(200)
			require.Nil(t, m.r.repair)
			require.False(t, m.st.Log().EndInDoubt())
			c.fillUp(c.leader(), 5)
			c.tick(1000)
			c.requireIntact()
		})
	}
}
