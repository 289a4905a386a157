//go:build unix

package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

func links(info os.FileInfo) uint64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(st.Nlink)
	}
	return 1
}

func fileID(info os.FileInfo) FileID {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return FileID{device: uint64(st.Dev), inode: uint64(st.Ino)}
	}
	return FileID{}
}

func (osFS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	err = ignoringEINTR(func() error { return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) })
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = ErrLocked
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", name, err), f.Close())
	}
	return f, nil
}

func (osFS) Space(dir string) (Space, error) {
	var st unix.Statfs_t
	if err := ignoringEINTR(func() error { return unix.Statfs(dir, &st) }); err != nil {
		return Space{}, fmt.Errorf("statfs %s: %w", dir, err)
	}
	return spaceOf(&st), nil
}

func spaceOf(st *unix.Statfs_t) Space {
	block := blockSize(st)
	used, free := uint64(st.Blocks)-uint64(st.Bfree), uint64(st.Bavail)
	return Space{
		Total: (used + free) * block, Free: free * block,
		Inodes: uint64(st.Files), FreeInodes: uint64(st.Ffree), FileSystem: fileSystem(st),
	}
}
