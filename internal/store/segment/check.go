package segment

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/opencmq/cmq/internal/base/vfs"
)

// Another program may delete a file of the log, cut it short, or replace it with an older copy. Appends still succeed,
// so the checks in this file look at the files by their names. Unlike Verify, they read only a few places.

// recheckBytes limits how much of the log's new data one CheckFiles reads.
const recheckBytes = 4 << 20

// checkedEnd is where the log ended at the latest CheckFiles that found nothing. The zero value is the log's start.
type checkedEnd struct {
	mu     sync.Mutex // held during CheckFiles
	number uint64
	end    int64
}

// CheckFiles calls report for each segment whose file lacks something that was synced. It continues after an I/O error,
// and returns the first. Any goroutine may call it.
//
// It reads the start and the end of each segment. Appends to a shortened file leave a gap in between, which covers the
// end that the previous call saw, or lies after it. So it also reads on from there.
func (l *Log) CheckFiles(report func(number uint64, why string)) (failed error) {
	c := &l.checked
	c.mu.Lock()
	defer c.mu.Unlock()
	first, last := l.Numbers()
	budget := int64(recheckBytes)
	var end int64
	intact := true
	for number := first; number <= last; number++ {
		s := l.outline(number)
		if s == nil {
			continue
		}
		end = s.end
		from := int64(headerSize)
		switch {
		case number < c.number:
			from = s.end
		case number == c.number:
			from = max(from, c.end-commitSize)
		}
		length := min(max(s.end-from, 0), budget)
		budget -= length
		why, err := l.checkFile(s, from, length)
		if why != "" {
			report(number, why)
		}
		intact = intact && why == "" && err == nil
		failed = cmp.Or(failed, err)
	}
	if intact {
		c.number = last
		c.end = end
	}
	return failed
}

// outline is like probe, but omits the table.
func (l *Log) outline(number uint64) *segment {
	l.mu.RLock()
	defer l.mu.RUnlock()
	i := int(number - l.segs[0].head.number)
	if l.closed || i < 0 || i >= len(l.segs) {
		return nil
	}
	s := l.segs[i]
	p := &segment{path: s.path, head: s.head, begin: s.begin, begun: s.begun, size: s.size, end: s.end}
	if s == l.active() {
		p.end = l.syncedEnd.Load()
		p.size = 0
	}
	return p
}

// checkFile says why a segment's file is no copy of the segment, or returns "". The segment may be rewritten or
// detached meanwhile, so a difference only causes a Verify, which decides.
func (l *Log) checkFile(s *segment, from, length int64) (why string, err error) {
	s.file, err = l.fs.OpenFile(s.path, os.O_RDONLY, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	if err == nil {
		defer s.file.Close()
		if l.isShortened(s) {
			return "the file is too short", nil
		}
		if s.looksIntact(from, length) {
			return "", nil
		}
	}
	holes, err := l.Verify(s.head.number, func(int) error { return nil })
	if len(holes) == 0 {
		return "", err
	}
	return holes[0].Why, nil
}

// isShortened reports whether the active segment has lost some of its preallocated space. It may have all its entries,
// but Open could not know that.
func (l *Log) isShortened(s *segment) bool {
	if s.size != 0 {
		return false
	}
	size, err := s.file.Size()
	if err != nil || size >= s.head.size {
		return false
	}
	now := l.outline(s.head.number) // sealing also shortens the file, after it has written the footer
	if now == nil || now.size != 0 || now.head != s.head {
		return false
	}
	r, _, why, err := s.scanner(size).record(now.end)
	return err == nil && (why != "" || r.typ != typeFooter)
}

// looksIntact checks the size, the header, the last COMMIT, and the records that begin in length bytes at from.
func (s *segment) looksIntact(from, length int64) bool {
	size, err := s.file.Size()
	if err != nil || size < max(s.end, s.size) {
		return false
	}
	v := &verification{s: s}
	if v.head() != nil || len(v.holes) > 0 {
		return false
	}
	sc := s.scanner(s.end)
	readable := func(off, end int64) bool {
		for off < end {
			r, _, why, err := sc.record(off)
			if err != nil || why != "" {
				return false
			}
			off += r.size()
		}
		return true
	}
	return readable(from, from+length) && readable(max(s.end-commitSize, headerSize), s.end)
}

// CheckFile opens the segment's file anew, and reads its header and its table. The error is a *DamageError if that file
// is not the whole segment.
func (s *Sealed) CheckFile() error {
	f, err := s.fs.OpenFile(s.path, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	probe := &segment{path: s.path, file: f}
	if err := s.check(probe); err != nil {
		return err
	}
	if probe.end < s.info.End {
		return damage(s.path, probe.end, "the file is an older copy: it was synced up to offset %d", s.info.End)
	}
	return nil
}

// CheckHardState says how the hard state file differs from what was last written, or returns "". Any goroutine may call
// it.
func (l *Log) CheckHardState() (why string, err error) {
	s := l.slots
	s.mu.Lock()
	defer s.mu.Unlock()
	found, err := openSlots(l.fs, l.dir, s.id)
	if errors.Is(err, fs.ErrNotExist) {
		return "the file is missing", nil
	}
	if damage, ok := errors.AsType[*DamageError](ForeignAsDamage(err)); ok {
		return damage.Why, nil
	}
	if err != nil {
		return "", err
	}
	if found.torn >= 0 || found.last != s.last || found.mark != s.mark {
		why = "the file differs from the Raft term and vote that were last written"
	}
	return why, found.close()
}

// RenewHardState replaces the hard state file with the state in memory. Any goroutine may call it.
func (l *Log) RenewHardState() error {
	s := l.slots
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.last
	p := encodeSlots(s.id, &next)
	s.mark.encode(p[markAt:])
	// The file is opened before it gets its name, so that no later vote can go to a file without one.
	name := filepath.Join(l.dir, slotsName)
	temp := name + vfs.TempSuffix
	f, err := l.fs.OpenFile(temp, createFlags, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(p, 0)
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = l.fs.Rename(temp, name)
	}
	if err != nil {
		_ = l.fs.Remove(temp) // only frees space early
		return errors.Join(err, f.Close())
	}
	old := s.file
	s.file = f
	s.last = next
	s.torn = -1
	return errors.Join(l.fs.SyncDir(l.dir), old.Close())
}
