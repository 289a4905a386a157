package store

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/opencmq/cmq/internal/store/segment"
)

// LostFiles returns the files that the store needs and that are not in its directory. Reads and writes do not notice
// such a loss while the file is open. LostFiles reads the directory once, and opens no file unless one is lost. Any
// goroutine may call it.
//
// Compaction removes a file only after the manifest has stopped listing it. So a file is lost if it is absent, and is
// still needed afterwards.
func (s *Store) LostFiles() ([]Damage, error) {
	needed := s.neededFiles()
	names, err := s.fs.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	absent := map[string]bool{}
	for _, d := range needed {
		if _, found := slices.BinarySearch(names, d.File); found {
			continue
		}
		_, err := s.fs.Stat(s.path(d.File)) // a listing may omit a file that is replaced meanwhile
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		absent[d.File] = err != nil
	}
	if len(absent) == 0 {
		return nil, nil
	}
	lost := slices.DeleteFunc(s.neededFiles(), func(d Damage) bool { return !absent[d.File] })
	for i := range lost {
		d := &lost[i]
		d.AwaitingRestore = s.onlyOperatorCanRestore(d)
		d.File = s.path(d.File)
		d.Why = "the file is missing"
		d.Absent = true
	}
	return lost, nil
}

// neededFiles describes each file that the manifest or the log lists. Damage.File is the name without the directory.
func (s *Store) neededFiles() []Damage {
	first, last := s.log.Numbers()
	m := s.manifest()
	files := []Damage{{File: manifestName, Kind: KindManifest}}
	for number := max(first, m.first); number <= last; number++ { // the manifest drops a segment before the log does
		info := segment.Info{Number: number}
		files = append(files, Damage{File: info.Name(), Kind: KindLog, Number: number})
	}
	archived := func(name string, number, lo, hi uint64) {
		files = append(files, Damage{File: name, Kind: KindArchive, Number: archiveKey(name, number), Lo: lo, Hi: hi})
	}
	for _, i := range m.segments {
		archived(i.Name(), i.Number, i.First, i.Last+1)
	}
	for _, i := range m.files {
		archived(i.Name(), i.Number, i.Lo, i.Hi)
	}
	if newest := m.newest(); newest != nil {
		files = append(files, Damage{File: newest.Name(), Kind: KindSnapshot, Number: newest.Number})
		for _, f := range newest.refs {
			files = append(files, Damage{File: f.Name, Kind: KindRefs})
		}
		for _, name := range filesOnlyOf(m.snapshots, []snapshot{*newest}) {
			files = append(files, Damage{File: name, Kind: KindSnapshot, Number: m.snapshots[0].Number})
		}
	}
	return files
}

// onlyOperatorCanRestore computes Damage.AwaitingRestore for a lost file.
func (s *Store) onlyOperatorCanRestore(d *Damage) bool {
	if d.Kind != KindArchive {
		return d.Kind == KindRefs && s.FileMayBeRestored(d.File)
	}
	awaiting := s.FileMayBeRestored(d.File)
	s.archiveFiles.covering(d.Lo, func(p *archivedFile) bool {
		if p.key == d.Number {
			awaiting = s.awaitingRestore(p) // false if the file is still open, so that it can be copied
		}
		return p.key != d.Number
	})
	return awaiting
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
