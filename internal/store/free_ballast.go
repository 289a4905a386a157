package store

import (
	"path/filepath"

	"github.com/opencmq/cmq/internal/base/vfs"
)

// FreeBallast removes one ballast file of a store that is not open, and reports whether that has freed space. It is for
// a node that cannot start without a small write. The store creates the file again when there is room.
func FreeBallast(fsys vfs.FS, dir string) bool {
	for i := ballastFiles - 1; i >= 0; i-- {
		if fsys.Remove(filepath.Join(dir, ballastName(i))) == nil {
			return fsys.SyncDir(dir) == nil // file systems reuse blocks only after the removal is durable
		}
	}
	return false
}
