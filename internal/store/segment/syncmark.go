package segment

import (
	"fmt"

	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/vfs"
)

// syncMark is a sync watermark that is stored outside its segment. An encrypted segment gets another key whenever
// writing resumes. If its header loses that key, all later batches become unreadable together with their watermarks,
// and would pass for a torn write. So the first sync with each added key is recorded in the hard state file, before
// the batch is acknowledged.
//
//	0   number  u64   of the segment; 0: there is no mark
//	8   end     u64   the segment was synced up to this offset
//	16  salt    u32   of the segment
//	20  crc32c  u32   of bytes 0 to 19
//
// The mark needs no feature level: releases up to 0.4.0 ignore its bytes, and the log opens without it.
type syncMark struct {
	number uint64
	end    int64
	salt   uint32
}

const (
	markAt   = blockSize // in the hard state file, after the even slot
	markSize = 24
)

func (m syncMark) isFor(s *segment) bool { return m.number == s.head.number && m.salt == s.head.salt }

func (m syncMark) encode(p []byte) {
	le.PutUint64(p, m.number)
	le.PutUint64(p[8:], uint64(m.end))
	le.PutUint32(p[16:], m.salt)
	codec.PutChecksum(p[:markSize])
}

// readMark sets s.mark if the file has a valid mark.
func (s *slots) readMark(name string) error {
	p := make([]byte, markSize)
	if _, err := s.file.ReadAt(p, markAt); !isEOF(err) {
		return fmt.Errorf("read %s: %w", name, err)
	}
	if codec.HasChecksum(p) {
		s.mark = syncMark{number: le.Uint64(p), end: int64(le.Uint64(p[8:])), salt: le.Uint32(p[16:])}
	}
	return nil
}

// writeMark durably replaces the mark.
func (s *slots) writeMark(m syncMark) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last.sequence%2 == 0 { // the mark shares a sector with this slot, and a torn write must not harm the newest
		if err := s.writeLocked(s.last); err != nil {
			return err
		}
	}
	p := make([]byte, markSize)
	m.encode(p)
	if err := s.writeSynced(p, markAt); err != nil {
		return err
	}
	s.mark = m
	return nil
}

// markAddedKeys writes a mark if the segment, which has just been synced, has got a key since its last mark.
func (l *Log) markAddedKeys(s *segment) error {
	added := s.file.Encryption().AddedKeys
	if added == s.markedKeys {
		return nil
	}
	s.markedKeys = added
	return l.slots.writeMark(syncMark{number: s.head.number, end: s.end, salt: s.head.salt})
}

// unmark removes the mark of a segment that is about to be rewritten with other offsets.
func (l *Log) unmark(s *segment) error {
	if !l.slots.mark.isFor(s) {
		return nil
	}
	return l.slots.writeMark(syncMark{})
}

const whyUndecryptable = "the end of the log cannot be decrypted, because that data or both copies of the file's " +
	"encryption header are damaged"

// isUndecryptable reports whether the unreadable bytes after s.end are damage, although no watermark in s says so.
func (o *opening) isUndecryptable(s *segment) bool {
	sl := o.log.slots
	marked := sl != nil && sl.mark.isFor(s) && sl.mark.end > s.end
	return marked || s.file.Encryption().Header == vfs.HeaderLost
}

// isTailUndecryptable is isUndecryptable for the last segment, after its batches were read. Release 0.4.0 wrote no
// marks, but a term proves a sync too: it reaches the hard state file only after the log.
func (o *opening) isTailUndecryptable(s *segment) bool {
	sl := o.log.slots
	lostTerm := sl != nil && sl.last.term > o.hs.Term && s.file.Encryption().On
	return lostTerm || o.isUndecryptable(s)
}
