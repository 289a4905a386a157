package store

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/opencmq/cmq/internal/store/archive"
	"github.com/opencmq/cmq/internal/store/segment"
)

// maxReadAttempts is how often a read is attempted if its file is closed concurrently.
const maxReadAttempts = 8

// Message reads a message from the log or the archive and verifies it. The entry must be committed. The error is ErrMessageNotFound
// if no file has the message, a *segment.DamageError if the files that should have it are damaged, or an I/O error.
func (s *Store) Message(ref Ref) (Message, error) { return s.readMessage(ref, new(archive.Cursor)) }

func (s *Store) readMessage(ref Ref, cursor *archive.Cursor) (Message, error) {
	var m Message
	var err error
	for range maxReadAttempts {
		if m, err = s.message(ref, cursor); !closedConcurrently(err) {
			break
		}
	}
	return m, err
}

func (s *Store) message(ref Ref, cursor *archive.Cursor) (Message, error) {
	m, err := s.fromLog(ref)
	if err == nil || !mayBeElsewhere(err) {
		return m, err
	}
	failed := err
	found := false
	s.archiveFiles.covering(ref.Index, func(p *archivedFile) bool {
		s.archiveFiles.touch(p)
		m, err = p.get(ref, &s.entries, cursor)
		switch {
		case err == nil:
			found = true
			s.archiveFiles.readBytes.Add(int64(len(m.Body)))
			return false
		case !mayBeElsewhere(failed): // keep an earlier file's transient error: that file may have the message
		case errors.Is(err, fs.ErrNotExist): // the whole file is missing
			failed = &segment.DamageError{File: s.path(p.name), Why: "the file is missing", Fix: fixReplace}
		case !errors.Is(err, archive.ErrNotFound) && !errors.Is(err, segment.ErrUnavailable):
			failed = err
		}
		return !closedConcurrently(err)
	})
	switch {
	case found:
		return m, nil
	case errors.Is(failed, segment.ErrCompacted) || errors.Is(failed, segment.ErrUnavailable):
		return Message{}, fmt.Errorf("slot %d of entry %d: %w", ref.Slot, ref.Index, ErrMessageNotFound)
	}
	return Message{}, failed
}

// anySegment stands for the name of a log segment in errors.
const anySegment = "*.seg"

// fromLog reads a message from the log, either through the cache or by reading only the message's part of the entry.
func (s *Store) fromLog(ref Ref) (Message, error) {
	data, err := s.log.Cached(ref.Index)
	if err != nil {
		return Message{}, err
	}
	if data != nil {
		return extract(s.opt.Message, data, ref, anySegment)
	}
	m, err := s.entries.message(ref, s.opt.Message, anySegment, func() (segment.Payload, error) { return s.log.Payload(ref.Index) })
	if closedConcurrently(err) && ref.Index < s.log.FirstIndex() { // otherwise it was rewritten, and the caller retries
		err = segment.ErrCompacted // the segment was detached from the log
	}
	return m, err
}

// mayBeElsewhere reports whether a message that failed to be read with err may be in the archive, because its segment was detached
// from the log or because a good copy was fetched.
func mayBeElsewhere(err error) bool {
	var damage *segment.DamageError
	return errors.Is(err, segment.ErrCompacted) || errors.Is(err, segment.ErrUnavailable) || errors.As(err, &damage)
}

// Has reports whether a local file should have the message. It reads only indexes, not the message. Above the index committed, the
// log may still hold entries that will be replaced, so only the archive is considered there.
func (s *Store) Has(ref Ref, committed uint64) bool {
	if ref.Index <= committed && ref.Index >= s.log.FirstIndex() && ref.Index <= s.log.LastIndex() {
		return true
	}
	has := false
	s.archiveFiles.covering(ref.Index, func(p *archivedFile) bool {
		s.archiveFiles.touch(p)
		if !p.lost.Load() {
			has, _ = p.has(ref) // an unreadable file counts as not having the message
		}
		return !has
	})
	return has
}

// maxFetchedFileSize is the size limit of a file of fetched messages.
const maxFetchedFileSize = 32 << 20

// Add stores messages that were fetched from another replica. They are readable and durable after the next Flush at the latest. The
// caller must not add messages that the store already has.
func (s *Store) Add(messages []Message) error {
	for i := range messages {
		if s.adding != nil && s.adding.Full(len(messages[i].Body), maxFetchedFileSize) {
			if err := s.Flush(); err != nil {
				return err
			}
		}
		if s.adding == nil {
			w, err := archive.Create(s.fs, s.dir, s.archiveID(), s.nextFileNumber())
			if err != nil {
				return err
			}
			s.adding = w
		}
		if err := s.adding.Add(messages[i]); err != nil {
			s.adding.Abort()
			s.adding = nil
			return err
		}
	}
	return nil
}

// Flush makes all added messages durable and visible to readers.
func (s *Store) Flush() error {
	w := s.adding
	s.adding = nil
	if w == nil {
		return nil
	}
	info, err := w.Finish()
	if err != nil {
		return err
	}
	return s.replaceArchived(nil, []archive.Info{info})
}

// replaceArchived replaces the archived files out with the files in, in one change of the manifest, and then removes the old files.
func (s *Store) replaceArchived(out []*archivedFile, in []archive.Info) error {
	removed := map[uint64]bool{}
	var dead, created []string
	for _, p := range out {
		removed[p.key] = true
		dead = append(dead, p.name)
	}
	for i := range in {
		created = append(created, in[i].Name())
	}
	err := s.change(created, dead, func(m *manifest) {
		m.segments = without(m.segments, func(i segment.Info) bool { return removed[archiveKey(i.Name(), i.Number)] })
		m.files = append(without(m.files, func(i archive.Info) bool { return removed[archiveKey(i.Name(), i.Number)] }), in...)
	})
	if err != nil {
		return err
	}
	var add []*archivedFile
	for _, info := range in {
		p := newArchivedFile(archive.Open(s.fs, s.dir, s.archiveID(), info))
		if len(out) > 0 { // a rewrite or a sort has written it queue by queue
			p.sorted = true
			p.sortFrom.Store(new(int64(never)))
		}
		add = append(add, p)
	}
	s.archiveFiles.replace(add, out)
	return s.discard(out)
}

// discard closes and removes files that have left the archive.
func (s *Store) discard(out []*archivedFile) error {
	var err error
	for _, p := range out {
		s.changed.add(p.entries())
		err = errors.Join(err, p.close())
	}
	s.sweep()
	return err
}

func without[T any](list []T, drop func(T) bool) []T {
	var kept []T
	for _, v := range list {
		if !drop(v) {
			kept = append(kept, v)
		}
	}
	return kept
}
