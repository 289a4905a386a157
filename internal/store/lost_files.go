package store

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store/segment"
)

// LostFiles returns the files that the store needs and that another program has deleted, cut short or replaced with an
// older copy. Reads and writes do not notice such a loss while the file is open. LostFiles continues after an I/O
// error, and also returns the first. Any goroutine may call it.
//
// It costs a Stat for each file of the archive and the snapshots, and a few reads for each other file.
//
// Compaction removes a file only after the manifest has stopped listing it. So a file is lost only if it is still
// needed after the check.
func (s *Store) LostFiles() ([]Damage, error) {
	c := &fileCheck{s: s}
	c.checkLog() // first, because its segments move to the archive
	for _, p := range s.archiveFiles.all() {
		why, err := s.examine(p)
		d := Damage{File: p.name, Kind: KindArchive, Number: p.key, Lo: p.lo, Hi: p.hi}
		d.AwaitingRestore = why != "" && s.awaitingRestore(p) // false if the file is open, so that it can be copied
		c.add(d, why, err)
	}
	c.checkSnapshots()
	why, err := s.manifestDamage()
	c.add(Damage{File: manifestName, Kind: KindManifest}, why, err)
	if len(c.lost) == 0 {
		return nil, c.err
	}
	m := s.manifest()
	listed := m.names()
	lost := slices.DeleteFunc(c.lost, func(d Damage) bool {
		switch d.Kind {
		case KindLog:
			return d.Number < m.first // the manifest drops a segment before the log does
		case KindArchive, KindSnapshot, KindRefs:
			return !listed[d.File]
		}
		return false
	})
	for i := range lost {
		lost[i].File = s.path(lost[i].File)
	}
	return lost, c.err
}

// fileCheck is the state of one call of LostFiles.
type fileCheck struct {
	s    *Store
	lost []Damage // File is the name without the directory
	err  error
}

// add takes the result of the check of one file.
func (c *fileCheck) add(d Damage, why string, err error) {
	c.err = cmp.Or(c.err, err)
	if why != "" {
		d.Why = why
		c.lost = append(c.lost, d)
	}
}

func (c *fileCheck) checkLog() {
	log := c.s.log
	c.err = log.CheckFiles(func(number uint64, why string) {
		info := segment.Info{Number: number}
		c.add(Damage{File: info.Name(), Kind: KindLog, Number: number}, why, nil)
	})
	holes, err := log.VerifySpare()
	c.err = cmp.Or(c.err, err)
	for _, h := range holes {
		c.add(Damage{File: filepath.Base(h.File), Kind: KindSpare}, h.Why, nil)
	}
	why, err := log.CheckHardState()
	c.add(Damage{File: segment.HardStateFile, Kind: KindHardState}, why, err)
}

// checkSnapshots checks only sizes. These files are written once, so an older copy is shorter or equal.
func (c *fileCheck) checkSnapshots() {
	m := c.s.manifest()
	seen := map[string]bool{}
	check := func(d Damage, size int64) {
		if seen[d.File] {
			return
		}
		seen[d.File] = true
		_, why, err := c.s.checkSize(d.File, size)
		d.AwaitingRestore = why != "" && d.Kind == KindRefs && c.s.FileMayBeRestored(d.File)
		c.add(d, why, err)
	}
	for i, img := range slices.Backward(m.snapshots) {
		check(Damage{File: img.Name(), Kind: KindSnapshot, Number: img.Number}, img.Size)
		for _, f := range img.refs {
			d := Damage{File: f.Name, Kind: KindRefs}
			if i < len(m.snapshots)-1 { // no queue reads it, so new snapshots replace it
				d = Damage{File: f.Name, Kind: KindSnapshot, Number: img.Number}
			}
			check(d, f.Size)
		}
	}
}

const whyAbsent = "the file is missing"

// checkSize says why a file does not have the size that was written, or returns "".
func (s *Store) checkSize(name string, size int64) (info vfs.Info, why string, err error) {
	info, err = s.fs.Stat(s.path(name))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return info, whyAbsent, nil
	case err == nil && info.Size < size:
		return info, describeMismatch(nil, info.Size, size), nil
	}
	return info, "", err
}

// examine says why an archived file is lost now, or returns "", and records that in p.lost. An open file stays readable
// after it was deleted, but only until it is closed, so it is no copy of its messages.
//
// A deleted file that is still open stays lost until Rewrite has copied it, because a copy that is put back may be
// damaged.
func (s *Store) examine(p *archivedFile) (why string, err error) {
	info, why, err := s.checkSize(p.name, p.size)
	if why == "" && err == nil && p.segment != nil {
		why, err = p.checkSegment(info)
	}
	if err != nil {
		return "", err // the error says nothing about the file
	}
	if why == whyAbsent || p.deletedOpen.Load() {
		movedBack := why != whyAbsent && p.reads(info.ID)
		open := !movedBack && p.check() == nil
		p.deletedOpen.Store(open)
		if open {
			why = cmp.Or(why, "the file was replaced")
		}
	}
	lost := why != ""
	if p.lost.Swap(lost) != lost {
		s.changed.add(p.entries())
		if !lost { // the operator has put it back, and the reader may have the table of a partial copy
			_ = p.release()
		}
	}
	return why, nil
}

// look is the result of reading a file, which holds as long as the file has this info.
type look struct {
	info vfs.Info
	why  string // empty if the file is whole
}

// checkSegment says why the file under the segment's name is not the whole segment, or returns "". An older copy has
// its preallocated size, so the file is read if it has changed since the last look.
func (p *archivedFile) checkSegment(info vfs.Info) (why string, err error) {
	if seen := p.seen.Load(); seen != nil && seen.info == info {
		return seen.why, nil
	}
	err = p.segment.CheckFile()
	if damage, ok := errors.AsType[*segment.DamageError](err); ok {
		why = damage.Why
	} else if errors.Is(err, fs.ErrNotExist) {
		return whyAbsent, nil
	} else if err != nil {
		return "", err
	}
	p.seen.Store(&look{info, why})
	return why, nil
}

// InDeletedOpenFile reports whether a message is in the range of an archived file that was deleted, but is still open.
// Such a file keeps its space until Rewrite has copied it. InDeletedOpenFile does not access the disk.
func (s *Store) InDeletedOpenFile(ref Ref) (found bool) {
	s.archiveFiles.covering(ref.Index, func(p *archivedFile) bool {
		found = p.deletedOpen.Load()
		return !found
	})
	return found
}

// isAbsent reports whether a file of the store is known not to exist.
func (s *Store) isAbsent(path string) bool {
	_, err := s.fs.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// RecreateSegment calls Log.Recreate through Options.Serial. It must not run beside a compaction.
func (s *Store) RecreateSegment(number uint64) error {
	return s.opt.Serial(func() error { return s.log.Recreate(number) })
}
