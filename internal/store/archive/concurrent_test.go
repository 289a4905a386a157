package archive

import (
	"io/fs"
	"maps"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/vfs"
)

// hookedFS calls beforeRead with the offset of every read.
type hookedFS struct {
	vfs.FS
	beforeRead func(off int64)
}

type hookedFile struct {
	vfs.File
	fs *hookedFS
}

func (h *hookedFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := h.FS.OpenFile(name, flag, perm)
	return hookedFile{f, h}, err
}

func (f hookedFile) ReadAt(p []byte, off int64) (int, error) {
	f.fs.beforeRead(off)
	return f.File.ReadAt(p, off)
}

// duringBlockRead returns a file of three index blocks, and the first message of each. The next read of the second block
// calls meanwhile first.
func duringBlockRead(t *testing.T, meanwhile func(f *File, firsts []Ref)) (*File, []Ref) {
	disk := &hookedFS{FS: newTestDisk(1).Mount(), beforeRead: func(int64) {}}
	f := Open(disk, "/", testID, write(t, disk.FS, testID, 12, testMessages(3*blockMessages)))
	require.NoError(t, f.Check())
	blocks := f.open.blocks
	firsts := []Ref{blocks[0].first, blocks[1].first, blocks[2].first}
	var once sync.Once
	disk.beforeRead = func(off int64) {
		if off == blocks[1].off {
			once.Do(func() { meanwhile(f, firsts) })
		}
	}
	return f, firsts
}

// indexReads are the ways to read the index block of a message. Each reports whether it has found the message.
var indexReads = map[string]func(*File, Ref) bool{
	"Has": func(f *File, ref Ref) bool {
		has, _ := f.Has(ref)
		return has
	},
	"Unlisted": func(f *File, ref Ref) bool { return f.Unlisted(ref, 1) == 0 },
	"Each": func(f *File, ref Ref) bool {
		seen := map[Ref]int{}
		err := f.Each(func(r Ref) error {
			seen[r]++
			return nil
		})
		return err == nil && seen[ref] == 1 && len(seen) == 3*blockMessages
	},
}

func TestMessageIsReadWhileAnotherReadWaitsForTheIndex(t *testing.T) {
	reads := map[string]func(*File, Ref) bool{"Get": func(f *File, ref Ref) bool {
		_, err := f.Get(ref, new(Cursor))
		return err == nil
	}}
	maps.Copy(reads, indexReads)
	for name, read := range reads {
		passed := false
		f, firsts := duringBlockRead(t, func(f *File, firsts []Ref) {
			require.True(t, f.mu.TryLock(), "%s holds the lock during a read", name)
			f.mu.Unlock()
			_, err := f.Get(firsts[2], new(Cursor))
			passed = err == nil
		})
		require.True(t, read(f, firsts[1]), name)
		require.True(t, passed, name)
	}
}

func TestIndexReadsSurviveARelease(t *testing.T) {
	for name, read := range indexReads {
		f, firsts := duringBlockRead(t, func(f *File, _ []Ref) { require.NoError(t, f.Release()) })
		require.True(t, read(f, firsts[1]), name)
	}
}
