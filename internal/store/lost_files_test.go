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
