package vfs

import (
	"errors"
	"io"

	"golang.org/x/sys/unix"
)

// maxVectors is the maximum number of buffers in one pwritev (IOV_MAX).
const maxVectors = 1024

// WritevAt normally needs one pwritev. After a short write it continues with the remaining bytes.
func (f *osFile) WritevAt(bufs [][]byte, off int64) error {
	f.direct.invalidate()
	rest := append([][]byte(nil), bufs...)
	return f.control("pwritev", func(fd int) error {
		for len(rest) > 0 {
			n, err := unix.Pwritev(fd, rest[:min(len(rest), maxVectors)], off)
			if err != nil {
				return err
			}
			if n == 0 && len(rest[0]) > 0 {
				return io.ErrShortWrite
			}
			off += int64(n)
			rest = advance(rest, n)
		}
		return nil
	})
}

// advance drops the first n bytes, and any empty buffers that follow them.
func advance(bufs [][]byte, n int) [][]byte {
	for len(bufs) > 0 && n >= len(bufs[0]) {
		n -= len(bufs[0])
		bufs = bufs[1:]
	}
	if n > 0 {
		bufs[0] = bufs[0][n:]
	}
	return bufs
}

// dropCached removes n bytes at off from the page cache. If that fails, they only stay there longer.
func (f *osFile) dropCached(off, n int64) {
	_ = f.control("fadvise", func(fd int) error { return unix.Fadvise(fd, off, n, unix.FADV_DONTNEED) })
}

// Sync is fdatasync: the size is made durable too, the times are not.
func (f *osFile) Sync() error { return f.control("fdatasync", unix.Fdatasync) }

// Preallocate uses fallocate and extends the file's size. File systems without fallocate get a sparse file, so a later write may
// fail partway with a full disk.
func (f *osFile) Preallocate(size int64) error {
	old, err := f.Size()
	if err != nil || old >= size {
		return err
	}
	err = f.control("fallocate", func(fd int) error { return unix.Fallocate(fd, 0, 0, size) })
	if errors.Is(err, unix.EOPNOTSUPP) {
		return f.Truncate(size)
	}
	return err
}

// blockSize returns the unit of the block counts of statfs. Bsize may be larger: it is the preferred I/O size, up to 1 MiB on NFS.
func blockSize(st *unix.Statfs_t) uint64 { return uint64(st.Frsize) }

// zfsSuperMagic is missing in the kernel's headers, because ZFS is not a part of Linux.
const zfsSuperMagic = 0x2fc12fc1

// fileSystems has the names of file systems by their number in statfs(2). ext2 and ext3 have the number of ext4.
var fileSystems = map[uint32]string{
	unix.EXT4_SUPER_MAGIC: "ext4", unix.XFS_SUPER_MAGIC: "xfs", unix.TMPFS_MAGIC: "tmpfs", unix.OVERLAYFS_SUPER_MAGIC: "overlay",
	unix.BTRFS_SUPER_MAGIC: "btrfs", unix.BCACHEFS_SUPER_MAGIC: "bcachefs", zfsSuperMagic: "zfs",
	unix.NFS_SUPER_MAGIC: "nfs", unix.CIFS_SUPER_MAGIC: "cifs", unix.SMB2_SUPER_MAGIC: "cifs", unix.CEPH_SUPER_MAGIC: "ceph",
}

func fileSystem(st *unix.Statfs_t) string { return fileSystems[uint32(st.Type)] }
