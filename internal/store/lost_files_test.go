package store

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
)

// beforeStat calls a function before each Stat.
type beforeStat struct {
	vfs.FS
	call func()
}

func (f *beforeStat) Stat(name string) (vfs.Info, error) {
	f.call()
	return f.FS.Stat(name)
}

func TestCompactionDuringTheCheckIsNoLoss(t *testing.T) {
	disk := newTestDisk(1)
	fsys := &beforeStat{disk.Mount(), func() {}}
	s := withDeadFiles(t, fsys, "set")
	fsys.call = func() {
		fsys.call = func() {}
		r, err := s.Maintain(last(), 1<<60, noThrottle)
		require.NoError(t, err)
		require.NotZero(t, r.Dropped)
	}
	lost, err := s.LostFiles()
	require.NoError(t, err)
	require.Empty(t, lost)
}

func TestLostFilesNamesTheKindOfEachFile(t *testing.T) {
	disk := newTestDisk(1)
	s := withDeadFiles(t, disk.Mount(), "set")
	for _, name := range []string{"refs-0000000001.chunk", "refs-0000000002.chunk"} {
		require.NoError(t, vfs.WriteFile(s.fs, s.path(name)))
		img := testSnapshot(599)
		img.Refs = []msgindex.File{{Name: name}}
		require.NoError(t, s.SaveSnapshot(img))
	}
	_, active := s.log.Numbers()
	m := s.manifest()
	for name, kind := range map[string]Kind{
		(&segment.Info{Number: active}).Name(): KindLog,
		m.segments[0].Name():                   KindArchive,
		m.snapshots[0].Name():                  KindSnapshot,
		m.snapshots[1].Name():                  KindSnapshot,
		"refs-0000000001.chunk":                KindSnapshot,
		"refs-0000000002.chunk":                KindRefs,
		manifestName:                           KindManifest,
		segment.HardStateFile:                  KindHardState,
	} {
		require.NoError(t, s.fs.Rename(s.path(name), s.path("away")))
		lost, err := s.LostFiles()
		require.NoError(t, err)
		require.Len(t, lost, 1, name)
		require.Equal(t, s.path(name), lost[0].File)
		require.Equal(t, kind, lost[0].Kind, name)
		require.NoError(t, s.fs.Rename(s.path("away"), s.path(name)))
	}
}

func TestMessageStaysReadableWhileItsSegmentIsRecreated(t *testing.T) {
	var s *Store
	opt, recreated := testOptions(), false
	opt.Message = func(entry segment.Payload, slot uint16) (Message, error) {
		if !recreated {
			recreated = true
			require.NoError(t, s.RecreateSegment(1))
		}
		return readTestMessage(entry, slot)
	}
	s, err := Create(newTestDisk(1).Mount(), "set", opt, testSnapshot(10))
	require.NoError(t, err)
	mustAppend(t, s, 11, 20)
	s.ForgetCached()
	m, err := s.Message(at(11, 0))
	require.NoError(t, err)
	require.Equal(t, testBody(at(11, 0)), m.Body)
}

func TestScrubPassPausesAfterEachDamagedFile(t *testing.T) {
	disk := newTestDisk(1)
	pass := withDeadFiles(t, disk.Mount(), "set").NewScrubPass()
	damaged := filesWith(disk, ".seg")[:2]
	for _, name := range damaged {
		require.NoError(t, disk.Flip(name, 8000, 1))
	}
	for _, name := range damaged {
		found := pass.Continue(noThrottle)
		require.Len(t, found, 1)
		require.True(t, strings.HasSuffix(name, found[0].File))
	}
	require.Empty(t, pass.Continue(noThrottle))
	require.True(t, pass.Done())
}

// archiveScene is an only replica with more archived files than it keeps open. Its oldest file is open.
type archiveScene struct {
	*Store
	t      *testing.T
	disk   *vfs.Disk
	live   alive
	oldest *archivedFile
	saved  *vfs.SavedCopy // of oldest
}

func newArchiveScene(t *testing.T) *archiveScene {
	c := &archiveScene{t: t, disk: newTestDisk(1), live: alive{}}
	var err error
	c.Store, err = Create(c.disk.Mount(), "set", testOptions(), testSnapshot(10))
	require.NoError(t, err)
	mustAppend(t, c.Store, 11, 300)
	for index := uint64(11); index < 300; index++ {
		for slot := range uint16(slots) {
			c.live[at(index, slot)] = true
		}
	}
	require.NoError(t, c.SaveSnapshot(testSnapshot(298)))
	require.NoError(t, c.SaveSnapshot(testSnapshot(299)))
	require.NoError(t, c.detachAndDrop(c.mustWeigh(), new(Report)))
	c.onlyReplica.Store(true)
	c.oldest = c.archiveFiles.all()[0]
	c.saved, err = c.disk.Save(c.path(c.oldest.name))
	require.NoError(t, err)
	c.read(c.oldest)
	return c
}

func (c *archiveScene) mustWeigh() *liveEstimate {
	w, err := c.weigh(c.live, 1<<60)
	require.NoError(c.t, err)
	return w
}

func (c *archiveScene) read(files ...*archivedFile) {
	for _, p := range files {
		alive{at(p.lo, 0): true}.mustHave(c.t, c.Store)
	}
}

func (c *archiveScene) lostFiles() []Damage {
	lost, err := c.LostFiles()
	require.NoError(c.t, err)
	return lost
}

func (c *archiveScene) rewriteOldest() {
	noPeer := func([]Ref) ([]Message, error) { return nil, nil }
	_, err := c.Rewrite(Damage{Number: c.oldest.key}, c.live, noPeer, noThrottle)
	require.NoError(c.t, err)
}

func (c *archiveScene) requireWhole() {
	require.Empty(c.t, c.lostFiles())
	c.ForgetCached()
	c.live.mustHave(c.t, c.Store)
}

func TestDeletedFileIsNotClosedToMakeRoomForOthers(t *testing.T) {
	c := newArchiveScene(t)
	require.NoError(t, c.disk.RemoveExternally(c.path(c.oldest.name)))
	require.Len(t, c.lostFiles(), 1)
	c.read(c.archiveFiles.all()[1:]...)
	c.rewriteOldest()
	c.requireWhole()
}

func TestOnlyReplicaDoesNotRewriteAFileThatMayBePutBack(t *testing.T) {
	c := newArchiveScene(t)
	require.NoError(t, c.disk.RemoveExternally(c.path(c.oldest.name)))
	c.read(c.archiveFiles.all()[1:]...) // closes the file before a check has noticed
	c.rewriteOldest()
	require.NoError(t, c.disk.Restore(c.saved, c.path(c.oldest.name)))
	c.requireWhole()
}

func TestDeletedOpenFileIsCopiedWhateverIsPutBack(t *testing.T) {
	for name, harm := range map[string]func(*vfs.Disk, string) error{
		"damaged":   func(d *vfs.Disk, name string) error { return d.Flip(name, 8000, 1) },
		"cut short": func(d *vfs.Disk, name string) error { return d.Shorten(name, 8000) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newArchiveScene(t)
			file := c.path(c.oldest.name)
			require.NoError(t, c.disk.RemoveExternally(file))
			c.lostFiles()
			require.NoError(t, c.disk.Restore(c.saved, file))
			require.NoError(t, harm(c.disk, file))
			c.lostFiles()
			c.read(c.archiveFiles.all()[1:]...)
			c.rewriteOldest()
			c.requireWhole()
		})
	}
}

func TestDamagedArchivedSegmentIsReadAgainOnlyIfItHasChanged(t *testing.T) {
	c := newArchiveScene(t)
	file := c.path(c.oldest.name)
	require.NoError(t, c.disk.Exchange(file, c.path(c.archiveFiles.all()[1].name)))
	require.Len(t, c.lostFiles(), 2)
	c.disk.OnOp(func(op vfs.Op) error {
		require.False(t, op.Kind == vfs.OpRead && strings.HasSuffix(op.Name, file))
		return nil
	})
	require.Len(t, c.lostFiles(), 2)
	c.disk.OnOp(nil)
	require.NoError(t, c.disk.Restore(c.saved, file))
	require.Len(t, c.lostFiles(), 1)
}
