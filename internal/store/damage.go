package store

import (
	"errors"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
)

// Kind is the type of a damaged file. It determines how the file is repaired.
type Kind uint8

// The kinds of files.
const (
	KindLog       Kind = iota + 1 // a log segment: its entries are fetched from peers, see Log.Rebuild
	KindArchive                   // a file of the archive: see Rewrite
	KindSnapshot                  // a snapshot: the next snapshot replaces it
	KindRefs                      // a reference file: package msgindex knows which references are lost
	KindManifest                  // the manifest: the next change replaces it
	KindSpare                     // the preallocated next segment: see Log.RenewSpare
	KindHardState                 // the term and vote: see Log.RenewHardState
)

// String returns the name of the kind. "image" is the released name of a snapshot.
func (k Kind) String() string {
	return [...]string{"?", "log", "archive", "image", "references", "manifest", "spare", "hardstate"}[min(k, 7)]
}

// Damage describes a file whose content differs from what was written.
type Damage struct {
	File   string
	Offset int64
	Why    string
	Kind   Kind
	Number uint64 // number of the log segment or snapshot; for KindArchive, see archiveKey
	Lo, Hi uint64 // the affected entries [Lo, Hi), if any
	// AwaitingRestore is set if the set's only replica has lost the whole file. The operator may still restore the file, so it must
	// not be rewritten.
	AwaitingRestore bool
	// Absent is set if a scrub finds that a file of KindLog does not exist.
	Absent bool
}

func (d Damage) String() string {
	return fmt.Sprintf("%s file %s at offset %d: %s", d.Kind, d.File, d.Offset, d.Why)
}

// Damage lists the damage that Open and LatestSnapshot found and that is not repaired yet.
func (s *Store) Damage() []Damage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.damage)
}

func (s *Store) noteDamage(d Damage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(s.damage, func(o Damage) bool { return o.File == d.File }) {
		s.damage = append(s.damage, d)
	}
}

// Rewrite replaces the archived file that d names with a file of those of its live messages that no other file has. It
// gets the messages that it cannot read locally from fetch. Messages that fetch cannot supply either are left out and
// returned. live must be the live set at the newest snapshot.
//
// It changes nothing if the set's only replica cannot read the file at all, because the operator may put it back.
func (s *Store) Rewrite(d Damage, live Live, fetch func([]Ref) ([]Message, error), throttle func(int) error) (lost []Ref, err error) {
	var p *archivedFile
	for _, q := range s.archiveFiles.all() {
		if q.key == d.Number {
			p = q
		}
	}
	if p == nil || p.hi > s.NewestIndex()+1 {
		return nil, nil // the file is gone, or newer than the snapshot; then the next scrub finds it again
	}
	if s.awaitingRestore(p) {
		return nil, nil
	}
	c := &rewriter{s: s, fetch: fetch, throttle: throttle, seen: RefSet{}, lost: func(ref Ref) { lost = append(lost, ref) }}
	defer c.abort()
	group := []*archivedFile{p}
	if err := live.Each(p.lo, p.hi, func(run Run) error { return c.run(group, run) }); err != nil {
		return nil, err
	}
	if len(lost) > 0 && s.awaitingRestore(p) { // it was deleted and closed meanwhile
		return nil, nil
	}
	files, err := c.finish()
	if err != nil {
		return nil, err
	}
	if err := s.replaceArchived(group, files); err != nil {
		return nil, err
	}
	s.clearDamage(p.name)
	return lost, nil
}

// clearDamage removes a file from the damage list.
func (s *Store) clearDamage(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.damage = slices.DeleteFunc(s.damage, func(d Damage) bool { return d.File == s.path(name) })
}

// IsDamage reports whether err describes damage in the log, the archive or the reference files.
func IsDamage(err error) bool {
	return errors.As(err, new(*segment.DamageError)) || errors.As(err, new(*msgindex.DamageError))
}
