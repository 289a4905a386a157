package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"
)

// readLast scans the last segment that has a begin block, finds the end of its valid batches, and distinguishes a torn tail from
// damage.
func (o *opening) readLast() error {
	s := o.segs[len(o.segs)-1]
	if s.file == nil {
		return o.lostLast()
	}
	o.hs = s.begin.hs
	s.startTable()
	o.watermark = headerSize
	sc := s.scanner(s.size)
	touched := []touch{{headerSize, s.table.first}}
	off, why, bad := int64(headerSize), "", int64(0)
	for off < s.size {
		var b batch
		var err error
		if b, why, bad, err = sc.next(off); err != nil {
			return err
		}
		if why != "" {
			break
		}
		if err := s.apply(&b); err != nil {
			return err
		}
		touched = append(touched, touchedBy(&b))
		o.note(&b)
		off = b.end
	}
	s.end = off
	o.low = lowest(touched, o.watermark, s.table.last()+1)
	err := o.checkTail(sc, why, bad)
	var damage *DamageError
	if !errors.As(err, &damage) || o.log.opt.First == 0 {
		return err
	}
	return o.salvageLast(damage)
}

// salvageLast reads the remains of a damaged last segment. The segment is rewritten once all its lost entries have been supplied.
func (o *opening) salvageLast(damage *DamageError) error {
	s := o.segs[len(o.segs)-1]
	o.log.opt.Logger.Error("the last log segment is damaged", "segment", s.path, "offset", damage.Offset, "why", damage.Why)
	last, err := s.salvage(s.size, false)
	if err != nil {
		return err
	}
	if last != nil {
		o.hs = last.hs
	}
	s.bad, s.end = damage, max(s.end, s.readableEnd) // readable records after the damage still belong to the segment
	shortened := s.size < s.head.size && !o.sealed
	if shortened || o.isTailUndecryptable(s) { // the lost part may have been synced, and no watermark is left to show it
		o.truncated, o.doubts = true, o.doubts|doubtEnd
	}
	o.salvaged, o.clean, o.torn = true, false, false
	return nil
}

// lostLast sets up the placeholder for a lost last segment. The log continues after the previous segment, and the number of lost
// entries is unknown.
func (o *opening) lostLast() error {
	n := len(o.segs)
	s := o.segs[n-1]
	o.lastLost, o.clean = true, false
	first := max(o.log.opt.VerifyFrom, 1)
	if n > 1 {
		older := o.segs[n-2]
		first = older.table.last() + 1
		if len(older.table.offsets) > 0 {
			s.begin.prevTerm = older.table.term(older.table.last())
		}
		s.begin.prevEnd, s.begin.prevSalt = older.end, older.head.salt
		if c, err := older.lastCommit(); err != nil {
			return err
		} else if c != nil {
			o.hs = c.hs
		}
		s.doubtFrom = o.hs.Commit + 1
	}
	s.begin.first = first
	s.startTable()
	return nil
}

// lastCommit returns the newest COMMIT of a segment, or nil if there is none.
func (s *segment) lastCommit() (*commit, error) {
	if s.file == nil {
		return nil, nil
	}
	probe := *s
	return probe.salvage(s.end, false)
}

// touch records that the batch at offset start changed the log from index on.
type touch struct {
	start int64
	index uint64
}

func touchedBy(b *batch) touch {
	for _, r := range b.records {
		if r.typ != typeFooter {
			return touch{b.start, r.index}
		}
	}
	return touch{b.start, ^uint64(0)}
}

// lowest returns the lowest index that a batch at or above the sync watermark has changed, or next if there is no such batch.
func lowest(touched []touch, watermark int64, next uint64) uint64 {
	low := next
	for _, t := range touched {
		if t.start >= watermark {
			low = min(low, t.index)
		}
	}
	return low
}

// note records a batch's sync watermark, flags and hard state.
func (o *opening) note(b *batch) {
	o.watermark = max(o.watermark, b.commit.syncedUpTo)
	o.clean, o.lastBatchStart = b.clean(), b.start
	o.sealed = len(b.records) > 0 && b.records[len(b.records)-1].typ == typeFooter
	if b.last.typ == typeCommit {
		o.hs = b.commit.hs
	}
}

// checkTail examines the bytes after the last valid batch. If a later COMMIT has a higher sync watermark, the unreadable bytes were
// once durable, so they are damage and not a torn write.
func (o *opening) checkTail(sc *scanner, why string, bad int64) error {
	s := o.segs[len(o.segs)-1]
	watermark, zero, err := sc.scanRemainder(s.end)
	if err != nil {
		return err
	}
	if watermark > s.end {
		return damage(s.path, bad, "%s, but a later record says that the segment was synced up to offset %d", why, watermark)
	}
	if o.watermark > s.end {
		return damage(s.path, s.end, "the file is truncated: it was synced up to offset %d", o.watermark)
	}
	if s.size < s.head.size && !o.sealed {
		return damage(s.path, s.size, "the file is shorter than the %d bytes that it was created with", s.head.size)
	}
	if !zero && !o.sealed && o.isTailUndecryptable(s) {
		return damage(s.path, s.end, whyUndecryptable)
	}
	if o.sealed && o.spare == nil {
		return o.lostNext()
	}
	o.torn = !zero
	o.clean = o.clean && zero
	if o.clean {
		s.end = o.lastBatchStart
	}
	return nil
}

// lostNext handles a last segment that is sealed. A segment is sealed only after its successor was created, so the successor is
// lost.
func (o *opening) lostNext() error {
	s := o.segs[len(o.segs)-1]
	if o.log.opt.First == 0 {
		return &DamageError{File: filepath.Join(o.log.dir, fileName(s.head.number+1)), Why: "the segment is missing, but the log still needs it", Fix: fixRejoin}
	}
	if err := s.findEnd(); err != nil {
		return err
	}
	o.segs = append(o.segs, o.lostSegment(s.head.number+1))
	return o.lostLast()
}

// makeDurable makes the whole recovered log durable and removes leftovers. The order matters:
//
//  1. The tail is copied first. The new segment appears atomically, so a crash during the next step cannot leave both a torn slot
//     and a torn tail, which would put the vote in doubt.
//  2. The hard state file is always written, because its content may exist only in the page cache.
//  3. Leftovers are removed last, because the hard state file that identifies them must be durable first.
func (o *opening) makeDurable() error {
	l := o.log
	if l.slots.file == nil {
		sl, err := replaceSlots(l.fs, l.dir, l.opt.identity(), l.slots.last)
		if err != nil {
			return err
		}
		l.slots = sl
	}
	if err := o.makeTailDurable(); err != nil {
		return err
	}
	first := o.segs[0].head.number
	change := func(next *slot) {
		next.term, next.vote, next.first = o.hs.Term, o.hs.Vote, first
		next.doubts |= o.doubts
	}
	if err := o.writeSlot(change); err != nil {
		return err
	}
	for _, path := range o.dead {
		err := l.fs.Remove(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the new segment may have reused the name
			return fmt.Errorf("remove leftover: %w", err)
		}
	}
	return l.fs.SyncDir(l.dir)
}

// writeSlot updates the hard state file. If the next slot lies on a bad sector, it recreates the file.
func (o *opening) writeSlot(change func(*slot)) error {
	l := o.log
	err := l.slots.write(change)
	if l.slots.torn >= 0 && errors.Is(err, syscall.EIO) {
		err = l.slots.renew(l.fs, l.dir, change)
	}
	return err
}

func (o *opening) makeTailDurable() error {
	l := o.log
	s := o.segs[len(o.segs)-1]
	switch {
	case o.lastLost:
		return o.replaceLostLast()
	case o.salvaged: // Fill or Open rewrites the segment
		return o.keepSpare()
	}
	if !o.clean {
		l.opt.Logger.Warn("the log was not closed cleanly; rewriting its last records", "segment", s.path, "promised", o.watermark, "end", s.end, "torn", o.torn)
		return o.copyTail()
	}
	return o.keepSpare()
}

// keepSpare hands the spare to the log, unless it contains a torn batch.
func (o *opening) keepSpare() error {
	if !o.spareUsed {
		o.log.spare, o.spare = o.spare, nil
	}
	if o.spare == nil {
		return nil
	}
	spare := o.spare
	o.spare = nil
	return spare.file.Close()
}

// replaceLostLast creates an empty segment in place of the lost last segment. It records EndInDoubt first, because the new segment
// hides the loss.
func (o *opening) replaceLostLast() error {
	if err := o.writeSlot(func(next *slot) { next.doubts |= doubtEnd }); err != nil {
		return err
	}
	n := len(o.segs) - 1
	s := o.segs[n]
	s.begin.hs = o.hs
	fresh, err := o.log.makeComplete(s.head.number, s, o.log.hs, nil)
	if err != nil {
		return err
	}
	o.segs[n] = fresh
	return o.keepSpare()
}

// copyTail ends the last segment at its sync watermark and copies the later entries to a new segment. If nothing in the last segment
// is known to be synced, even its begin block may not be durable, so the new segment replaces it. The old bytes are not touched
// until the new ones are durable.
func (o *opening) copyTail() error {
	old := o.segs[len(o.segs)-1]
	replace := o.watermark == headerSize
	low := o.low
	if replace {
		low = old.table.first
	}
	entries, err := old.entriesFrom(low)
	if err != nil {
		return err
	}
	prevTerm := old.table.prevTerm
	if low > old.table.first {
		prevTerm = old.table.term(low - 1)
	}
	next := &segment{begin: begin{first: low, prevTerm: prevTerm, prevEnd: o.watermark, prevSalt: old.head.salt, hs: o.hs}}
	number := old.head.number + 1
	if replace {
		number, next.begin.prevEnd, next.begin.prevSalt = old.head.number, old.begin.prevEnd, old.begin.prevSalt
	}
	next.table = table{first: low, prevTerm: prevTerm}
	fresh, err := o.log.makeComplete(number, next, o.log.hs, entries)
	if err != nil {
		return err
	}
	return o.installTailCopy(old, fresh, replace)
}

// entriesFrom reads the segment's entries from index on.
func (s *segment) entriesFrom(index uint64) ([]Entry, error) {
	var entries []Entry
	for i := index; i <= s.table.last(); i++ {
		e, err := s.read(s.table.offset(i), i, s.table.term(i))
		if err != nil {
			return nil, err
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// makeComplete calls makeClosed for a new segment with this number. On a full disk it shrinks the segment to the size of its
// content, and then calls Options.MakeRoom.
func (l *Log) makeComplete(number uint64, like *segment, hs HardState, entries []Entry) (*segment, error) {
	salt, err := l.newSalt()
	if err != nil {
		return nil, err
	}
	need := headerSize + batchSize(entries) + int64(footerSize(len(entries), len(entries))) + 2*commitSize
	head := header{id: l.opt.identity(), number: number, size: max(l.SegmentSize(), need), salt: salt}
	s, err := l.makeClosed(head, like, hs, entries)
	for isDiskFull(err) && (head.size > need || l.opt.MakeRoom != nil && l.opt.MakeRoom()) {
		head.size = need
		s, err = l.makeClosed(head, like, hs, entries)
	}
	return s, err
}

// makeClosed creates a complete segment in the form that a clean shutdown leaves: a begin block, one batch and the clean-shutdown
// marker. All of it is synced before the file gets its name. like supplies the begin block and the empty table, and hs is the newest
// hard state.
func (l *Log) makeClosed(head header, like *segment, hs HardState, entries []Entry) (*segment, error) {
	return makeFile(l.fs, l.dir, head, func(s *segment) error {
		s.begin, s.table = like.begin, like.table
		l.setSynced(headerSize)
		bufs, off := l.encode(s, entries, hs)
		if err := s.file.WritevAt(bufs, off); err != nil {
			return err
		}
		for i := range entries {
			s.table.add(entries[i].Index, entries[i].Term, l.places[i])
		}
		s.begun, s.end = true, l.enc.off
		return l.writeClean(s, hs)
	})
}

// installTailCopy adds the new, durable segment after the old one or, if replace is set, in its place.
func (o *opening) installTailCopy(old, fresh *segment, replace bool) error {
	l := o.log
	spare := o.spare
	o.spare = nil
	switch {
	case spare == nil:
	case replace && !o.spareUsed:
		l.spare = spare
	default: // the new segment has taken the spare's file name, or a later one will
		if err := spare.file.Close(); err != nil {
			return err
		}
	}
	if replace {
		o.segs[len(o.segs)-1] = fresh
		return old.file.Close()
	}
	old.end = o.watermark
	for _, s := range o.segs {
		s.table.limit(fresh.table.first, fresh.table.prevTerm)
	}
	o.segs = append(o.segs, fresh)
	if o.sealed && old.size < old.head.size {
		return nil
	}
	sealed, err := l.sealOrCopy(old)
	if err == nil && sealed != old {
		o.segs[len(o.segs)-2] = sealed
		err = old.file.Close()
	}
	return err
}
