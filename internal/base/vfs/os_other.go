//go:build !linux

package vfs

// WritevAt writes one buffer after another.
func (f *osFile) WritevAt(bufs [][]byte, off int64) error {
	for _, b := range bufs {
		if _, err := f.WriteAt(b, off); err != nil {
			return err
		}
		off += int64(len(b))
	}
	return nil
}

// WriteEnd uses the page cache on this system.
func (f *osFile) WriteEnd(bufs [][]byte, off int64) error { return f.WritevAt(bufs, off) }

// dropCached leaves the page cache to the system.
func (f *osFile) dropCached(off, n int64) {}

// direct is a stub; direct I/O is used only on Linux.
type direct struct{}

func (*direct) invalidate() {}
func (*direct) close()      {}

// Preallocate creates a sparse file, so a later write may fail partway with a full disk.
func (f *osFile) Preallocate(size int64) error {
	old, err := f.Size()
	if err != nil || old >= size {
		return err
	}
	return f.Truncate(size)
}
