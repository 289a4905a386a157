package store

import (
	"cmp"
	"errors"
	"math"
	"math/bits"

	"github.com/opencmq/cmq/internal/store/msgindex"
)

// A message is missing if it is live at the newest snapshot, and the index of no local file has it. The three methods
// that look for such messages take the live set of that snapshot, and must not run beside a compaction. If references
// are damaged, they check all other messages and then return a *msgindex.PartialError.

const (
	// missingBatch is how many runs or bitmaps a check handles between two calls of throttle.
	missingBatch = 1 << 16
	// maxUnchecked limits the RefSet that a check collects to about 15 MB, which holds up to 16 million messages.
	maxUnchecked = 1 << 18
	// partPerSnapshot is how many times larger than the snapshot the files of a part of MissingFrom are at least. Each
	// part decodes the whole snapshot, so all parts together then cost in proportion to the backlog.
	partPerSnapshot = 256
)

// Missing calls f once for every missing message.
func (s *Store) Missing(live Live, throttle func(bytes int) error, f func(Ref) error) error {
	s.noteLostFiles()
	changed := s.changed.take()
	err := s.missingIn(live, 0, math.MaxUint64, throttle, f)
	if !checkEnded(err) {
		s.changed.add(changed...)
	}
	return err
}

// MissingAfterChanges calls f for the missing messages in the ranges of files that were rewritten, dropped, lost or
// suspected since the last check. The next call continues a check that has not ended.
func (s *Store) MissingAfterChanges(live Live, throttle func(bytes int) error, f func(Ref) error) error {
	s.noteLostFiles()
	changed := s.changed.take()
	var partial error
	for i, r := range changed {
		err := s.missingIn(live, r.Lo, r.Hi, throttle, f)
		if !checkEnded(err) {
			if partial != nil { // the next call must report the damaged references that this one has met
				s.changed.add(changed[:i]...)
			}
			s.changed.add(changed[i:]...)
			return err
		}
		partial = cmp.Or(partial, err)
	}
	return partial
}

// MissingFrom does one part of the work of Missing: it checks the ranges of some files, starting at the entry from.
// It returns the start of the following part, which may use a later snapshot: 0 after the last part, and from if this
// part has not ended.
func (s *Store) MissingFrom(from uint64, live Live, throttle func(int) error, f func(Ref) error) (uint64, error) {
	if from == 0 {
		s.noteLostFiles()
	}
	next := s.endOfPart(from)
	err := s.missingIn(live, from, cmp.Or(next, math.MaxUint64), throttle, f)
	if !checkEnded(err) {
		return from, err
	}
	return next, err
}

// endOfPart returns the entry after the part of MissingFrom that starts at from, or 0 if that part is the last.
func (s *Store) endOfPart(from uint64) uint64 {
	files := s.archiveFiles.all()
	m := s.manifest()
	wanted := int64(0)
	if newest := m.newest(); newest != nil {
		wanted = partPerSnapshot * newest.Size
	}
	for i, p := range files[firstAbove(files, from):] {
		if i >= countBatch && wanted <= 0 {
			return p.lo
		}
		wanted -= p.size
	}
	return 0
}

// checkEnded reports whether a check that returned err has seen all readable references.
func checkEnded(err error) bool { return err == nil || errors.As(err, new(*msgindex.PartialError)) }

// CheckedRefs counts the references that the checks for missing messages have visited.
func (s *Store) CheckedRefs() uint64 { return s.checkedRefs.Load() }

// Suspect makes MissingAfterChanges check the part of the archive around an entry whose message could not be read. It
// does not access the disk.
func (s *Store) Suspect(index uint64) {
	files := s.archiveFiles.all()
	around := msgindex.IndexRange{Hi: s.log.FirstIndex()} // a file that was dropped by mistake has left a gap
	i := firstAbove(files, index)
	if i > 0 {
		around.Lo = files[i-1].lo
	}
	if i < len(files) {
		around.Hi = files[i].lo
	}
	if index >= around.Hi {
		return
	}
	s.changed.add(around)
	s.archiveFiles.covering(index, func(p *archivedFile) bool {
		s.changed.add(p.entries())
		return true
	})
}

// noteLostFiles records which archived files are lost now.
func (s *Store) noteLostFiles() {
	for _, p := range s.archiveFiles.all() {
		_, _ = s.examine(p) // after an error, the earlier result stays
	}
}

// missingIn calls f once for every missing message of the entries [lo, hi).
//
// A segment has all messages of its entries, so a run in it needs no lookup. Other files have an index. Live yields the
// messages by queue and group, and in that order each run would read another block of an index. So missingIn collects
// many runs, and looks them up in the order of the log.
func (s *Store) missingIn(live Live, lo, hi uint64, throttle func(bytes int) error, f func(Ref) error) error {
	steps, visited := 0, uint64(0)
	defer func() { s.checkedRefs.Add(visited) }()
	pace := func() error {
		steps++
		if steps%missingBatch != 0 {
			return nil
		}
		return throttle(missingBatch * 4)
	}
	inSegments, unchecked, reported := s.segmentRanges(), RefSet{}, RefSet{}
	check := func() error {
		defer clear(unchecked)
		for _, w := range unchecked.sortedWords() {
			if err := pace(); err != nil {
				return err
			}
			for rest := s.unlisted(w, unchecked[w]); rest != 0; rest &= rest - 1 {
				ref := w.ref(bits.TrailingZeros64(rest))
				if !reported.Add(ref) {
					continue
				}
				if err := f(ref); err != nil {
					return err
				}
			}
		}
		return nil
	}
	sinceCollected := 0 // f may end the check, so collected runs do not wait for a long backlog in segments
	err := live.Each(lo, min(hi, s.NewestIndex()+1), func(run Run) error {
		visited += uint64(run.N)
		sinceCollected++
		if !inSegments.contains(run.Index) {
			for w, slots := range wordsOf(run) {
				unchecked[w] |= slots
			}
			sinceCollected = 0
		}
		if len(unchecked) >= maxUnchecked || sinceCollected == maxUnchecked {
			return check()
		}
		return pace()
	})
	if !checkEnded(err) {
		return err
	}
	return cmp.Or(check(), err)
}

// segmentRanges returns the entries that are in the log, or in an archived segment that is not lost.
func (s *Store) segmentRanges() (ranges indexRanges) {
	for _, p := range s.archiveFiles.all() {
		if p.segment != nil && !p.lost.Load() {
			ranges = ranges.with(p.entries())
		}
	}
	return ranges.with(msgindex.IndexRange{Lo: s.log.FirstIndex(), Hi: s.log.LastIndex() + 1})
}

// unlisted returns those slots of a bitmap that are in the index of no file of package archive.
func (s *Store) unlisted(w refWord, slots uint64) uint64 {
	s.archiveFiles.covering(w.index, func(p *archivedFile) bool {
		if p.file != nil && !p.lost.Load() {
			s.archiveFiles.touch(p)
			slots = p.file.Unlisted(w.ref(0), slots)
		}
		return slots != 0
	})
	return slots
}
