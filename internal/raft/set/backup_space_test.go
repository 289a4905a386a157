package set

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/serve"
	"github.com/opencmq/cmq/internal/raft/serve/copylist"
)

// backupScene is a single replica with 600 entries, and a backup that talks to it.
type backupScene struct {
	*testSet
	l     *member
	index uint64 // of the pinned snapshot
}

func newBackupScene(t *testing.T) *backupScene {
	c := newSet(t, 1)
	s := &backupScene{testSet: c, l: c.leader()}
	c.fillUp(s.l, 600)
	s.l.r.files.RequestSnapshots(1)
	c.tick(4)
	return s
}

func (s *backupScene) ask(q fetch.Request) (answer *fetch.Response, err error) {
	s.l.r.Ask(s.clock(), 1<<63, &q, func(a *fetch.Response, refusal error) { answer, err = a, refusal })
	s.tick(1)
	return answer, err
}

// pin asks for a snapshot until the backup gets one.
func (s *backupScene) pin() {
	for range 20 {
		a, err := s.ask(fetch.Request{Kind: fetch.Manifest, Name: copylist.Wanted})
		require.NoError(s.t, err)
		if a.Verdict == fetch.Found {
			s.index = a.Index
			return
		}
	}
	s.t.Fatal("the backup gets no snapshot")
}

// staysPinned deletes all messages, and reports whether the pin outlasts the snapshots that follow.
func (s *backupScene) staysPinned() bool {
	s.propose(s.l, "clear")
	s.tick(int(10 * time.Second / TickInterval))
	_, err := s.ask(fetch.Request{Kind: fetch.Status, Index: s.index})
	return err == nil
}

func (s *backupScene) size() int64 {
	log, archive := s.l.st.Size()
	return log + archive
}

func TestBackupKeepsItsSnapshotUnlessItMayHaveFilledTheDisk(t *testing.T) {
	for name, c := range map[string]struct {
		began Space
		later []Space
		stays bool
	}{
		"began with space":             {SpaceOK, []Space{SpaceSoft}, false},
		"began on a full disk":         {SpaceSoft, nil, true},
		"reaches the hard threshold":   {SpaceSoft, []Space{SpaceHard}, false},
		"the disk had space meanwhile": {SpaceSoft, []Space{SpaceOK, SpaceSoft}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newBackupScene(t)
			full := s.size()
			s.l.r.SetSpace(c.began)
			s.pin()
			for _, level := range c.later {
				s.l.r.SetSpace(level)
			}
			require.Equal(t, c.stays, s.staysPinned())
			require.Equal(t, c.stays, s.l.r.Status(s.clock()).BackupHoldsSpace)
			require.Equal(t, c.stays, s.size() > full/4, "the deleted messages are on the disk")

			s.tick(int(time.Minute / TickInterval)) // the pin expires, and no entry follows
			require.Less(t, s.size(), full/4)
			require.False(t, s.l.r.Status(s.clock()).BackupHoldsSpace)
		})
	}
}

// Otherwise a backup that has filled the disk would keep it full until it ends.
func TestDeletedDataIsFreedBeforeABackupRestarts(t *testing.T) {
	s := newBackupScene(t)
	full := s.size()
	s.pin()
	require.True(t, s.staysPinned())
	s.l.r.SetSpace(SpaceSoft)
	s.pin()
	require.Less(t, s.size(), full/4)
	require.True(t, s.staysPinned())
}

// A backup's pin stops all compaction, so snapshots for a purge would be repeated in vain until the backup ends.
func TestPurgeOfTheLogWaitsForABackupWithoutSnapshots(t *testing.T) {
	s := newBackupScene(t)
	r := s.l.r
	s.pin()
	purged := r.last
	r.PurgeLog()
	s.tick(10)
	s.pin() // a snapshot that covers the purged entries
	latest := s.l.m.snapshots
	s.tick(int(3 * lowSpaceSnapshotInterval / TickInterval))
	require.LessOrEqual(t, s.l.st.Log().FirstIndex(), purged)
	require.Equal(t, latest, s.l.m.snapshots, "no further snapshot")

	s.tick(int(serve.PinExpiry / TickInterval))
	require.Greater(t, s.l.st.Log().FirstIndex(), purged, "the purge ends after the backup")
}

func TestRepairOfAnArchiveFileWaitsForABackupWithoutSnapshots(t *testing.T) {
	c, l := withArchive(t)
	s := &backupScene{testSet: c, l: l}
	s.pin()
	l.corruptFile(t, l.archived()[0], 50)
	l.scrubSoon()
	s.tick(10)
	latest := l.m.snapshots
	s.tick(10)
	require.False(t, l.r.files.Completeness().Complete())
	require.Equal(t, latest, l.m.snapshots, "no further snapshot")

	s.tick(int(serve.PinExpiry / TickInterval))
	require.True(t, l.r.files.Completeness().Complete(), "the repair ends after the backup")
	require.Empty(t, l.lost())
}

func TestBackupThatReadsNoListsIsRefusedAndPinsNothing(t *testing.T) {
	s := newBackupScene(t)
	_, err := s.ask(fetch.Request{Kind: fetch.Manifest})
	require.Same(t, ErrOldBackupCommand, err)
	require.False(t, s.l.r.pins.HasBackup())
	s.pin()
	require.True(t, s.l.r.pins.HasBackup())
}
