package store

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/store/archive"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/snapshotfile"
)

// Compaction frees space, so it leaves dead messages in the active segment and in files that are mostly live. An erasure removes those
// too. It has three steps:
//
//  1. BeginErasure seals the active segment.
//  2. The caller saves two snapshots that include Erasure.Index. They replace all older snapshots, and let the sealed segments leave the log.
//  3. Erase compacts as usual, and then rewrites every file that still has anything but live messages.
//
// Nothing about an erasure is stored. After a restart the caller begins a new one.

// Erasure is an erasure in progress.
type Erasure struct {
	Index   uint64 // the last log entry at its beginning
	segment uint64 // the first log segment without such entries
}

// BeginErasure seals the active segment, and removes the parts of abandoned downloads. No download may be running. Only the appending
// goroutine may call it.
func (s *Store) BeginErasure() (Erasure, error) {
	if err := (&Staging{s: s}).Discard(nil); err != nil {
		return Erasure{}, err
	}
	if err := s.Flush(); err != nil { // an abandoned download may have left messages in an unfinished file
		return Erasure{}, err
	}
	if err := s.SealLog(); err != nil {
		return Erasure{}, err
	}
	_, active := s.log.Numbers()
	return Erasure{Index: s.log.LastIndex(), segment: active}, nil
}

// SealLog seals the active segment if it has entries, so that they can leave the log after two snapshots. Only the
// appending goroutine may call it.
func (s *Store) SealLog() error {
	unsealed := s.log.FirstIndex()
	if sealed := s.log.Sealed(); len(sealed) > 0 {
		unsealed = sealed[len(sealed)-1].Last + 1
	}
	if unsealed > s.log.LastIndex() {
		return nil
	}
	return s.log.Roll()
}

// Erase is like Maintain, but also rewrites the files that have only a few dead messages. obstacle is empty if all data that was dead at
// e.Index has left the disk, and otherwise says why some has not.
func (s *Store) Erase(e Erasure, live Live, keepFrom uint64, throttle func(bytes int) error) (obstacle string, err error) {
	if _, err := s.Maintain(live, keepFrom, throttle); err != nil {
		return "", err
	}
	if s.log.FirstNumber() < e.segment {
		obstacle = "another replica or a backup is copying the log"
	}
	files := without(s.archiveFiles.all(), func(p *archivedFile) bool { return p.lo > e.Index })
	for batch := range slices.Chunk(files, countBatch) {
		skipped, err := s.eraseFiles(batch, live, throttle)
		if err != nil {
			return "", err
		}
		obstacle = cmp.Or(obstacle, skipped)
	}
	s.sweep()
	if err := s.removeTrash(throttle); err != nil {
		return "", err
	}
	if err := s.fs.SyncDir(s.dir); err != nil {
		return "", err
	}
	unlisted, err := s.unlistedDataFile()
	return cmp.Or(obstacle, unlisted), err
}

// eraseFiles rewrites the files that have dead data, and says why it has skipped one.
func (s *Store) eraseFiles(files []*archivedFile, live Live, throttle func(int) error) (obstacle string, err error) {
	alive := RefSet{}
	lo, hi := bounds(files)
	err = live.Each(lo, hi, func(run Run) error {
		alive.addRun(run)
		return nil
	})
	partial := new(msgindex.PartialError)
	if err != nil && !errors.As(err, &partial) {
		return "", err
	}
	for _, p := range files {
		if p.hi > s.NewestIndex()+1 || p.overlaps(partial.Ranges) {
			obstacle = "the live messages in " + s.path(p.name) + " are unknown, because the message index is damaged or incomplete"
			continue
		}
		s.archiveFiles.touch(p)
		if p.hasOnly(alive) {
			continue
		}
		switch err := s.rewrite([]*archivedFile{p}, live, nil, throttle); {
		case IsDamage(err):
			obstacle = "the file " + s.path(p.name) + " is damaged, and is not repaired yet"
		case err != nil:
			return "", err
		}
		if err := s.removeTrash(throttle); err != nil {
			return "", err
		}
	}
	return obstacle, nil
}

var errDeadMessage = errors.New("the file has a dead message")

// hasOnly reports whether the file certainly has nothing but messages of the set. That is never true of a segment, because log entries
// also have the reasons of dead letters, and the bodies of refused sends.
func (p *archivedFile) hasOnly(messages RefSet) bool {
	return p.file != nil && p.file.Each(func(ref Ref) error {
		if !messages.Has(ref) {
			return errDeadMessage
		}
		return nil
	}) == nil
}

// unlistedDataFile describes a file that may have messages and that the manifest does not list, or returns "". It may be pinned, or its
// removal may have failed. Or a rebuilt manifest has left it out; only an operator can decide that such a file is unneeded.
func (s *Store) unlistedDataFile() (string, error) {
	names, err := s.fs.ReadDir(s.dir)
	s.mu.Lock()
	defer s.mu.Unlock()
	listed := s.man.names()
	for _, name := range names {
		hasData := strings.Contains(name, ".seg") || strings.Contains(name, archive.Suffix) || strings.Contains(name, snapshotfile.Suffix)
		if hasData && !listed[name] && !s.belongsToLog(name) && !strings.HasSuffix(name, lostSuffix) {
			return "the file " + s.path(name) + " is not part of the replica, and was not removed; delete it if it stays", err
		}
	}
	return "", err
}
