package set

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// weightlessLive is a listLive that gives no weight to any file.
type weightlessLive struct{ listLive }

func (weightlessLive) Weigh(func(lo, hi, bytes uint64)) error { return nil }

func (c *testSet) snapshotOn(m *member) {
	m.r.snapshotter.request(1)
	c.tick(2)
}

// settle ends all compactions, and turns off the scrubbers, which would also find lost files.
func (c *testSet) settle() {
	for _, m := range c.members {
		m.r.cfg.ScrubRate = -1
	}
	c.tick(1)
	for _, m := range c.members {
		m.r.snapshotter.request(keptSnapshots + 1)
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
	c.elapse(2 * refetchDelay)
	require.True(c.t, m.r.Status(c.clock()).Messages.Complete())
	c.restart(m.id) // closes the deleted files
	c.has(m)
}

func TestTrafficBesideABacklogDoesNotScanIt(t *testing.T) {
	c, l := withManyFiles(t)
	before, snapshot := l.r.Status(c.clock()).CheckedRefs, l.r.snapshotter.last
	for range 300 {
		c.propose(l, "dead"+strings.Repeat(" ", 1000))
	}
	c.elapse(2 * time.Minute)
	require.Greater(t, l.r.snapshotter.last, snapshot)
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
		t.Run(suffix+" on an idle set", func(t *testing.T) {
			c, _ := newSet(t)
			m := c.members[2]
			c.lose = carriesMessages
			m.removeOldest(t, suffix)
			require.InDelta(t, (c.now + dailyScanPause).Minutes(), m.r.completer.daily.at.Minutes(), 5)
			m.r.completer.daily.at = c.now + time.Minute
			m.r.files.next = c.now + time.Hour // the check of the files would be first
			c.elapse(time.Minute - time.Second)
			require.True(t, m.r.Status(c.clock()).Messages.Complete())
			c.elapse(2 * time.Second)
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
	m.r.completer.daily.at = c.now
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
	m.r.completer.reset()
	c.snapshotOn(m)
	require.True(t, m.r.Status(c.clock()).Messages.Complete())
	m.m.damagedRefs = msgindex.IndexRange{}
	(&refsFetch{r: m.r, done: func(error) {}}).repaired()
	require.False(t, m.r.Status(c.clock()).Messages.Complete())
	c.tick(2)
	c.requireNoticedAndFetched(m)
}

func TestDailyScanYieldsToASnapshotThatBecomesDue(t *testing.T) {
	c, l := withManyFiles(t)
	l.r.completer.daily.at = c.now
	scan := l.r.Ready(c.clock()).Jobs[0]
	l.r.snapshotter.request(1)
	require.Empty(t, l.r.Ready(c.clock()).Jobs)
	scan.Run()
	l.r.Done(c.clock(), scan)
	require.NotZero(t, l.r.completer.daily.from)
	c.tick(4)
	require.Zero(t, l.r.snapshotter.requested)
	require.Greater(t, l.r.completer.daily.at, c.now+dailyScanPause-time.Second, "the scan has ended")
}
