package store

import (
	"errors"
	"io/fs"

	"github.com/opencmq/cmq/internal/base/vfs"
)

// damageMarkerName is an empty file that exists while damage in the archive awaits its repair. Only a scrub finds
// damaged message bodies, so without it a restart would forget them. Releases up to 0.4.0 log it as an unknown file.
const damageMarkerName = "DAMAGED"

// MarkedDamaged reports whether the marker exists, or may exist.
func (s *Store) MarkedDamaged() bool {
	_, err := s.fs.Stat(s.path(damageMarkerName))
	return !errors.Is(err, fs.ErrNotExist)
}

// MarkDamaged creates or removes the marker. Any goroutine may call it.
func (s *Store) MarkDamaged(damaged bool) error {
	var err error
	switch {
	case damaged == s.MarkedDamaged():
		return nil
	case damaged:
		err = vfs.WriteFile(s.fs, s.path(damageMarkerName))
	default:
		err = s.fs.Remove(s.path(damageMarkerName))
	}
	if err != nil {
		return err
	}
	return s.fs.SyncDir(s.dir)
}
