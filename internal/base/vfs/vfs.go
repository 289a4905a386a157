// Package vfs abstracts the disk. FS and File have the few file operations that the store needs. OS is the real implementation. Disk
// is a simulated one for tests and the simulator: it tracks which bytes and names would survive a power failure, and can inject disk
// faults. Overlay, Watched, Counted and TolerateReadErrors wrap another FS.
//
// It is not a general file system: it has no permissions, no links, no renames between directories and no memory mapping. Its main
// callers are the store and the tools that work on data directories.
package vfs

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
)

// Errors that callers check for. Both implementations report missing and existing files as fs.ErrNotExist and fs.ErrExist, and a
// full disk as syscall.ENOSPC.
var (
	// ErrCrashed is returned by every file and mount of a simulated disk that was opened before the last crash.
	ErrCrashed = errors.New("the simulated process has crashed")
	// ErrLocked says that a live process holds the lock.
	ErrLocked = errors.New("locked by another process")
)

// FS is a file system. All methods are safe for concurrent use.
type FS interface {
	// OpenFile is os.OpenFile for regular files. It supports O_CREATE, O_EXCL, O_TRUNC, O_RDONLY and O_RDWR.
	OpenFile(name string, flag int, perm os.FileMode) (File, error)
	// Remove removes a file or an empty directory.
	Remove(name string) error
	// Rename atomically renames from to to, replacing any existing file. Both must be in the same directory.
	Rename(from, to string) error
	MkdirAll(dir string, perm os.FileMode) error
	// ReadDir lists the names in dir in lexical order.
	ReadDir(dir string) ([]string, error)
	Stat(name string) (Info, error)
	// SyncDir makes the names in dir durable: what was created, renamed and removed in it.
	SyncDir(dir string) error
	// Lock takes an exclusive lock on the file of that name, creating it if need be; ErrLocked if a live process
	// holds it. The lock ends with Close or with the process.
	Lock(name string) (io.Closer, error)
	// Space returns the capacity and the free space of the file system that holds dir.
	Space(dir string) (Space, error)
}

// Space is the capacity and the free space of a file system, as available to an unprivileged program.
type Space struct {
	Total, Free uint64 // bytes
	// Inodes is the maximum number of files and directories, or 0 if there is no limit.
	Inodes, FreeInodes uint64
	// FileSystem is the type of the file system as mount shows it, for example "ext4". It is empty if the type is not known.
	FileSystem string
	// FileOverhead is the number of bytes that a file takes besides its contents, if a wrapper adds a header.
	FileOverhead int64
}

// Info describes a file or directory.
type Info struct {
	Size int64
	Dir  bool
	// Links is the file's number of hard links, which is 1 unless another program has added some. It has no meaning for a directory.
	Links uint64
	// Modified changes when another program writes or replaces the file. Only its equality has a meaning.
	Modified int64
	ID       FileID
}

// File is an open file. Reads may run concurrently with writes. A concurrent Close makes a read fail with os.ErrClosed.
type File interface {
	io.ReaderAt
	io.WriterAt
	// WritevAt writes the buffers consecutively at off. It writes all bytes or returns an error.
	WritevAt(bufs [][]byte, off int64) error
	// WriteEnd is WritevAt for the end of a log that will not be read soon. It may bypass the page cache, and may overwrite up to 4
	// KiB after the written bytes with zeros. It must not run concurrently with Close or with another change of the file.
	WriteEnd(bufs [][]byte, off int64) error
	// Consumed says that a reader, which moves forward through the file, has read n bytes at off. Earlier bytes may
	// then leave the page cache. It changes no contents.
	Consumed(off, n int64)
	// Sync makes the bytes and the size durable (fdatasync), but not the name. After an error the contents on disk are unknown, and
	// the file must not be trusted or written again.
	Sync() error
	Truncate(size int64) error
	// Preallocate reserves space up to size and makes the file that long; the new part reads as zeros. It never
	// makes a file shorter.
	Preallocate(size int64) error
	Size() (int64, error)
	ID() (FileID, error)
	Encryption() Encryption
	Close() error
}

// ReadFile returns the bytes of a file.
func ReadFile(fs FS, name string) ([]byte, error) { return ReadStart(fs, name, math.MaxInt64) }

// ReadStart returns at most limit bytes from the start of a file. It is for files that are small unless they are corrupted.
func ReadStart(fs FS, name string, limit int64) ([]byte, error) {
	f, err := fs.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	data := make([]byte, min(size, limit))
	if n, err := f.ReadAt(data, 0); n < len(data) {
		return nil, fmt.Errorf("%s: read %d of %d bytes: %w", name, n, len(data), err)
	}
	return data, nil
}

// TempSuffix ends the name of a file that is still being written. Such a file is ignored until it is renamed.
const TempSuffix = ".tmp"

// WriteFile atomically replaces the file name with the concatenation of bufs. After a crash at any moment, either the old file or
// the new file exists. Once WriteFile has returned nil, the new file is durable.
func WriteFile(fs FS, name string, bufs ...[]byte) error {
	temp := name + TempSuffix
	if err := writeSynced(fs, temp, bufs); err != nil {
		_ = fs.Remove(temp) // only to free the space
		return err
	}
	if err := fs.Rename(temp, name); err != nil {
		return err
	}
	return fs.SyncDir(filepath.Dir(name))
}

func writeSynced(fs FS, name string, bufs [][]byte) (err error) {
	f, err := fs.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := f.WritevAt(bufs, 0); err != nil {
		return err
	}
	return f.Sync()
}

// MakeDirs is MkdirAll that also makes the names of dir and of all newly created parents durable.
func MakeDirs(fs FS, dir string) error {
	parents := []string{filepath.Dir(dir)}
	for p := parents[0]; p != filepath.Dir(p); p = filepath.Dir(p) {
		_, err := fs.Stat(p)
		if err == nil {
			break
		}
		if !errors.Is(err, os.ErrNotExist) {
			return err
		}
		parents = append(parents, filepath.Dir(p))
	}
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for _, parent := range slices.Backward(parents) {
		if err := fs.SyncDir(parent); err != nil {
			return err
		}
	}
	return nil
}
