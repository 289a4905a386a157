package store

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store/segment"
)

// trashOptions returns options with segments that take sixteen truncation steps.
func trashOptions() Options {
	o := testOptions()
	o.SegmentSize = 16 * minTruncateStep
	return o
}

// withDeadFiles returns a store with archived segments that become dead at the next Maintain.
func withDeadFiles(t *testing.T, fsys vfs.FS, dir string) *Store {
	t.Helper()
	s, err := Create(fsys, dir, trashOptions(), testSnapshot(10))
	require.NoError(t, err)
	mustAppend(t, s, 11, 600)
	require.NoError(t, s.SaveSnapshot(testSnapshot(598)))
	require.NoError(t, s.SaveSnapshot(testSnapshot(599)))
	all := alive{}
	for _, e := range testEntries(1, 11, 600) {
		for slot := range uint16(slots) {
			all[at(e.Index, slot)] = true
		}
	}
	r, err := s.Maintain(all, 1<<60, noThrottle)
	require.NoError(t, err)
	require.Greater(t, r.Detached, 2)
	require.Zero(t, r.Dropped)
	return s
}

// last returns the one message that stays live in these tests. It is in the log.
func last() alive { return alive{at(599, 2): true} }

func TestDeadFilesAreRemovedGradually(t *testing.T) {
	disk := newTestDisk(1)
	s := withDeadFiles(t, disk.Mount(), "set")
	dead := filesWith(disk, ".seg")[:3]
	var reported []int
	sizes := map[string][]int64{}
	synced := false
	disk.OnOp(func(op vfs.Op) error {
		switch {
		case op.Kind == vfs.OpRename && strings.HasSuffix(op.To, trashSuffix):
			synced = false
		case op.Kind == vfs.OpSyncDir:
			synced = true
		case op.Kind == vfs.OpResize && strings.HasSuffix(op.Name, trashSuffix):
			require.True(t, synced, "a file is made shorter that may have its old name after a crash")
			name := strings.TrimSuffix(op.Name, trashSuffix)
			sizes[name] = append(sizes[name], op.Off)
		}
		return nil
	})
	r, err := s.Maintain(last(), 1<<60, func(bytes int) error {
		s.mu.Lock() // the lock is not held during removal
		defer s.mu.Unlock()
		reported = append(reported, bytes)
		return nil
	})
	require.NoError(t, err)
	require.GreaterOrEqual(t, r.Dropped, len(dead))
	disk.OnOp(nil)
	require.Len(t, sizes, r.Dropped)
	for _, name := range dead {
		require.Len(t, sizes[name], 15, name)
		for i, size := range sizes[name] {
			require.Equal(t, int64(15-i)*minTruncateStep, size, name)
		}
		require.Equal(t, int64(-1), disk.Size(name))
	}
	require.GreaterOrEqual(t, len(reported), 16*len(dead))
	require.Empty(t, filesWith(disk, trashSuffix))
	require.Zero(t, s.trashed.subtract(0))
	last().mustHave(t, s)
}

// TestSmallDeadFilesAreRemovedAtOnce covers files that are no larger than one truncation step.
func TestSmallDeadFilesAreRemovedAtOnce(t *testing.T) {
	disk := newTestDisk(1)
	s, err := Create(disk.Mount(), "set", trashOptions(), testSnapshot(10))
	require.NoError(t, err)
	mustAppend(t, s, 11, 14)
	disk.OnOp(func(op vfs.Op) error {
		require.NotEqual(t, vfs.OpResize, op.Kind)
		return nil
	})
	for i := range uint64(3) {
		require.NoError(t, s.SaveSnapshot(testSnapshot(11+i)))
	}
	require.Len(t, filesWith(disk, ".image"), keptSnapshots)
}

// TestPowerFailureDuringRemoval simulates a power failure at every operation, also with a lost manifest. The remainder of a dead
// file must never be reported as damage.
func TestPowerFailureDuringRemoval(t *testing.T) {
	type crashPoint struct {
		disk *vfs.Disk
		op   vfs.Op
	}
	disk := newTestDisk(1)
	s := withDeadFiles(t, disk.Mount(), "set")
	var crashPoints []crashPoint
	resized := 0
	disk.OnOp(func(op vfs.Op) error {
		if op.Kind.Changes() {
			crashPoints = append(crashPoints, crashPoint{disk.Fork(rand.New(rand.NewPCG(0, 0))), op})
		}
		if op.Kind == vfs.OpResize && strings.HasSuffix(op.Name, trashSuffix) {
			resized++
		}
		return nil
	})
	_, err := s.Maintain(last(), 1<<60, noThrottle)
	require.NoError(t, err)
	require.Greater(t, resized, 30)
	for _, c := range crashPoints {
		for way := range uint64(exhaustive(8, 64)) {
			rng := rand.New(rand.NewPCG(way, c.op.N))
			mode := vfs.CrashModes()[way%uint64(len(vfs.CrashModes()))]
			where := fmt.Sprintf("%v before operation %d (%v of %s at %d), way %d", mode, c.op.N, c.op.Kind, c.op.Name, c.op.Off, way)
			disk := c.disk.Fork(rng)
			disk.Crash(mode)
			opt, rootless := trashOptions(), way >= 5
			opt.Rand, opt.SingleReplica = rand.NewChaCha8([32]byte{byte(way), 7}), way%2 == 0
			if rootless {
				require.NoError(t, disk.RemoveExternally("/set/"+manifestName), where)
			}
			s, err := Open(disk.Mount(), "set", opt)
			require.NoError(t, err, where)
			require.Empty(t, s.Log().Holes(), where)
			require.False(t, s.Log().VoteInDoubt() || s.Log().EndInDoubt(), where)
			for _, d := range s.Damage() {
				require.True(t, rootless && d.Kind == KindManifest, "%s: %+v", where, d)
			}
			require.NoError(t, s.Scrub(noThrottle, func(d Damage) { t.Errorf("%s: %+v", where, d) }))
			last().mustHave(t, s)
			_, err = s.Maintain(last(), 1<<60, noThrottle)
			require.NoError(t, err, where)
			require.Empty(t, filesWith(disk, trashSuffix), where)
			require.LessOrEqual(t, len(filesWith(disk, ".seg")), 3, where)
			last().mustHave(t, s)
			require.NoError(t, s.Close(), where)
		}
	}
}

// TestRemovalResumes checks that an interrupted removal continues, in the same process and after a restart.
func TestRemovalResumes(t *testing.T) {
	disk := newTestDisk(1)
	s := withDeadFiles(t, disk.Mount(), "set")
	stop := errors.New("stop")
	stopAt := func(n int) func(int) error {
		return func(int) error {
			n--
			if n == 0 {
				return stop
			}
			return nil
		}
	}
	_, err := s.Maintain(last(), 1<<60, stopAt(5))
	require.ErrorIs(t, err, stop)
	left := filesWith(disk, trashSuffix)
	require.Greater(t, len(left), 2)
	require.Equal(t, int64(12*minTruncateStep), disk.Size(left[0]))
	waiting := int64(0)
	for _, name := range left {
		waiting += disk.Size(name)
	}
	require.Equal(t, waiting, s.trashed.subtract(0))
	_, err = s.Maintain(last(), 1<<60, stopAt(5)) // stops in the next file
	require.ErrorIs(t, err, stop)
	require.NoError(t, s.Close())

	s, err = Open(disk.Mount(), "set", trashOptions())
	require.NoError(t, err)
	require.Less(t, s.trashed.subtract(0), waiting)
	require.Greater(t, s.trashed.subtract(0), waiting-5*minTruncateStep)
	foreign, leftovers, err := s.UnknownFiles(disk.Mount())
	require.NoError(t, err)
	require.Empty(t, foreign)
	require.Len(t, leftovers, len(left))
	_, err = s.Maintain(last(), 1<<60, noThrottle)
	require.NoError(t, err)
	require.Empty(t, filesWith(disk, trashSuffix))
	require.Zero(t, s.trashed.subtract(0))
}

// pausedReads is a file system on which the next read of a body blocks until the test releases it. As in the kernel, closing the
// file does not end the read, and the read returns the file's content at the time of the release.
type pausedReads struct {
	vfs.FS
	of    atomic.Pointer[string]
	begun chan struct{}
	goOn  chan struct{}
}

func (b *pausedReads) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := b.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return &pausedFile{File: f, b: b, name: name}, nil
}

type pausedFile struct {
	vfs.File
	b    *pausedReads
	name string
}

func (f *pausedFile) ReadAt(p []byte, off int64) (int, error) {
	if of := f.b.of.Load(); of == nil || filepath.Base(f.name) != *of || len(p) != bodySize {
		return f.File.ReadAt(p, off)
	}
	kernel, err := f.b.FS.OpenFile(f.name, os.O_RDONLY, 0)
	if err != nil {
		return 0, err
	}
	defer kernel.Close()
	f.b.of.Store(nil)
	f.b.begun <- struct{}{}
	<-f.b.goOn
	return kernel.ReadAt(p, off)
}

// TestDeadFileIsNotTruncatedWhileRead checks that a read in progress returns the right data even if the file is closed and
// removed in the meantime.
func TestDeadFileIsNotTruncatedWhileRead(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "set")
	b := &pausedReads{FS: vfs.OS(), begun: make(chan struct{}), goOn: make(chan struct{})}
	s := withDeadFiles(t, b, dir)
	ref := Ref{}
	s.archiveFiles.covering(100, func(p *archivedFile) bool {
		ref = at(100, 3)
		require.NotNil(t, p.segment)
		_, err := p.get(at(100, 0), &s.entries, nil) // loads the segment's offset table
		require.NoError(t, err)
		b.of.Store(&p.name)
		return false
	})
	type result struct {
		m   Message
		err error
	}
	read := make(chan result)
	go func() {
		m, err := s.Message(ref)
		read <- result{m, err}
	}()
	<-b.begun
	steps := 0
	r, err := s.Maintain(last(), 1<<60, func(int) error { steps++; return nil })
	require.NoError(t, err)
	require.Positive(t, r.Dropped)
	require.Positive(t, steps, "those that nobody reads went bit by bit")
	names, err := vfs.OS().ReadDir(dir)
	require.NoError(t, err)
	require.NotContains(t, strings.Join(names, " "), trashSuffix)
	close(b.goOn)
	got := <-read
	require.NoError(t, got.err)
	require.Equal(t, testBody(ref), got.m.Body)
	require.NoError(t, s.Close())
}

// TestHardLinkedDeadFileIsNotTruncated covers a file that is part of a backup.
func TestHardLinkedDeadFileIsNotTruncated(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "set")
	s := withDeadFiles(t, vfs.OS(), dir)
	name := s.archiveFiles.all()[1].name
	backup := filepath.Join(filepath.Dir(dir), "backup")
	require.NoError(t, os.Link(filepath.Join(dir, name), backup))
	before, err := os.ReadFile(backup)
	require.NoError(t, err)
	_, err = s.Maintain(last(), 1<<60, noThrottle)
	require.NoError(t, err)
	require.NoFileExists(t, filepath.Join(dir, name))
	after, err := os.ReadFile(backup)
	require.NoError(t, err)
	require.Equal(t, before, after)
	require.NoError(t, s.Close())
}

// TestFullDiskGetsDeadFilesAtOnce covers a disk that is full before the files become dead, becomes full during their removal, or
// turns out to be full when space is needed.
func TestFullDiskGetsDeadFilesAtOnce(t *testing.T) {
	never := func(int) error {
		t.Error("a full disk waits")
		return nil
	}
	t.Run("before", func(t *testing.T) {
		disk := newTestDisk(1)
		s := withDeadFiles(t, disk.Mount(), "set")
		s.SetLowOnSpace(true)
		_, err := s.Maintain(last(), 1<<60, never)
		require.NoError(t, err)
		require.Empty(t, filesWith(disk, trashSuffix))
	})
	t.Run("in between", func(t *testing.T) {
		disk := newTestDisk(1)
		s := withDeadFiles(t, disk.Mount(), "set")
		waited := 0
		_, err := s.Maintain(last(), 1<<60, func(int) error {
			waited++
			if waited == 3 {
				s.SetLowOnSpace(true)
			}
			return nil
		})
		require.NoError(t, err)
		require.Equal(t, 3, waited)
		require.Empty(t, filesWith(disk, trashSuffix))
	})
	t.Run("when room is needed", func(t *testing.T) {
		disk := newTestDisk(1)
		s := withDeadFiles(t, disk.Mount(), "set")
		require.NoError(t, s.EnsureBallast())
		stop := errors.New("stop")
		_, err := s.Maintain(last(), 1<<60, func(int) error { return stop })
		require.ErrorIs(t, err, stop)
		waiting := filesWith(disk, trashSuffix)
		require.NotEmpty(t, waiting)
		disk.SetBudget(disk.Used())
		for i := uint64(600); len(filesWith(disk, trashSuffix)) > 0; i++ {
			require.NoError(t, s.Log().Append(testEntries(1, i, i+1), segment.HardState{Term: 1, Commit: i - 1}, true))
		}
		require.Zero(t, s.trashed.subtract(0))
		require.Len(t, filesWith(disk, ballastName(0)), 1)
		require.Len(t, filesWith(disk, ballastName(ballastFiles-1)), 1, "the ballast is not touched while there is something dead")
		require.True(t, s.MakeRoom(false))
		require.Empty(t, filesWith(disk, ballastName(ballastFiles-1)))
	})
}

// TestFailedRemovalIsRetried checks that the file is retried after all other files.
func TestFailedRemovalIsRetried(t *testing.T) {
	disk := newTestDisk(1)
	s := withDeadFiles(t, disk.Mount(), "set")
	first := true
	disk.OnOp(func(op vfs.Op) error {
		if first && strings.HasSuffix(op.Name, trashSuffix) && op.Kind == vfs.OpRemove {
			first = false
			return errors.New("not now")
		}
		return nil
	})
	_, err := s.Maintain(alive{}, 1<<60, noThrottle)
	require.NoError(t, err)
	require.False(t, first)
	_, err = s.Maintain(alive{}, 1<<60, noThrottle)
	require.NoError(t, err)
	require.Empty(t, filesWith(disk, trashSuffix))
	require.Zero(t, s.trashed.subtract(0))
}

// TestPaceOfRemoving checks that a few dead files are removed slowly, and that many files take only a little longer, so that they
// cannot pile up.
func TestPaceOfRemoving(t *testing.T) {
	const step, segment, rate = 1 << 20, 64 << 20, 64 << 20 // rate is that of package set, in bytes written per second
	seconds := func(files int) float64 {
		worth := 0
		for waiting := int64(files) * segment; waiting > 0; waiting -= step {
			worth += stepCost(step, waiting, segment)
		}
		return float64(worth) / rate
	}
	require.Equal(t, 256<<10, stepCost(step, segment, segment), "4 ms")
	require.InDelta(t, 0.25, seconds(1), 0.01)
	require.InDelta(t, 1, seconds(usualTrash), 0.01)
	for files := usualTrash; files <= 4096; files *= 2 {
		require.LessOrEqual(t, seconds(files), 1.01+math.Log(float64(files)/usualTrash), "%d segments", files)
	}
	// A set writes 500 MB per second and all of it dies. The trash must not grow from one snapshot to the next.
	const written = 500 << 20
	files, peak := 4, 0
	for range 100 {
		files = max(usualTrash, int(math.Ceil((0.5+seconds(files))*written/segment)))
		peak = max(peak, files)
	}
	require.Equal(t, peak, files, "it has settled")
	require.Less(t, peak, 32)
}

// TestScrubbedDeadFileIsRemovedGradually exists because a file that is unlinked while open frees all its space at once when the
// scrubber closes it.
func TestScrubbedDeadFileIsRemovedGradually(t *testing.T) {
	steps := func(scrubbed bool) int {
		s, err := Create(vfs.OS(), filepath.Join(t.TempDir(), "set"), trashOptions(), testSnapshot(10))
		require.NoError(t, err)
		defer s.Close()
		mustAppend(t, s, 11, 600)
		require.NoError(t, s.SaveSnapshot(testSnapshot(598)))
		require.NoError(t, s.SaveSnapshot(testSnapshot(599)))
		first, truncations := s.log.FirstNumber(), 0
		reading, goOn, ended := make(chan struct{}), make(chan struct{}), make(chan error, 1)
		rests := 0
		go func() {
			_, err := s.log.Verify(first, func(int) error {
				rests++
				if rests == 1 && scrubbed {
					close(reading)
					<-goOn
				}
				return nil
			})
			ended <- err
		}()
		if scrubbed {
			<-reading
		} else {
			require.NoError(t, <-ended)
		}
		_, err = s.Maintain(last(), 1<<60, func(int) error {
			if name := (&segment.Info{Number: first}).Name() + trashSuffix; s.files.InUse(s.path(name)) && scrubbed {
				scrubbed = false
				close(goOn)
				require.NoError(t, <-ended)
				return nil
			}
			truncations++
			return nil
		})
		require.NoError(t, err)
		require.False(t, scrubbed, "it was waited for")
		return truncations
	}
	require.Equal(t, steps(false), steps(true))
}

func TestScrubberReleasesDeadArchiveFile(t *testing.T) {
	s := withDeadFiles(t, vfs.OS(), filepath.Join(t.TempDir(), "set"))
	throttle := s.whileArchived(s.archiveFiles.all()[0], noThrottle)
	require.NoError(t, throttle(1))
	_, err := s.Maintain(last(), 1<<60, noThrottle)
	require.NoError(t, err)
	require.ErrorIs(t, throttle(1), errDiscarded)
}
