package localfile

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cli/interrupt"
)

// Secrets, keys and certificates are written under a lock, first to hidden files beside their final names, and then renamed. So
// after a crash a file is either complete or absent, and the next run overwrites the hidden files that a killed run has left.

const (
	// fileLockTimeout is how long a command waits for another command that writes the same file, which takes a few synced writes.
	fileLockTimeout = 30 * time.Second
	fileLockRetry   = 10 * time.Millisecond
)

// File is the content of a file to be installed.
type File struct {
	Path string
	Data []byte
	Mode os.FileMode
}

func hiddenBeside(path, suffix string) string {
	return filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+suffix)
}

// StagedPath returns the hidden file that holds the new content of path until it is complete.
func StagedPath(path string) string { return hiddenBeside(path, ".cmq-new") }

// WithLock runs write while no other command writes the file at path. Ctrl-C and SIGTERM end the wait for the lock, but not write.
func WithLock(path string, write func() error) error {
	ctx, stop := interrupt.Context(context.Background())
	defer stop()
	name := hiddenBeside(path, ".cmq-lock")
	for deadline := time.Now().Add(fileLockTimeout); time.Now().Before(deadline); {
		lock, err := tryFileLock(name)
		if err != nil {
			return fmt.Errorf("%s cannot be written: %w", path, err)
		}
		if lock != nil {
			defer lock.Close()
			defer os.Remove(name) // removed while the lock is held; it stays on systems that cannot remove an open file
			return write()
		}
		if err := clock.Sleep(ctx, clock.Real(), fileLockRetry); err != nil {
			return err
		}
	}
	return fmt.Errorf("another command has been writing %s for %v; stop that command, and then run this command again", path, fileLockTimeout)
}

// tryFileLock returns the locked file, or nil if another process holds the lock or has just released it.
func tryFileLock(name string) (*os.File, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	taken, err := TryLockExclusive(f)
	if taken {
		return nil, f.Close()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	locked, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if named, err := os.Stat(name); err != nil || !os.SameFile(locked, named) { // the previous holder has removed this file
		return nil, f.Close()
	}
	return f, nil
}

// Install replaces files of one directory, in their order. No file is replaced before all are written. The caller holds the lock.
func Install(files ...File) error {
	var paths []string
	for _, f := range files {
		paths = append(paths, f.Path)
		if err := f.stage(); err != nil {
			for _, path := range paths {
				os.Remove(StagedPath(path))
			}
			return fmt.Errorf("%s cannot be written: %w", f.Path, err)
		}
	}
	return Commit(paths...)
}

func (f *File) stage() error {
	name := StagedPath(f.Path)
	if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	out, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, f.Mode)
	if err != nil {
		return err
	}
	_, err = out.Write(f.Data)
	return errors.Join(err, setAccess(out, f.Mode, f.Path), out.Sync(), out.Close())
}

// Commit renames staged files of one directory to their final names, and syncs the directory.
func Commit(paths ...string) error {
	for _, path := range paths {
		if err := os.Rename(StagedPath(path), path); err != nil {
			return err
		}
	}
	return vfs.OS().SyncDir(filepath.Dir(paths[0]))
}
