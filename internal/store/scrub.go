package store

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"slices"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
	"github.com/opencmq/cmq/internal/store/snapshotfile"
)

// Scrub rereads every file of the store from disk, except the reference files in use, and reports damage. It calls throttle with the
// number of bytes read, and stops if throttle returns an error. A reported file may have been removed in the meantime.
//
// An I/O error, such as a lack of file descriptors, is no damage. Scrub continues with the next file, and returns the first such error.
// Unreadable sectors are damage: see Readable.
func (s *Store) Scrub(throttle func(bytes int) error, report func(Damage)) error {
	pass := s.NewScrubPass()
	for !pass.Done() {
		for _, d := range pass.Continue(throttle) {
			report(d)
		}
	}
	return pass.Err()
}

// ScrubPass is a Scrub that pauses after each damaged file, so that the repair need not wait for the other files. One
// goroutine at a time may use it.
type ScrubPass struct {
	steps []scrubStep // what is left to do; nil once throttle has stopped the pass
	err   error
}

// scrubStep checks one file, or appends further steps.
type scrubStep func(throttle func(int) error, report func(Damage)) error

// NewScrubPass returns a pass that has not started. It does not access the disk.
func (s *Store) NewScrubPass() *ScrubPass {
	p := &ScrubPass{}
	p.add(func(func(int) error, func(Damage)) error {
		s.planScrub(p)
		return nil
	})
	return p
}

func (p *ScrubPass) add(step scrubStep) { p.steps = append(p.steps, step) }

// Done reports whether the pass has ended.
func (p *ScrubPass) Done() bool { return len(p.steps) == 0 }

// Err returns the error with which throttle has stopped the pass, or else the first I/O error.
func (p *ScrubPass) Err() error { return p.err }

// Continue reads files until one is damaged or the pass ends. It returns the damage of that file.
func (p *ScrubPass) Continue(throttle func(bytes int) error) (found []Damage) {
	var stop error
	pace := func(bytes int) error {
		if stop == nil {
			stop = throttle(bytes)
		}
		return stop
	}
	for !p.Done() && len(found) == 0 {
		step := p.steps[0]
		p.steps = p.steps[1:]
		err := step(pace, func(d Damage) { found = append(found, d) })
		p.err = cmp.Or(stop, p.err, err)
		if stop != nil {
			p.steps = nil
		}
	}
	return found
}

// planScrub adds a step for each file. The log's segments are listed when their turn comes, which may be hours later.
func (s *Store) planScrub(pass *ScrubPass) {
	pass.add(func(_ func(int) error, report func(Damage)) error {
		why, err := s.manifestDamage()
		if why != "" {
			report(Damage{File: s.path(manifestName), Kind: KindManifest, Why: why})
		}
		return err
	})
	m := s.manifest()
	for i := range m.snapshots {
		img := &m.snapshots[i]
		pass.add(func(throttle func(int) error, report func(Damage)) error {
			return cmp.Or(s.scrubSnapshot(img, throttle, report), s.scrubOldRefs(img, m.newest(), throttle, report))
		})
	}
	for _, p := range s.archiveFiles.all() {
		pass.add(func(throttle func(int) error, report func(Damage)) error {
			if err := s.scrubArchivedFile(p, s.whileArchived(p, throttle), report); !errors.Is(err, errDiscarded) {
				return err
			}
			return nil
		})
	}
	pass.add(func(func(int) error, func(Damage)) error {
		first, last := s.log.Numbers()
		for number := first; number <= last; number++ {
			pass.add(func(throttle func(int) error, report func(Damage)) error {
				return s.scrubSegment(number, throttle, report)
			})
		}
		pass.add(s.scrubSpare)
		return nil
	})
}

func (s *Store) scrubSnapshot(img *snapshot, throttle func(int) error, report func(Damage)) error {
	err := segment.ForeignAsDamage(snapshotfile.Verify(s.fs, s.dir, identityOf(&s.opt), img.Info, throttle))
	switch {
	case err == nil || !s.hasSnapshot(img.Number):
	case IsDamage(err) || errors.Is(err, fs.ErrNotExist):
		report(damageOf(err, Damage{File: s.path(img.Name()), Kind: KindSnapshot, Number: img.Number}))
	default:
		return err
	}
	return nil
}

// scrubOldRefs verifies the reference files that only the older snapshot uses. Nothing else reads them until the replica has to fall
// back on that snapshot.
func (s *Store) scrubOldRefs(img, newest *snapshot, throttle func(int) error, report func(Damage)) error {
	for _, f := range img.refs {
		if slices.Contains(newest.refs, f) {
			continue
		}
		good, err := msgindex.VerifyFile(s.fs, s.dir, f, throttle)
		if err != nil {
			return err
		}
		if !good && s.hasSnapshot(img.Number) {
			report(Damage{File: s.path(f.Name), Kind: KindSnapshot, Number: img.Number, Why: "a message index file of an older snapshot differs from what was written"})
		}
	}
	return nil
}

// manifestDamage describes how the manifest on disk differs from the one in memory. It returns "" if they are equal.
func (s *Store) manifestDamage() (why string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, err := vfs.ReadStart(s.fs, s.path(manifestName), maxManifest)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return err.Error(), nil
	case err != nil:
		return "", err
	case !bytes.Equal(p, s.man.encode(identityOf(&s.opt))):
		return "the file differs from the manifest (the replica's list of files) that was last written", nil
	}
	return "", nil
}

// hasSnapshot reports whether the manifest still lists the snapshot.
func (s *Store) hasSnapshot(number uint64) bool {
	m := s.manifest()
	return slices.ContainsFunc(m.snapshots, func(i snapshot) bool { return i.Number == number })
}

// errDiscarded ends the scrub of a file that has left the archive. An open file cannot be removed gradually, see trash.go.
var errDiscarded = errors.New("the archive file was removed while it was being checked for damage")

// whileArchived wraps throttle so that it returns errDiscarded once the file has left the archive.
func (s *Store) whileArchived(p *archivedFile, throttle func(int) error) func(int) error {
	return func(bytes int) error {
		archived := false
		s.archiveFiles.covering(p.lo, func(q *archivedFile) bool {
			archived = q == p
			return !archived
		})
		if !archived && p.lo < p.hi {
			return errDiscarded
		}
		return throttle(bytes)
	}
}

func (s *Store) scrubArchivedFile(p *archivedFile, throttle func(int) error, report func(Damage)) error {
	note := func(err error) {
		if slices.Contains(s.archiveFiles.all(), p) && !closedConcurrently(err) {
			report(damageOf(err, Damage{File: s.path(p.name), Kind: KindArchive, Number: p.key, Lo: p.lo, Hi: p.hi, AwaitingRestore: s.awaitingRestore(p)}))
		}
	}
	if p.file != nil {
		return p.file.Verify(throttle, note)
	}
	holes, err := p.segment.Verify(throttle)
	for _, h := range holes {
		note(&segment.DamageError{File: h.File, Offset: h.Offset, Why: h.Why})
	}
	return err
}

func (s *Store) scrubSegment(number uint64, throttle func(int) error, report func(Damage)) error {
	holes, err := s.log.Verify(number, throttle)
	absent := len(holes) > 0 && s.isAbsent(holes[0].File)
	for _, h := range holes {
		report(Damage{
			File: h.File, Offset: h.Offset, Why: h.Why, Absent: absent,
			Kind: KindLog, Number: number, Lo: h.Lo, Hi: h.Hi,
		})
	}
	return err
}

func (s *Store) scrubSpare(_ func(int) error, report func(Damage)) error {
	_, last := s.log.Numbers()
	holes, err := s.log.VerifySpare()
	for _, h := range holes {
		report(Damage{File: h.File, Offset: h.Offset, Why: h.Why, Kind: KindSpare, Number: last + 1})
	}
	return err
}

func damageOf(err error, d Damage) Damage {
	d.Why = err.Error()
	if damage, ok := errors.AsType[*segment.DamageError](err); ok {
		d.Offset, d.Why = damage.Offset, damage.Why
	}
	return d
}
