package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
	"github.com/opencmq/cmq/internal/store/snapshotfile"
)

// Staging is a snapshot with its reference files that is being downloaded from another replica. The download goes to part files
// beside the files in use, and has no effect on the store until Install. The part files survive a restart. A Staging is not safe for
// concurrent use.
type Staging struct {
	s           *Store
	index, term uint64
	sum         uint32
	files       map[string]vfs.File // open part files
	done        Snapshot
	info        snapshotfile.Info
	hs          segment.HardState
}

// Stage begins or resumes the download of a snapshot. sum is its SnapshotSum, which is needed because there may be several different
// snapshots of one entry. Stage removes the part files of other snapshots. It keeps the part files of reference files, which this
// snapshot may use too.
func (s *Store) Stage(index, term uint64, sum uint32) (*Staging, error) {
	st := &Staging{s: s, index: index, term: term, sum: sum, files: map[string]vfs.File{}}
	names, err := s.fs.ReadDir(s.dir)
	if err != nil {
		return nil, fmt.Errorf("stage: %w", err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, partSuffix) && strings.HasPrefix(name, "image-") && name != st.snapshotName() {
			if err := s.fs.Remove(s.path(name)); err != nil {
				return nil, fmt.Errorf("stage: %w", err)
			}
		}
	}
	return st, nil
}

func (st *Staging) snapshotName() string {
	return fmt.Sprintf("image-%d-%d-%08x%s", st.index, st.term, st.sum, partSuffix)
}

// SnapshotSum returns the checksum that identifies a snapshot during its download.
func SnapshotSum(data []byte) uint32 { return codec.Checksum(data) }

func refPart(f msgindex.File) string {
	return fmt.Sprintf("%s-%d-%08x%s", strings.TrimSuffix(f.Name, refSuffix), f.Size, f.CRC, partSuffix)
}

// refSuffix is the suffix of the names of reference files.
const refSuffix = ".chunk"

// SnapshotSize returns how many bytes of the snapshot have been downloaded.
func (st *Staging) SnapshotSize() (int64, error) { return st.partSize(st.snapshotName()) }

// RefSize returns how many bytes of a reference file have been downloaded. It returns the full size if this replica already has the
// same file.
func (st *Staging) RefSize(f msgindex.File) (int64, error) {
	if ok, err := st.hasLocally(f); ok || err != nil {
		return f.Size, err
	}
	return st.partSize(refPart(f))
}

// hasLocally reports whether a local snapshot already uses the file. Files with the same name, size and checksum are the same.
func (st *Staging) hasLocally(f msgindex.File) (bool, error) {
	m := st.s.manifest()
	for _, i := range m.snapshots {
		if slices.Contains(i.refs, f) {
			return true, nil
		}
	}
	return false, nil
}

func (st *Staging) partSize(name string) (int64, error) {
	info, err := st.s.fs.Stat(st.s.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	return info.Size, err
}

// AddSnapshot writes downloaded bytes of the snapshot at offset.
func (st *Staging) AddSnapshot(offset int64, p []byte) error {
	return st.write(st.snapshotName(), offset, p)
}

// AddRef writes downloaded bytes of a reference file at offset.
func (st *Staging) AddRef(f msgindex.File, offset int64, p []byte) error {
	return st.write(refPart(f), offset, p)
}

func (st *Staging) write(name string, offset int64, p []byte) error {
	f := st.files[name]
	if f == nil {
		var err error
		if f, err = st.s.fs.OpenFile(st.s.path(name), os.O_RDWR|os.O_CREATE, 0o600); err != nil {
			return fmt.Errorf("stage: %w", err)
		}
		st.files[name] = f
	}
	if _, err := f.WriteAt(p, offset); err != nil {
		return fmt.Errorf("stage %s: %w", name, err)
	}
	return nil
}

// Snapshot returns the bytes of the snapshot that have been downloaded, for callers that must inspect it before it is installed.
func (st *Staging) Snapshot() ([]byte, error) {
	return vfs.ReadFile(st.s.fs, st.s.path(st.snapshotName()))
}

func checksumMismatch(part string) error {
	return &segment.DamageError{File: part, Why: "the data fetched from another replica has the wrong checksum", Fix: fixMessage}
}

// Keep verifies the complete snapshot and its reference files, and makes the reference files durable under their final names. It
// returns the files under the names that the local snapshot must use.
//
// A *segment.DamageError means that a checksum did not match, and the bad part file has been removed. This can happen after a crash,
// because part files are not synced during the download.
func (st *Staging) Keep(snapshot []byte, files []msgindex.File) ([]msgindex.File, error) {
	if SnapshotSum(snapshot) != st.sum {
		return nil, errors.Join(checksumMismatch(st.s.path(st.snapshotName())), st.Abort())
	}
	kept := make([]msgindex.File, 0, len(files))
	for _, f := range files {
		if ok, err := st.hasLocally(f); err != nil {
			return nil, err
		} else if !ok {
			if f, err = st.keep(f); err != nil {
				return nil, err
			}
		}
		kept = append(kept, f)
	}
	return kept, st.s.fs.SyncDir(st.s.dir)
}

func (st *Staging) keep(f msgindex.File) (msgindex.File, error) {
	final := f
	final.Name = fmt.Sprintf("%s-%08x%s", strings.TrimSuffix(f.Name, refSuffix), f.CRC, refSuffix)
	part := st.s.path(refPart(f))
	p, err := vfs.ReadFile(st.s.fs, part)
	if errors.Is(err, fs.ErrNotExist) { // the file may have been renamed before a restart
		if have, statErr := st.s.fs.Stat(st.s.path(final.Name)); statErr == nil && have.Size == f.Size {
			return final, nil
		}
	}
	if err != nil {
		return f, fmt.Errorf("stage: %w", err)
	}
	if int64(len(p)) != f.Size || codec.Checksum(p) != f.CRC {
		return f, errors.Join(checksumMismatch(part), st.closeParts(), st.s.fs.Remove(part))
	}
	if open := st.files[refPart(f)]; open != nil {
		if err := open.Sync(); err != nil {
			return f, fmt.Errorf("stage: %w", err)
		}
	} else if err := syncFile(st.s.fs, part); err != nil {
		return f, fmt.Errorf("stage: %w", err)
	}
	return final, st.s.fs.Rename(part, st.s.path(final.Name))
}

func syncFile(fsys vfs.FS, path string) error {
	f, err := fsys.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Finish makes the snapshot durable. img must have the bytes that Keep verified and the reference files that Keep returned. hs is
// the hard state for the log after the snapshot; the zero value keeps the current hard state.
func (st *Staging) Finish(img Snapshot, hs segment.HardState) error {
	if img.Index != st.index || img.Term != st.term {
		panic(fmt.Sprintf("BUG: the staging is of entry %d of term %d, not %d of %d", st.index, st.term, img.Index, img.Term))
	}
	var err error
	st.info, err = st.s.save(&img)
	if err != nil {
		return err
	}
	if hs == (segment.HardState{}) {
		hs = st.s.log.HardState()
	}
	hs.Commit = max(hs.Commit, img.Index)
	st.done, st.hs = img, hs
	st.done.Parts = nil
	return st.Abort()
}

// Abort removes the snapshot's part file. The part files of reference files stay for the next Stage.
func (st *Staging) Abort() error {
	err := st.closeParts()
	if removeErr := st.s.fs.Remove(st.s.path(st.snapshotName())); !errors.Is(removeErr, fs.ErrNotExist) {
		err = errors.Join(err, removeErr)
	}
	return err
}

// Discard removes all part files, and those files returned by Keep that no local snapshot uses.
func (st *Staging) Discard(kept []msgindex.File) error {
	names, err := st.s.fs.ReadDir(st.s.dir)
	if err = errors.Join(err, st.closeParts()); err != nil {
		return err
	}
	names = without(names, func(name string) bool { return !strings.HasSuffix(name, partSuffix) })
	for _, f := range kept {
		if ok, err := st.hasLocally(f); err != nil {
			return err
		} else if !ok {
			names = append(names, f.Name)
		}
	}
	for _, name := range names {
		if err := st.s.removeFile(name); err != nil {
			return err
		}
	}
	return nil
}

// Close closes the part files, which stay on disk for the next Stage.
func (st *Staging) Close() error { return st.closeParts() }

func (st *Staging) closeParts() error {
	var err error
	for _, f := range st.files {
		err = errors.Join(err, f.Close())
	}
	clear(st.files)
	return err
}

// Install makes a finished staging the state of this replica. There are three cases for the log:
//
//   - If the log continues the snapshot, it is kept as it is.
//   - If it continues the snapshot but has holes, all of which the snapshot covers, a new log starts with the entries after the
//     snapshot.
//   - Otherwise a new, empty log starts after the snapshot.
//
// In the last two cases, the committed entries of the old segments join the archive. committed is the highest index that the caller
// passed to Has during this staging, so no message is dropped that Has reported as present. The log's hard state may have a lower
// commit index, because that index is written lazily.
//
// A crash at any moment leaves either the old or the new state. After a lack of space, the old state remains in use. After any other
// error, including segment.ErrFailed, the state on disk is unknown, and the caller must close and reopen the store.
func (s *Store) Install(st *Staging, committed uint64) error {
	img := snapshot{Info: st.info, refs: st.done.Refs}
	if img.Number == 0 {
		panic("BUG: install of an unfinished staging")
	}
	committed = max(committed, s.log.HardState().Commit)
	var tail []segment.Entry
	if s.Continues(img.Index, img.Term) {
		if !s.hasHolesOnlyUpTo(img.Index) {
			return s.installKeepingLog(img)
		}
		// The snapshot covers all holes, so start a new log with the entries after it.
		var err error
		if tail, err = s.log.Entries(img.Index+1, s.log.LastIndex()+1, 1<<62); err != nil {
			return fmt.Errorf("install: %w", err)
		}
		committed = img.Index
	}
	if err := s.restartLogAfter(img, []string{img.Name()}, st.hs, tail, committed); err != nil {
		return fmt.Errorf("install: %w", err)
	}
	return nil
}

// Continues reports whether the log's entries after a snapshot are kept when that snapshot is installed. They are kept if the log
// has the snapshot's entry.
//
// They are also kept if the log has lost that entry or its term, because this replica acknowledged them and the set may depend on
// that. If the lost entry differed from the snapshot's, the later entries were never committed. Then either their terms show it, or
// they are harmless until the leader replaces them.
func (s *Store) Continues(index, term uint64) bool {
	if index+1 < s.log.FirstIndex() || index > s.log.LastIndex() {
		return false
	}
	if have, err := s.log.Term(index); err == nil {
		return have == term
	}
	for i := index + 1; i <= s.log.LastIndex(); i++ {
		if have, err := s.log.Term(i); err == nil {
			return have >= term
		}
	}
	return true
}

// restartLogAfter makes img the only snapshot and starts a new log after it with the entries tail. The committed entries of the old
// log's segments join the archive. created are the new files that this manifest is the first to list.
func (s *Store) restartLogAfter(img snapshot, created []string, hs segment.HardState, tail []segment.Entry, committed uint64) error {
	fresh, err := s.log.PrepareNewLog(img.Index+1, img.Term, hs, tail)
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.removeCreated(created)
		return err
	}
	var join []segment.Info
	for _, i := range fresh.Sealed {
		i.Last = min(i.Last, committed)
		if i.First <= i.Last && s.opt.Message != nil {
			join = append(join, i)
		}
	}
	if err := s.commitNewLog(fresh, join, img, created); err != nil {
		if now, readErr := s.readManifest(); readErr != nil || now.sequence != s.manifest().sequence {
			return fmt.Errorf("%w: %w", segment.ErrFailed, err)
		}
		return errors.Join(err, s.log.DiscardNewLog(fresh)) // the old manifest is certainly still in effect
	}
	// Switch the log only after the manifest is durable, because the hard state file must never have a later term or vote than the
	// log that the manifest names.
	if err := s.log.Replace(fresh); err != nil {
		return err
	}
	for _, info := range join {
		s.archiveFiles.add(newArchivedSegment(segment.OpenSealed(s.fs, s.dir, s.opt.Options, info), s.opt.Message))
	}
	s.sweep()
	return nil
}

// commitNewLog writes the manifest that lists the new log, the snapshot before it, and the old segments that join the archive.
func (s *Store) commitNewLog(fresh segment.NewLog, join []segment.Info, img snapshot, created []string) error {
	replaced, err := s.replacedSegments(fresh.Number, join)
	if err != nil {
		return err
	}
	return s.changeSnapshots(created, replaced, func(m *manifest) {
		m.first = fresh.Number
		m.segments = append(m.segments, join...)
		m.snapshots = append(m.snapshots[:0:0], img)
	})
}

// hasHolesOnlyUpTo reports whether the log has holes and none of them is after index.
func (s *Store) hasHolesOnlyUpTo(index uint64) bool {
	holes := s.log.Holes()
	return len(holes) > 0 && holes[len(holes)-1].Hi <= index+1
}

// installKeepingLog installs a snapshot whose entry is in the log. The state machine loads the snapshot, and the log stays
// unchanged.
func (s *Store) installKeepingLog(img snapshot) error {
	return s.changeSnapshots([]string{img.Name()}, nil, func(m *manifest) { m.snapshots = append(m.snapshots[:0:0], img) })
}

// replacedSegments lists the segment files with a number below first that neither are in the archive nor join it.
func (s *Store) replacedSegments(first uint64, joined []segment.Info) ([]string, error) {
	m := s.manifest()
	kept := m.names()
	for _, i := range joined {
		kept[i.Name()] = true
	}
	names, err := s.fs.ReadDir(s.dir)
	if err != nil {
		return nil, err
	}
	return without(names, func(name string) bool {
		n, ok := segment.FileNumber(name)
		return !ok || n >= first || kept[name]
	}), nil
}

// Pin prevents the removal of the snapshot at index and its reference files until release is called, so that a peer can download
// them. ok is false if there is no snapshot at that index.
func (s *Store) Pin(index uint64) (info Pinned, release func(), ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, img := range slices.Backward(s.man.snapshots) {

		if img.Index != index {
			continue
		}
		s.pins[img.Number]++
		return Pinned{s: s, snapshot: img}, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.pins[img.Number]--
			if s.pins[img.Number] == 0 {
				delete(s.pins, img.Number)
			}
		}, true
	}
	return Pinned{}, nil, false
}

// Pinned is a snapshot that another replica is downloading.
type Pinned struct {
	s        *Store
	snapshot snapshot
}

// Load reads the whole snapshot.
func (p *Pinned) Load() (Snapshot, error) { return p.s.readSnapshot(&p.snapshot) }

// ReadRef reads up to len(b) bytes at offset from one of the snapshot's reference files.
func (p *Pinned) ReadRef(name string, offset int64, b []byte) (int, error) {
	for _, f := range p.snapshot.refs {
		if f.Name != name {
			continue
		}
		file, err := p.s.fs.OpenFile(p.s.path(name), os.O_RDONLY, 0)
		if err != nil {
			return 0, err
		}
		defer file.Close()
		n := int(max(0, min(int64(len(b)), f.Size-offset)))
		return file.ReadAt(b[:n], offset)
	}
	return 0, fs.ErrNotExist
}
