package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/opencmq/cmq/internal/base/vfs"
)

// Open opens the log in dir, in two phases. The first phase only reads and checks. It fails with a *DamageError, *ForeignError or
// *VersionError, or with fs.ErrNotExist if there is no log.
//
// The second phase drops a torn tail. It also copies the batches above the last sync watermark to a new segment and syncs that,
// because they may exist only in the page cache. So when Open returns, every entry of the log is durable. A crash at any moment of
// this is harmless. After an error that wraps syscall.ENOSPC, Open can be retried once there is space.
func Open(fsys vfs.FS, dir string, opt Options) (*Log, error) {
	p, err := Prepare(fsys, dir, opt)
	if err != nil {
		return nil, err
	}
	return p.Open()
}

// Prepared is a log that has been read and checked, but not changed yet.
type Prepared struct{ o *opening }

// Prepare is the first, read-only phase of Open.
func Prepare(fsys vfs.FS, dir string, opt Options) (*Prepared, error) {
	opt = opt.withDefaults()
	o := &opening{log: &Log{fs: fsys, dir: dir, opt: opt}}
	if err := o.openSlots(); err != nil {
		return nil, err
	}
	err := o.read()
	if err == nil {
		err = o.checkLoss()
	}
	if err != nil {
		return nil, errors.Join(err, o.close())
	}
	return &Prepared{o}, nil
}

// Close closes the files that Prepare opened, without opening the log.
func (p *Prepared) Close() error { return p.o.close() }

// Open is the second phase of the function Open. The Prepared must not be used afterwards.
func (p *Prepared) Open() (*Log, error) {
	o := p.o
	l, opt := o.log, o.log.opt
	if err := o.makeDurable(); err != nil {
		return nil, errors.Join(err, o.close())
	}
	l.start(o.segs)
	l.countLost()
	if holes := l.Holes(); len(holes) > 0 && opt.First == 0 {
		return nil, errors.Join(l.segs[0].lostEntry(holes[0].Lo), o.close())
	}
	if o.salvaged && l.lost.Load() == 0 {
		restored := func(s *segment, index uint64) (Entry, error) { return Entry{}, s.lostEntry(index) }
		if err := l.restore(len(l.segs)-1, restored); err != nil {
			return nil, errors.Join(err, l.Close())
		}
	}
	return l, nil
}

// openSlots opens the hard state file. A file that is missing, unreadable or outdated is recreated later, see readHardState.
func (o *opening) openSlots() error {
	l := o.log
	sl, err := openSlots(l.fs, l.dir, l.opt.identity())
	if err == nil {
		if l.opt.CheckManifest == nil {
			l.slots = sl
			return nil
		}
		if err = l.opt.CheckManifest(sl.last.manifestSequence); err == nil {
			l.slots = sl
			return nil
		}
		err = errors.Join(err, sl.close())
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = l.withoutSlots(err)
	}
	var damage *DamageError
	if !errors.As(err, &damage) || damage.File != filepath.Join(l.dir, slotsName) || l.opt.First == 0 {
		return err
	}
	o.withoutSlots = damage
	return nil
}

// withoutSlots decides whether a missing hard state file means damage or that there is no log.
func (l *Log) withoutSlots(err error) error {
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	names, dirErr := l.fs.ReadDir(l.dir)
	if dirErr != nil {
		return fmt.Errorf("open log: %w", dirErr)
	}
	if l.opt.First != 0 {
		names = append(names, fileName(l.opt.First)) // the manifest says that a log exists
	}
	for _, name := range names {
		if _, ok := fileNumber(name); ok {
			return &DamageError{File: filepath.Join(l.dir, slotsName), Why: "the file is missing, so the Raft term and vote are unknown", Fix: fixRejoin}
		}
	}
	return fmt.Errorf("no log in %s: %w", l.dir, err)
}

// opening is the state of one call of Open.
type opening struct {
	log  *Log
	segs []*segment // the live segments, in ascending order
	dead []string   // paths of leftovers

	spare     *segment // the preallocated next segment, which has no begin block
	spareUsed bool     // the spare contains a torn batch

	// These fields describe the last segment that has a begin block.
	watermark      int64  // the highest sync watermark: the segment is durable at least up to here
	low            uint64 // the lowest index that a batch above the watermark has changed
	clean          bool   // the segment ends with a clean-shutdown marker
	lastBatchStart int64  // offset of the last batch; if clean, the next batch overwrites it
	sealed         bool
	torn           bool // unreadable bytes follow the last valid batch
	hs             HardState

	salvaged     bool         // the segment is damaged and must be rewritten
	lastLost     bool         // the segment is lost, so the end of the log is unknown
	truncated    bool         // the file's end was removed or cannot be decrypted, and its content is unknown
	doubts       uint32       // flags to record in the hard state file
	withoutSlots *DamageError // not nil: the hard state file is lost
}

func (o *opening) close() error {
	var err error
	if o.spare != nil {
		err = o.spare.file.Close()
	}
	for _, s := range o.segs {
		if s.file != nil {
			err = errors.Join(err, s.file.Close())
		}
	}
	if o.log.slots != nil {
		err = errors.Join(err, o.log.slots.close())
	}
	return err
}

// checkLoss asks the caller, through Options.CheckLoss, whether the losses are acceptable.
func (o *opening) checkLoss() error {
	l := o.log
	if l.opt.CheckLoss == nil {
		return nil
	}
	f := Findings{First: o.segs[0].table.first, EndInDoubt: o.lastLost, Damaged: func() ([]Damaged, error) { return damagedOf(o.segs) }}
	for i, s := range o.segs {
		f.Holes = append(f.Holes, s.holes()...)
		if s.bad != nil && (s.file == nil || s.size < s.end || o.truncated && i == len(o.segs)-1) {
			f.Lost = append(f.Lost, s.bad)
		}
	}
	return l.opt.CheckLoss(&f)
}

// read reads and checks all files. It changes nothing.
func (o *opening) read() error {
	if err := o.list(); err != nil {
		return err
	}
	if err := o.separateSpare(); err != nil {
		return err
	}
	if err := o.readSealed(); err != nil {
		return err
	}
	if err := o.readLast(); err != nil {
		return err
	}
	if err := o.join(); err != nil {
		return err
	}
	return o.readHardState()
}

// list opens the live segments, and inserts a placeholder for each one that is missing or unusable.
func (o *opening) list() error {
	l := o.log
	names, err := l.fs.ReadDir(l.dir)
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	rooted := l.opt.First != 0
	first := l.opt.First
	if !rooted {
		first = l.slots.last.first
	}
	next := first
	for _, name := range names {
		path := filepath.Join(l.dir, name)
		number, ok := fileNumber(name)
		switch {
		case strings.HasSuffix(name, suffix+vfs.TempSuffix) || ok && number < first && !rooted:
			o.dead = append(o.dead, path)
			continue
		case !ok || number < first:
			continue
		case !rooted && l.slots.torn >= 0 && len(o.segs) == 0:
			next = number // the unreadable slot may have recorded that the older segments were dropped
		}
		for ; next < number; next++ {
			o.segs = append(o.segs, o.lostSegment(next))
		}
		s, err := o.open(path, number)
		if damage, ok := errors.AsType[*DamageError](err); ok {
			l.opt.Logger.Error("a log segment cannot be used", "segment", path, "why", damage.Why)
			s, err = o.lostSegment(number), nil
			s.bad = damage
		}
		if err != nil {
			return err
		}
		o.segs = append(o.segs, s)
		next = number + 1
	}
	if len(o.segs) == 0 {
		o.segs = append(o.segs, o.lostSegment(first))
	}
	return o.dropUnfinished()
}

// dropUnfinished discards a segment that PrepareNewLog created and that never became the log, together with all later segments. Such
// a segment has no predecessor although it is not the first.
func (o *opening) dropUnfinished() error {
	for i, s := range o.segs {
		if i == 0 || s.file == nil || !s.begun || s.begin.prevSalt != 0 || s.begin.prevEnd != 0 {
			continue
		}
		for _, f := range o.segs[i:] {
			o.dead = append(o.dead, f.path)
			if f.file == nil {
				continue
			}
			if err := f.file.Close(); err != nil {
				return err
			}
		}
		o.segs = o.segs[:i]
		return nil
	}
	return nil
}

// open opens a segment and reads its header and, if it has one, its begin block.
func (o *opening) open(path string, number uint64) (*segment, error) {
	f, err := o.log.fs.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("open segment: %w", err)
	}
	s := &segment{path: path, file: f, end: headerSize}
	if err := s.readHead(number, o.log.opt.identity()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return s, nil
}

func (s *segment) readHead(number uint64, want identity) error {
	size, err := s.file.Size()
	if err != nil {
		return fmt.Errorf("open segment %s: %w", s.path, err)
	}
	s.size = size
	p := make([]byte, headerSize)
	if size < headerSize {
		return damage(s.path, size, "the file is too short to be a segment")
	}
	if n, err := s.file.ReadAt(p, 0); n < len(p) {
		return fmt.Errorf("read %s: %w", s.path, err)
	}
	h, newer, why := decodeHeader(p)
	switch {
	case why != "":
		return damage(s.path, 0, "%s", why)
	case newer != 0:
		return &VersionError{File: s.path, Version: newer, Known: version}
	case h.id != want:
		return &ForeignError{File: s.path, Have: h.id.String(), Want: want.String()}
	case h.number != number:
		return damage(s.path, 0, "the header says that this is segment %d, which does not match the file name", h.number)
	}
	s.head = h
	s.begin, s.begun = decodeBegin(p[beginAt:], h.salt)
	return nil
}

func (s *segment) scanner(end int64) *scanner {
	return &scanner{file: s.file, name: s.path, salt: s.head.salt, end: min(end, s.size)}
}

// separateSpare takes the last segment out of the list if it has no begin block, because it is then the spare. A spare whose first
// batch was torn is not reused. A segment without a begin block is treated as lost if it is not the last one, is the only one, or
// is known to have been synced.
func (o *opening) separateSpare() error {
	for i, s := range o.segs {
		if s.begun || s.file == nil {
			continue
		}
		watermark, zero, err := s.scanner(s.size).scanRemainder(beginAt)
		if err != nil {
			return err
		}
		undecryptable := !zero && o.isUndecryptable(s)
		if i != len(o.segs)-1 || i == 0 || watermark > headerSize || undecryptable {
			if err := s.file.Close(); err != nil {
				return err
			}
			o.segs[i] = o.lostSegment(s.head.number)
			o.segs[i].bad = &DamageError{File: s.path, Offset: beginAt, Why: "the header's begin block cannot be read", Fix: fixReplica}
			continue
		}
		o.spare, o.spareUsed = s, !zero
	}
	if o.spare != nil {
		o.segs = o.segs[:len(o.segs)-1]
	}
	return nil
}

// readSealed reads the tables of all segments but the last, oldest first.
func (o *opening) readSealed() error {
	for i, s := range o.segs[:len(o.segs)-1] {
		next := o.segs[i+1]
		if s.file != nil && next.file != nil && next.begin.prevSalt != s.head.salt {
			o.log.opt.Logger.Error("a log segment does not match the segment that follows it", "segment", s.path)
			if err := s.file.Close(); err != nil {
				return err
			}
			s = o.lostSegment(s.head.number)
			s.bad = &DamageError{File: s.path, Why: "this log segment does not match the segment that follows it", Fix: fixReplica}
			o.segs[i] = s
		}
		if s.file == nil {
			if err := o.fillLostSegment(i); err != nil {
				return err
			}
			continue
		}
		if err := o.readOneSealed(s, next); err != nil {
			return err
		}
	}
	return nil
}

// readOneSealed reads the table of one sealed segment. If the segment is damaged, it salvages the readable entries.
func (o *opening) readOneSealed(s, next *segment) error {
	known := next.file != nil
	if known {
		s.end = next.begin.prevEnd
	} else if err := s.findEnd(); err != nil {
		return err
	}
	if s.size >= s.end {
		ok, err := s.readFooter()
		if ok && s.table.last() >= o.log.opt.VerifyFrom && o.log.opt.VerifyFrom != 0 {
			ok = false
		}
		if err == nil && !ok {
			err = s.rebuild()
		}
		var damage *DamageError
		if !errors.As(err, &damage) {
			return err
		}
		o.log.opt.Logger.Error("a log segment is damaged", "segment", s.path, "offset", damage.Offset, "why", damage.Why)
		s.bad = damage
	} else {
		s.bad = &DamageError{File: s.path, Offset: s.size, Why: fmt.Sprintf("the file is truncated: it was synced up to offset %d", s.end), Fix: fixReplica}
	}
	if _, err := s.salvage(min(s.end, s.size), false); err != nil {
		return err
	}
	for i := s.table.last() + 1; known && i < next.begin.first; i++ {
		s.table.markLost(i)
	}
	return nil
}

// findEnd sets s.end to the offset of a sealed segment's footer, or to the end of its readable batches.
func (s *segment) findEnd() error {
	sc := s.scanner(s.size)
	s.end = headerSize
	for {
		b, why, _, err := sc.next(s.end)
		if err != nil || why != "" || len(b.records) == 1 && b.records[0].typ == typeFooter {
			return err
		}
		s.end = b.end
	}
}

// fillLostSegment marks the entries between the neighbours of a lost segment as lost entries of that segment. The segment must not
// be the last.
func (o *opening) fillLostSegment(i int) error {
	s, next := o.segs[i], o.segs[i+1]
	first, prevTerm := uint64(0), uint64(0)
	if i > 0 {
		older := o.segs[i-1]
		first = older.table.last() + 1
		if n := len(older.table.offsets); n > 0 {
			prevTerm = older.table.term(older.table.last())
		}
		s.begin.prevEnd, s.begin.prevSalt = older.end, older.head.salt
		c, err := older.lastCommit()
		if err != nil {
			return err
		}
		s.doubtFrom = older.begin.hs.Commit + 1
		if c != nil {
			s.doubtFrom = c.hs.Commit + 1
		}
	}
	if next.file == nil { // the next segment is lost too, and its placeholder takes this segment's entries
		if first == 0 {
			first = max(o.log.opt.VerifyFrom, 1)
		}
		s.begin.first, s.begin.prevTerm = first, prevTerm
		s.startTable()
		return nil
	}
	if first == 0 {
		first = min(max(o.log.opt.VerifyFrom, 1), next.begin.first)
	}
	s.begin.first, s.begin.prevTerm = first, prevTerm
	s.head.salt, s.end = next.begin.prevSalt, next.begin.prevEnd
	s.startTable()
	for i := first; i < next.begin.first; i++ {
		s.table.markLost(i)
	}
	return nil
}

// readFooter takes the table from the footer, if there is a valid one.
func (s *segment) readFooter() (ok bool, err error) {
	sc := s.scanner(s.size)
	r, _, why, err := sc.record(s.end)
	if err != nil || why != "" || r.typ != typeFooter {
		return false, err
	}
	s.table, ok = decodeFooter(r.payload, s.end)
	return ok, nil
}

// rebuild builds the table by scanning the batches. All of them were synced, so any error is damage.
func (s *segment) rebuild() error {
	s.startTable()
	sc := s.scanner(s.end)
	for off := int64(headerSize); off < s.end; {
		b, why, bad, err := sc.next(off)
		if err != nil {
			return err
		}
		if why != "" {
			return damage(s.path, bad, "%s, but the segment was synced up to offset %d", why, s.end)
		}
		if err := s.apply(&b); err != nil {
			return err
		}
		off = b.end
	}
	return nil
}

func (s *segment) startTable() {
	s.table = table{first: s.begin.first, prevTerm: s.begin.prevTerm}
}

// apply adds a batch to the segment's table. The batch's checksums were valid, so an inconsistency is damage and not a torn write.
func (s *segment) apply(b *batch) error {
	for i := range b.records {
		r := &b.records[i]
		switch r.typ {
		case typeTruncate:
			s.table.limit(r.index, r.term)
		case typeEntry:
			if len(s.table.offsets) == 0 && r.index < s.table.first { // release 0.1.0 wrote this when it rewrote a segment that began by replacing entries
				s.table.limit(r.index, 0)
			}
			if r.index != s.table.last()+1 {
				return damage(s.path, r.off, "entry %d follows entry %d", r.index, s.table.last())
			}
			s.table.add(r.index, r.term, r.off)
		case typeFooter, typePad:
		default:
			return damage(s.path, r.off, "record of unknown type %d", r.typ)
		}
	}
	return nil
}

// join checks that each segment continues the previous one, and removes from older tables the entries that newer segments replaced.
func (o *opening) join() error {
	for i := len(o.segs) - 1; i > 0; i-- {
		s, older := o.segs[i], o.segs[i-1]
		for i := older.table.last() + 1; i < max(s.begin.first, s.table.first); i++ {
			older.table.markLost(i)
		}
		older.table.limit(s.table.first, s.table.prevTerm)
		if s.doubtFrom != 0 {
			for i := max(s.doubtFrom, older.table.first); i <= older.table.last(); i++ {
				older.table.markLost(i)
			}
			older.markDoubtFrom(s.doubtFrom)
		}
		if n := len(older.table.offsets); n > 0 && s.table.prevTerm != 0 {
			if last := older.table.last(); !older.table.lost(last) && older.table.term(last) != s.table.prevTerm {
				// This is an interrupted repair (see restoreOne), or the files date from different times. It is unknown which term
				// is right, so the entry counts as lost.
				o.log.opt.Logger.Error("two consecutive log segments disagree on the Raft term of the earlier segment's last entry; that entry is treated as lost", "segment", s.path, "entry", last)
				older.table.markLost(last)
			}
		}
	}
	return nil
}

// readHardState combines the hard state of the last segment with that of the hard state file. The vote is in doubt if the two
// contradict each other, if both have a torn write, or if the file is lost and the log was not closed cleanly.
func (o *opening) readHardState() error {
	l := o.log
	s := o.segs[len(o.segs)-1]
	if o.withoutSlots != nil {
		l.opt.Logger.Error("the file with the Raft term and vote is lost", "file", o.withoutSlots.File, "why", o.withoutSlots.Why)
		if !o.clean {
			o.doubts |= doubtVote
		}
		l.slots = &slots{id: l.opt.identity(), torn: -1} // makeDurable creates the file
		l.slots.last = slot{term: o.hs.Term, vote: o.hs.Vote, first: o.segs[0].head.number, doubts: o.doubts, manifestSequence: l.opt.ManifestSequence}
	}
	kept := l.slots.last
	switch {
	case l.slots.torn >= 0 && o.torn:
		o.doubts |= doubtVote
	case kept.term > o.hs.Term:
		o.hs.Term, o.hs.Vote = kept.term, kept.vote
	case kept.term == o.hs.Term && o.hs.Vote == 0:
		o.hs.Vote = kept.vote
	case kept.term == o.hs.Term && kept.vote != 0 && kept.vote != o.hs.Vote:
		o.doubts |= doubtVote
	}
	if once := max(o.hs.Commit+1, l.opt.VerifyFrom); s.table.last()+1 < once { // these entries were once durable, and perhaps later ones too
		l.opt.Logger.Error("the end of the log is lost", "segment", s.path, "last", s.table.last(), "once", once-1)
		for i := s.table.last() + 1; i < once; i++ {
			s.table.markLost(i)
		}
		o.salvaged, o.doubts = true, o.doubts|doubtEnd
	}
	if o.lastLost {
		o.doubts |= doubtEnd
	}
	if o.doubts != 0 && l.opt.First == 0 {
		return &DamageError{File: filepath.Join(l.dir, slotsName), Why: "the Raft term and vote, or the end of the log, may be lost", Fix: fixRejoin}
	}
	l.hs = o.hs
	return nil
}
