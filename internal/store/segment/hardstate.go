package segment

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/vfs"
)

// The hard state file holds the data that must survive a torn tail of the log. That is the term and the vote, because a replica that
// forgot its vote could elect a second leader. It is also the number of the first live segment, which distinguishes a lost segment
// from a dropped one. The file has two slots that are written alternately, so one of them is always intact.
//
//	0     slot, 64 bytes: even sequence numbers
//	64    sync mark of an encrypted log, 24 bytes: see syncmark.go
//	4096  slot, 64 bytes: odd sequence numbers
//
// A slot:
//
//	0   magic     "HARD"
//	4   version   u16
//	6   set       u16
//	8   cluster   u64
//	16  replica   u64
//	24  sequence  u64
//	32  term      u64
//	40  vote      u64
//	48  first     u32   number of the first live segment
//	52  doubts    u32   bit 0: VoteInDoubt; bit 1: EndInDoubt; bit 2: WrongState; bit 3: Original
//	56  manifest  u32   low 32 bits of the sequence number of the caller's manifest
//	60  crc32c    u32   of bytes 0 to 59
const (
	slotsName  = HardStateFile
	slotMagic  = uint32(0x44524148)
	slotStride = 4096
	slotsSize  = slotStride + blockSize
)

// HardStateFile is the name of the log's hard state file.
const HardStateFile = "hardstate"

type slot struct {
	sequence         uint64
	term, vote       uint64
	first            uint64
	manifestSequence uint32
	doubts           uint32
}

const (
	doubtVote = 1 << iota
	doubtEnd
	doubtState
	original
)

func (s *slot) encode(p []byte, id identity) {
	le.PutUint32(p, slotMagic)
	le.PutUint16(p[4:], version)
	le.PutUint16(p[6:], id.set)
	le.PutUint64(p[8:], id.cluster)
	le.PutUint64(p[16:], id.replica)
	le.PutUint64(p[24:], s.sequence)
	le.PutUint64(p[32:], s.term)
	le.PutUint64(p[40:], s.vote)
	le.PutUint32(p[48:], uint32(s.first))
	le.PutUint32(p[52:], s.doubts)
	le.PutUint32(p[56:], s.manifestSequence)
	codec.PutChecksum(p[:blockSize])
}

// slots is the open hard state file.
type slots struct {
	mu   sync.Mutex // serializes writes, which come from several goroutines
	file vfs.File   // nil: there is none yet
	id   identity
	last slot
	torn int      // the slot that was unreadable at Open, or -1
	mark syncMark // only the appending goroutine changes it, and holds mu then

	syncName func() error // makes the name of file durable after RenewHardState has failed to; nil if it is durable
}

func createSlots(fs vfs.FS, dir string, id identity, first slot) error {
	return vfs.WriteFile(fs, filepath.Join(dir, slotsName), encodeSlots(id, &first))
}

// encodeSlots returns a new file that has s in both slots. It gives s the sequence number of the newer one.
func encodeSlots(id identity, s *slot) []byte {
	p := make([]byte, slotsSize)
	s.sequence = 0
	s.encode(p, id)
	s.sequence = 1
	s.encode(p[slotStride:], id)
	return p
}

// openSlots reads the hard state file without changing it.
func openSlots(fs vfs.FS, dir string, id identity) (*slots, error) {
	name := filepath.Join(dir, slotsName)
	f, err := fs.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	s := &slots{file: f, id: id, torn: -1}
	if err := s.read(name); err != nil {
		f.Close()
		return nil, err
	}
	return s, nil
}

func (s *slots) read(name string) error {
	found := false
	for i := range 2 {
		p := make([]byte, blockSize)
		at := int64(i * slotStride)
		if n, err := s.file.ReadAt(p, at); n < len(p) && !isEOF(err) {
			return fmt.Errorf("read %s: %w", name, err)
		}
		if le.Uint32(p) != slotMagic || !codec.HasChecksum(p[:blockSize]) {
			if s.torn >= 0 {
				return &DamageError{File: name, Offset: 0, Why: "neither of the two copies of the state in this file is readable, so the Raft term and vote are unknown", Fix: fixRejoin}
			}
			s.torn = i
			continue
		}
		if v := le.Uint16(p[4:]); v != version {
			return &VersionError{File: name, Version: uint32(v), Known: version}
		}
		have := identity{set: le.Uint16(p[6:]), cluster: le.Uint64(p[8:]), replica: le.Uint64(p[16:])}
		if have != s.id {
			return &ForeignError{File: name, Have: have.String(), Want: s.id.String()}
		}
		one := slot{sequence: le.Uint64(p[24:]), term: le.Uint64(p[32:]), vote: le.Uint64(p[40:]), first: uint64(le.Uint32(p[48:])), doubts: le.Uint32(p[52:]), manifestSequence: le.Uint32(p[56:])}
		if !found || one.sequence > s.last.sequence {
			found, s.last = true, one
		}
	}
	if s.torn >= 0 && int(s.last.sequence+1)%2 != s.torn {
		return &DamageError{File: name, Offset: int64(s.torn) * slotStride, Why: "one of the two copies of the Raft term and vote in this file is unreadable, and the other is at the wrong position for its sequence number", Fix: fixRejoin}
	}
	return s.readMark(name)
}

// write applies change to the newest slot and writes the result durably over the older slot.
func (s *slots) write(change func(*slot)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.last
	change(&next)
	return s.writeLocked(next)
}

func (s *slots) writeLocked(next slot) error {
	next.sequence++
	p := make([]byte, blockSize)
	next.encode(p, s.id)
	if err := s.writeSynced(p, int64(next.sequence%2)*slotStride); err != nil {
		return err
	}
	s.last = next
	return nil
}

func (s *slots) writeSynced(p []byte, off int64) error {
	if _, err := s.file.WriteAt(p, off); err != nil {
		return fmt.Errorf("write %s: %w", slotsName, err)
	}
	if err := s.file.Sync(); err != nil {
		return fmt.Errorf("sync %s: %w", slotsName, err)
	}
	return s.ensureName()
}

// ensureName returns an error unless the file's name is durable.
func (s *slots) ensureName() error {
	if s.syncName == nil {
		return nil
	}
	if err := s.syncName(); err != nil {
		return fmt.Errorf("sync the directory of %s: %w", slotsName, err)
	}
	s.syncName = nil
	return nil
}

// renew replaces the file with a new one. It is needed when a slot lies on a bad sector and cannot be overwritten.
func (s *slots) renew(fs vfs.FS, dir string, change func(*slot)) error {
	next := s.last
	change(&next)
	fresh, err := replaceSlots(fs, dir, s.id, next)
	if err != nil {
		return err
	}
	old := s.file
	s.file, s.last, s.torn = fresh.file, fresh.last, -1
	return old.Close()
}

// writeHardState records term and vote.
func (s *slots) writeHardState(hs HardState) error {
	return s.write(func(next *slot) { next.term, next.vote = hs.Term, hs.Vote })
}

func (s *slots) close() error {
	if s.file == nil {
		return nil
	}
	return s.file.Close()
}

// RecordManifestSequence records the sequence number of the manifest that has just become durable. A manifest with a lower number is
// then known to be an outdated copy. Any goroutine may call it.
func (l *Log) RecordManifestSequence(sequence uint64) error {
	return l.slots.write(func(next *slot) { next.manifestSequence = uint32(sequence) })
}

// ManifestSequence returns the low 32 bits of the last recorded sequence number. Any goroutine may call it.
func (l *Log) ManifestSequence() uint32 {
	l.slots.mu.Lock()
	defer l.slots.mu.Unlock()
	return l.slots.last.manifestSequence
}

// VoteInDoubt reports whether this replica may have cast votes that it has forgotten, for example because the hard state file was
// lost and the log was not closed cleanly. HardState then returns only what the log records. The flag survives restarts until
// ClearDoubts is called.
func (l *Log) VoteInDoubt() bool { return l.doubts()&doubtVote != 0 }

// EndInDoubt reports whether durable entries may be missing from the end of the log, for example because the last segment was lost.
// The flag survives restarts until ClearDoubts is called.
func (l *Log) EndInDoubt() bool { return l.doubts()&doubtEnd != 0 }

// InDoubt reports whether the hard state file of a closed log has VoteInDoubt or EndInDoubt set.
func InDoubt(fs vfs.FS, dir string, opt Options) bool {
	s, err := openSlots(fs, dir, opt.identity())
	if err != nil {
		return false // opening the log will report the error
	}
	doubts := s.last.doubts
	return s.close() == nil && doubts&(doubtVote|doubtEnd) != 0
}

func (l *Log) doubts() uint32 {
	l.slots.mu.Lock()
	defer l.slots.mu.Unlock()
	return l.slots.last.doubts
}

// MarkInDoubt sets both VoteInDoubt and EndInDoubt. The caller uses it when another replica knows of entries that this replica
// acknowledged and no longer has.
func (l *Log) MarkInDoubt() error {
	return l.slots.write(func(next *slot) { next.doubts |= doubtVote | doubtEnd })
}

// ClearDoubts clears VoteInDoubt and EndInDoubt, and sets Original. The caller must first have recovered the lost information or
// made its loss harmless.
func (l *Log) ClearDoubts() error {
	return l.slots.write(func(next *slot) { next.doubts = next.doubts&^(doubtVote|doubtEnd) | original })
}

// Original reports whether the log is known to have existed since its set was created, or to have been refilled after a loss. If
// such a log is empty, it never had entries. Release 0.1.0 created an empty log whenever it found none, and did not set this flag.
func (l *Log) Original() bool { return l.doubts()&original != 0 }

// WrongState returns the value of the last SetWrongState. It survives restarts.
func (l *Log) WrongState() bool { return l.doubts()&doubtState != 0 }

// SetWrongState durably records whether the state that the caller has computed from the entries is wrong.
func (l *Log) SetWrongState(wrong bool) error {
	return l.slots.write(func(next *slot) {
		next.doubts &^= doubtState
		if wrong {
			next.doubts |= doubtState
		}
	})
}
