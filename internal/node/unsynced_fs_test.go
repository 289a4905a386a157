package node

import (
	"os"

	"github.com/opencmq/cmq/internal/base/vfs"
)

// unsyncedFS is a file system whose syncs do nothing. Tests with real data directories do not simulate power failures, so syncs would
// only slow them down. Tests of power failures use the simulated disk: see newMemCluster.
type unsyncedFS struct{ vfs.FS }

// withRealSyncs replaces unsyncedFS, so that the race detector also sees the code for syncs and direct writes.
func withRealSyncs(o *Options) { o.FS = vfs.OS() }

func (unsyncedFS) SyncDir(string) error { return nil }

func (fs unsyncedFS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := fs.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return unsyncedFile{f}, nil
}

type unsyncedFile struct{ vfs.File }

func (unsyncedFile) Sync() error { return nil }

// WriteEnd uses the page cache, because a direct write would wait for the disk too.
func (f unsyncedFile) WriteEnd(bufs [][]byte, off int64) error { return f.WritevAt(bufs, off) }
