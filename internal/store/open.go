package store

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store/archive"
	"github.com/opencmq/cmq/internal/store/segment"
)

// Open opens the directory of a replica. It returns fs.ErrNotExist if there is no store or its creation was not finished. It returns
// a *segment.DamageError, *segment.ForeignError, *segment.VersionError or vfs.ErrLocked if the directory must not be used, and
// changes nothing in these cases. Damage that other replicas can repair is not an error: see Damage and Log.Holes.
func Open(fsys vfs.FS, dir string, opt Options) (*Store, error) {
	p, err := Prepare(fsys, dir, opt)
	if err != nil {
		return nil, err
	}
	return p.Open()
}

// Prepared is a directory that has been read and found usable. Nothing in it has been changed yet.
type Prepared struct {
	s              *Store
	log            *segment.Prepared
	manifestDamage *segment.DamageError // why the manifest had to be rebuilt; nil: it is intact

	voters []uint64
}

// Prepare is the read-only first half of Open, and returns every error with which Open refuses a directory. It lets a node check all
// its directories before it changes any.
func Prepare(fsys vfs.FS, dir string, opt Options) (*Prepared, error) {
	if _, err := fsys.Stat(dir); err != nil {
		return nil, fmt.Errorf("open store: %w", err)
	}
	lock, err := fsys.Lock(filepath.Join(dir, lockName))
	if err != nil {
		return nil, fmt.Errorf("open store: %w", err)
	}
	return newStore(fsys, dir, opt, lock).prepare()
}

// Voters returns the set's voters according to the newest readable snapshot, as decoded by Options.Voters. It returns nil if they
// are unknown.
func (p *Prepared) Voters() []uint64 { return p.voters }

// Close releases the directory without opening it.
func (p *Prepared) Close() error { return errors.Join(p.log.Close(), p.s.lock.Close()) }

// Open is the second half of the function Open. The Prepared must not be used afterwards.
func (p *Prepared) Open() (*Store, error) {
	s := p.s
	err := s.open(p)
	if err == nil {
		s.running.Store(true)
		return s, nil
	}
	if s.log != nil {
		err = errors.Join(err, s.log.Close())
	}
	s.archiveFiles.close()
	return nil, errors.Join(fmt.Errorf("open store in %s: %w", s.dir, err), s.lock.Close())
}

// prepare reads the manifest, rebuilding it in memory if necessary, and the log. On an error it releases the directory's lock.
func (s *Store) prepare() (*Prepared, error) {
	p := &Prepared{s: s}
	m, err := s.readManifest()
	if err == nil {
		err = p.prepareLog(m)
	}
	if errors.As(err, &p.manifestDamage) && p.manifestDamage.File == s.path(manifestName) {
		if m, err = s.rebuildManifest(); err == nil {
			err = p.prepareLog(m)
		}
	} else {
		p.manifestDamage = nil
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open store in %s: %w", s.dir, err), s.lock.Close())
	}
	return p, nil
}

func (s *Store) open(p *Prepared) (err error) {
	// The manifest must be durable before the hard state file records its sequence number, and before any file is removed.
	if err := s.fs.SyncDir(s.dir); err != nil {
		return err
	}
	s.log, err = p.log.Open()
	if err != nil {
		return err
	}
	if p.manifestDamage != nil {
		if err := s.replaceManifest(p.manifestDamage); err != nil {
			return err
		}
	} else if err := s.noteIncomplete(); err != nil {
		return err
	}
	if err := s.recordManifestSequence(); err != nil { // the process may have crashed between writing the manifest and the hard state file
		return err
	}
	if err := s.reconcileSnapshots(); err != nil {
		return err
	}
	s.openArchive()
	if s.single != nil {
		if err := s.single.recoverLog(); err != nil {
			return err
		}
		s.single = nil
	}
	return s.removeLeftovers()
}

// prepareLog prepares the log that the manifest m describes. An error concerns the log, unless it names the manifest file.
func (p *Prepared) prepareLog(m manifest) (err error) {
	s := p.s
	s.man, s.next, s.damage = m, max(m.next, 1), nil
	if err := s.checkSnapshots(); err != nil {
		return err
	}
	opt := s.opt.Options
	opt.First, opt.ManifestSequence = m.first, uint32(m.sequence)
	if newest := m.newest(); newest != nil {
		opt.VerifyFrom = newest.Index + 1
	}
	opt.CheckManifest = s.checkManifestSequence
	p.voters, err = s.readVoters()
	if err != nil {
		return err
	}
	if !s.opt.SingleReplica && segment.InDoubt(s.fs, s.dir, opt) {
		s.onlyReplica.Store(false) // the snapshot came from a peer, and dates from when this replica was the only one
	}
	if s.onlyReplica.Load() {
		a, err := s.checkSingleReplica()
		if err != nil {
			return err
		}
		s.single, opt.CheckLoss = a, a.checkLog
	}
	p.log, err = segment.Prepare(s.fs, s.dir, opt)
	return err
}

func (s *Store) readManifest() (manifest, error) {
	path := s.path(manifestName)
	p, err := vfs.ReadStart(s.fs, path, maxManifest)
	if errors.Is(err, fs.ErrNotExist) {
		return manifest{}, s.withoutManifest(err)
	}
	if err != nil {
		return manifest{}, err
	}
	return decodeManifest(path, p, identityOf(&s.opt))
}

// withoutManifest decides whether a missing manifest means an unfinished Create (it returns notExist) or a lost file.
func (s *Store) withoutManifest(notExist error) error {
	if _, err := s.fs.Stat(s.path(creatingName)); err == nil {
		return notExist
	}
	names, err := s.fs.ReadDir(s.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if name != lockName && !strings.HasSuffix(name, vfs.TempSuffix) {
			return &segment.DamageError{File: s.path(manifestName), Why: "the file is missing, although the directory contains " + name, Fix: fixReplace}
		}
	}
	return notExist
}

// checkSnapshots records damage for snapshot files that are missing, and for reference files that are missing or have the wrong
// size.
func (s *Store) checkSnapshots() error {
	for i := range s.man.snapshots {
		img := &s.man.snapshots[i]
		_, err := s.fs.Stat(s.path(img.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			s.damage = append(s.damage, Damage{File: s.path(img.Name()), Kind: KindSnapshot, Number: img.Number, Why: "the file is missing"})
			continue
		}
		if err != nil {
			return err
		}
		for _, f := range img.refs {
			if info, err := s.fs.Stat(s.path(f.Name)); err != nil || info.Size != f.Size {
				s.damage = append(s.damage, Damage{File: s.path(f.Name), Kind: KindRefs, Why: describeMismatch(err, info.Size, f.Size)})
			}
		}
	}
	return nil
}

func describeMismatch(err error, have, want int64) string {
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("the file has %d bytes, but %d bytes were written", have, want)
}

// checkManifestSequence compares the manifest's sequence number with the one in the hard state file, and reports the file that is an
// outdated copy. The manifest may be one ahead, because it is written first.
func (s *Store) checkManifestSequence(known uint32) error {
	have := uint32(s.man.sequence)
	ahead := int32(have - known)
	switch {
	case ahead == 0 || ahead == 1:
		return nil
	case ahead < 0:
		return &segment.DamageError{File: s.path(manifestName), Fix: fixReplace,
			Why: fmt.Sprintf("the file is an older copy: it is manifest number %d, but the last manifest written has number %d", have, known)}
	default:
		return &segment.DamageError{File: s.path(segment.HardStateFile), Fix: fixReplace,
			Why: fmt.Sprintf("the file is an older copy: it records manifest number %d, but the manifest has number %d", known, have)}
	}
}

// reconcileSnapshots discards the snapshots that the log does not continue, and raises the commit index to the newest remaining
// snapshot.
func (s *Store) reconcileSnapshots() error {
	m, log := &s.man, s.log
	var fit []snapshot
	for i := range m.snapshots {
		img := &m.snapshots[i]
		why := ""
		switch term, err := log.Term(img.Index); {
		case log.FirstIndex() > img.Index+1:
			why = fmt.Sprintf("the snapshot ends at log entry %d, but the log begins only at entry %d", img.Index, log.FirstIndex())
		case err == nil && term != img.Term:
			why = fmt.Sprintf("the snapshot ends at log entry %d with term %d, but in the log that entry has term %d", img.Index, img.Term, term)
		}
		if why == "" {
			fit = append(fit, *img)
		} else { // a snapshot is useless without the log entries that follow it
			s.noteDamage(Damage{File: s.path(img.Name()), Kind: KindSnapshot, Number: img.Number, Why: why})
			s.discarded = append(s.discarded, *img)
		}
	}
	m.snapshots = fit
	newest := m.newest()
	if newest == nil {
		return nil
	}
	s.newestIndex.Store(newest.Index)
	if hs := log.HardState(); hs.Commit < newest.Index && len(log.Holes()) == 0 { // the commit index was not synced, but the snapshot proves it
		hs.Commit = newest.Index
		return log.Append(nil, hs, false)
	}
	return nil
}

// openArchive creates the readers of the archive. A file that is missing or too short is recorded as lost, and its messages are
// fetched from other replicas.
func (s *Store) openArchive() {
	m := &s.man
	for _, info := range m.segments {
		s.addOpened(newArchivedSegment(segment.OpenSealed(s.fs, s.dir, s.opt.Options, info), s.opt.Message))
	}
	for _, info := range m.files {
		s.addOpened(newArchivedFile(archive.Open(s.fs, s.dir, s.archiveID(), info)))
	}
	s.archiveFiles.limit = s.opt.OpenFiles
}

// addOpened adds a file that the manifest lists to the archive. It checks only the size, so that a start reads no
// archived file.
func (s *Store) addOpened(p *archivedFile) {
	s.archiveFiles.add(p)
	info, err := s.fs.Stat(s.path(p.name))
	if err == nil && info.Size == p.size {
		p.seen.Store(&look{info: info})
	}
	if err == nil && info.Size >= p.size {
		return
	}
	p.lost.Store(true)
	s.damage = append(s.damage, Damage{
		File: s.path(p.name), Kind: KindArchive, Number: p.key, Lo: p.lo, Hi: p.hi,
		Why: describeMismatch(err, info.Size, p.size),
	})
}

// archiveKey returns a unique key for an archived file. A segment and an archive file may have the same number.
func archiveKey(name string, number uint64) uint64 {
	if strings.HasSuffix(name, archive.Suffix) {
		return number<<1 | 1
	}
	return number << 1
}
