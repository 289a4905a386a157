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
				latest := l.m.snapshots
				c.tick(2 * interval)
				require.Equal(t, latest, l.m.snapshots, "an idle replica stops taking snapshots")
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
	attempts := l.m.snapshots
	c.tick(int(10 * time.Second / TickInterval))
	require.Equal(t, attempts, l.m.snapshots, "the replica waits, because each attempt restarts a backup")

	l.disk.OnOp(func(vfs.Op) error { return nil })
	c.tick(int(time.Minute / TickInterval))
	require.Less(t, size(), full/4)
}
