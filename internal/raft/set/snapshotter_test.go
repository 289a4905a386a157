package set

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/serve"
)

type releasingMachine struct {
	Machine
	released, costly uint64
}

func (m releasingMachine) CostlyChanges() uint64 { return m.costly }

func (m releasingMachine) Released() uint64 { return m.released }

func TestTimedSnapshotOfALargeStateWaitsForEnoughChange(t *testing.T) {
	const every = 30 * time.Second
	for name, c := range map[string]struct {
		size, logged int
		released     uint64
		costly       uint64
		space        Space
		uncounted    bool
		want         time.Duration
	}{
		"small state":            {size: 100 << 10, logged: 30, want: every},
		"only keepalive entries": {size: 1 << 20, logged: 30, want: 8 * every},
		"huge state":             {size: 1 << 30, logged: 30, want: maxStretch * every},
		"sorting waits for it":   {size: 1 << 30, logged: 30, uncounted: true, want: every},
		"half has changed":       {size: 4 << 20, logged: 2 << 20, want: 2 * every},
		"a purge":                {size: 4 << 20, logged: 30, released: 5000, want: every},
		"many created queues":    {size: 4 << 20, logged: 200 << 10, costly: 2000, want: every},
		"little disk space":      {size: 1 << 30, logged: 30, space: SpaceSoft, want: lowSpaceSnapshotInterval},
	} {
		r := &Replica{machine: releasingMachine{released: c.released, costly: c.costly}, applied: 2}
		r.cfg.SnapshotEvery, r.cfg.SnapshotBytes, r.disks.local = every, 64<<20, c.space
		r.sorter.stats.Counted = !c.uncounted
		s := snapshotter{size: c.size, bytes: c.logged, last: 1}
		require.False(t, s.due(r, Now{Mono: c.want - time.Second}), name)
		require.True(t, s.due(r, Now{Mono: c.want}), name)
	}
}

// A full set accepts no sends, so after a purge there may be no further entry that causes a snapshot.
func TestIdleReplicaFreesWhatItHadToKeep(t *testing.T) {
	const interval = int(30 * time.Second / TickInterval)
	pinFor := func(requester serve.RequesterID) func(*testSet, *member) func() {
		return func(c *testSet, l *member) func() {
			pin := serve.NewPin(l.st, l.r.storage.snapshot.Index, new(fetch.Response))
			l.r.pins.Put(requester, pin, Now{Mono: time.Hour})     // as if its requests kept arriving
			return func() { l.r.pins.Touch(requester, c.clock()) } // its last request, after which the pin expires
		}
	}
	for name, hold := range map[string]func(c *testSet, l *member) (end func()){
		"for a new replica": pinFor(4),
		"for a backup":      pinFor(1 << 63),
		"for a follower that returns": func(c *testSet, _ *member) func() {
			c.crash(3)
			return func() { c.boot(3) }
		},
		"for a follower, until space is low": func(c *testSet, l *member) func() {
			c.crash(3)
			return func() {
				c.members[2].r.SetSpace(SpaceSoft)
				c.tick(10) // so that the leader knows of no replica with more space, and stays
				l.r.SetSpace(SpaceSoft)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newThreeNodeSet(t)
			l := c.elect(1)
			l.r.cfg.KeepLag = 1 << 30
			settledSize := func() int64 {
				c.tick(3 * interval)
				latest := l.r.snapshotter.since
				c.tick(2 * interval)
				require.Equal(t, latest, l.r.snapshotter.since, "an idle replica stops taking snapshots")
				log, archive := l.st.Size()
				return log + archive
			}
			end := hold(c, l)
			c.fillUp(l, 600)
			c.propose(l, "clear")
			kept := settledSize()
			end()
			require.Less(t, settledSize(), kept/4)
		})
	}
}

func TestIdleReplicaRestoresItsBallastWhenSpaceReturns(t *testing.T) {
	c := newSet(t, 1)
	l := c.leader()
	l.r.SetSpace(SpaceHard)
	require.True(t, l.st.MakeRoom(false)) // the log may use two ballast files
	require.True(t, l.st.MakeRoom(false))
	c.tick(int(time.Minute / TickInterval))
	require.False(t, l.st.MakeRoom(false), "the log has used its ballast")

	l.r.SetSpace(SpaceOK)
	c.tick(int(time.Minute / TickInterval))
	require.True(t, l.st.MakeRoom(false))
}

func TestIdleReplicaRepeatsACompactionThatLackedSpace(t *testing.T) {
	c := newSet(t, 1)
	l := c.leader()
	c.fillUp(l, 600)
	c.propose(l, "clear")
	size := func() int64 {
		log, archive := l.st.Size()
		return log + archive
	}
	full := size()

	// After its image, a snapshot writes one manifest. The next manifest is that of the compaction.
	manifests := 0
	l.disk.OnOp(func(op vfs.Op) error {
		switch {
		case op.Kind != vfs.OpCreate:
		case strings.Contains(op.Name, ".image"):
			manifests = 0
		case strings.Contains(op.Name, "MANIFEST"):
			manifests++
			if manifests > 1 {
				return syscall.ENOSPC
			}
		}
		return nil
	})
	l.r.SetSpace(SpaceHard)
	c.tick(int(10 * time.Second / TickInterval))
	require.Greater(t, size(), full/2, "the compaction has failed")
	failedAt := l.r.snapshotter.since
	c.tick(int(10 * time.Second / TickInterval))
	require.Equal(t, failedAt, l.r.snapshotter.since, "the replica waits, because each attempt restarts a backup")

	l.disk.OnOp(func(vfs.Op) error { return nil })
	c.tick(int(time.Minute / TickInterval))
	require.Less(t, size(), full/4)
}
