package set

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// weightlessLive is a listLive that gives no weight to any file.
type weightlessLive struct{ listLive }

func (weightlessLive) Weigh(func(lo, hi, bytes uint64)) error { return nil }

func (c *testSet) snapshotOn(m *member) {
	m.r.files.RequestSnapshots(1)
	c.tick(2)
}

// settle ends all compactions, and turns off the scrubbers, which would also find lost files.
func (c *testSet) settle() {
	for _, m := range c.members {
		m.r.files.ScrubRate = -1
	}
	c.tick(1)
	for _, m := range c.members {
		m.r.files.RequestSnapshots(maintain.KeptSnapshots + 1)
	}
	c.elapse(time.Second)
}

// withSettledArchive returns a set whose archive has rewritten files.
func withSettledArchive(t *testing.T) (*testSet, *member) {
	c, l := withArchive(t)
	c.settle()
	return c, l
}

// withManyFiles returns a set whose archive has about 40 segments.
func withManyFiles(t *testing.T) (*testSet, *member) {
	c := smallSnapshots(t)
	l := c.elect(1)
	for i := range 300 {
		text := fmt.Sprintf("live %02000d", i)
		c.propose(l, text+sumOf(text))
	}
	c.settle()
	require.Empty(t, l.archived(), "no segment was rewritten")
	return c, l
}

// removeOldest removes the replica's oldest file with this suffix, unnoticed by the replica.
func (m *member) removeOldest(t *testing.T, suffix string) {
	oldest := ""
	for _, name := range m.disk.Files() {
		if strings.HasSuffix(name, suffix) && (oldest == "" || name < oldest) {
			oldest = name
		}
	}
	require.NoError(t, m.disk.RemoveExternally(oldest))
}

// requireNoticedAndFetched requires that the replica knows of missing messages, and then lets it fetch them.
func (c *testSet) requireNoticedAndFetched(m *member) {
	c.t.Helper()
	require.NotZero(c.t, m.r.Status(c.clock()).Messages.Missing)
	c.lose = nil
	c.elapse(2 * maintain.RefetchDelay)
	require.True(c.t, m.r.Status(c.clock()).Messages.Complete())
	c.restart(m.id) // closes the deleted files
	c.has(m)
}

func TestTrafficBesideABacklogDoesNotScanIt(t *testing.T) {
	c, l := withManyFiles(t)
	before, snapshot := l.r.Status(c.clock()).CheckedRefs, l.r.storage.snapshot.Index
	for range 300 {
		c.propose(l, "dead"+strings.Repeat(" ", 1000))
	}
	c.elapse(2 * time.Minute)
	require.Greater(t, l.r.storage.snapshot.Index, snapshot)
	require.Less(t, l.r.Status(c.clock()).CheckedRefs-before, uint64(10), "only the last segment of the backlog changes")
}

func TestFileThatACompactionDropsByMistakeIsNoticed(t *testing.T) {
	for name, interrupted := range map[string]bool{"at once": false, "after an interrupted job": true} {
		t.Run(name, func(t *testing.T) {
			c, _ := withSettledArchive(t)
			m := c.members[2]
			c.lose = carriesMessages
			m.m.weightless, m.m.overflows = true, interrupted
			c.hold[m.id] = true // so that the job learns of the overflow
			c.snapshotOn(m)
			c.hold[m.id] = false
			c.tick(1)
			m.m.weightless, m.m.overflows = false, false
			require.NotEmpty(t, m.lost())
			if interrupted {
				require.True(t, m.r.Status(c.clock()).Messages.Complete())
				c.snapshotOn(m)
			}
			c.requireNoticedAndFetched(m)
		})
	}
}

func TestDeletedFileIsNoticedWithoutScrubbing(t *testing.T) {
	sets := map[string]func(*testing.T) (*testSet, *member){".arc": withSettledArchive, ".seg": withManyFiles}
	for suffix, newSet := range sets {
		t.Run(suffix+" at the next snapshot", func(t *testing.T) {
			c, _ := newSet(t)
			m := c.members[2]
			c.lose = carriesMessages
			m.removeOldest(t, suffix)
			c.snapshotOn(m)
			c.requireNoticedAndFetched(m)
		})
	}
}

// withUnnoticedLoss returns a replica that has dropped its archive, and has forgotten that it did.
func withUnnoticedLoss(t *testing.T) (*testSet, *member) {
	c, _ := withSettledArchive(t)
	m := c.members[2]
	c.lose = carriesMessages
	noThrottle := func(int) error { return nil }
	_, err := m.st.Maintain(listLive{}, 0, noThrottle)
	require.NoError(t, err)
	require.NoError(t, m.st.MissingAfterChanges(listLive{}, noThrottle, nil))
	c.snapshotOn(m)
	require.NotEmpty(t, m.lost())
	require.True(t, m.r.Status(c.clock()).Messages.Complete())
	return c, m
}

func TestDailyScanFindsALossThatNothingElseShows(t *testing.T) {
	c, m := withUnnoticedLoss(t)
	c.now += 24 * time.Hour
	c.elapse(time.Second)
	c.requireNoticedAndFetched(m)
}

func TestFailedReadMakesTheNextSnapshotCheckItsSurroundings(t *testing.T) {
	c, m := withUnnoticedLoss(t)
	m.r.FetchMessages(m.lost()[:1], func([]store.Message, error) {})
	c.snapshotOn(m)
	c.requireNoticedAndFetched(m)
}

func TestMessagesBehindDamagedReferencesAreCheckedAfterTheRepair(t *testing.T) {
	c, m := withUnnoticedLoss(t)
	m.m.damagedRefs = msgindex.IndexRange{Hi: m.r.applied + 1}
	m.r.files.LogRepaired(0) // starts a full scan
	c.snapshotOn(m)
	require.True(t, m.r.Status(c.clock()).Messages.Complete())
	m.m.damagedRefs = msgindex.IndexRange{}
	c.refer()[1].broken = nil
	repaired := false
	m.r.FetchRefs(msgindex.Key{Shard: 1}, 5, 7, func(err error) {
		require.NoError(t, err)
		repaired = true
		require.False(t, m.r.Status(c.clock()).Messages.Complete())
	})
	c.tick(2)
	require.True(t, repaired)
	c.requireNoticedAndFetched(m)
}
