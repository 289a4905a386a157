package vfs

import (
	"errors"
	"io/fs"
)

// FileID tells a file from a copy of it. Only its equality has a meaning, and only while the file is open, because the
// ID of a deleted file is used again. It is zero for all files of an Overlay, and on Windows.
type FileID struct {
	device, inode uint64
	simulated     *inode
}

// IsUnlinked reports whether name no longer leads to the open file f, because the file was deleted or replaced. Writes
// to such a file succeed, but are gone once it is closed.
func IsUnlinked(fsys FS, name string, f File) (bool, error) {
	before, err := f.ID()
	if err != nil {
		return false, err
	}
	info, err := fsys.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	if err != nil || info.ID == before {
		return false, err
	}
	after, err := f.ID() // a change of the encryption key moves open files to a new copy
	return err == nil && after == before, err
}

// ID implements File.
func (f *osFile) ID() (FileID, error) {
	info, err := f.Stat()
	if err != nil {
		return FileID{}, err
	}
	return fileID(info), nil
}

// ID implements File.
func (h *handle) ID() (FileID, error) {
	if err := h.begin(Op{Kind: OpStat}); err != nil {
		return FileID{}, fail("stat", h.name, err)
	}
	defer h.mount.disk.mu.Unlock()
	return FileID{simulated: h.node}, nil
}

// ID implements File.
func (*overlayFile) ID() (FileID, error) { return FileID{}, nil }
