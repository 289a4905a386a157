package store

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/opencmq/cmq/internal/store/archive"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
)

// A segment has the messages of all queues in the order of their arrival, so a consumer of one backlog among twenty
// reads all twenty. Sorting replaces such an archived segment with a file that has each queue's messages together.
// Maintain finds these segments when it counts their live bytes (mixture.go). Messages that were fetched from a peer
// are in the order of the log too, so their files count as segments here. A sorted file is not in that order, so
// nothing is sorted twice.
//
// The parameter now is a cluster time. Delayed messages count as a backlog only if they are due by then.

const (
	// sortMemory limits the entries that a sort holds in memory. A larger segment is sorted in parts, each into its own
	// file.
	sortMemory = 64 << 20
	// sortStep is how many bytes a sort reads or writes at a time. It syncs after each write, because the log's next
	// sync would otherwise wait for a whole file: half a second on a disk of 125 MB/s, instead of 4 ms.
	sortStep = 512 << 10
)

// SortPace lets the caller of Sort decide how fast it works, and when it ends.
type SortPace struct {
	// Throttle is as for Maintain.
	Throttle func(bytes int) error
	// Begin is called before each group of segments, with its size. If it returns false, Sort ends.
	Begin func(size int64) bool
	// Step is called after each sortStep, and may block. An error ends Sort, and leaves the current group as it was.
	Step func() error
}

// SortReport describes what Sort did.
type SortReport struct {
	Bytes int64  // size of the segments that were sorted
	End   uint64 // the entry after the last of them; 0 if there is none
}

// Unsorted returns the total size of the segments that Sort would sort. It does not access the disk. counted is false
// if there may be more, because Maintain has not counted every segment since the store was opened.
func (s *Store) Unsorted(now int64) (bytes int64, counted bool) {
	counted = true
	for _, p := range s.archiveFiles.all() {
		if p.sortFrom.Load() == nil {
			counted = false
		}
		if p.isMixed(now) {
			bytes += p.size
		}
	}
	return bytes, counted
}

// sortFrom returns the value of p.sortFrom, given the live messages in the file's range.
func (s *Store) sortFrom(p *archivedFile, mix *mixture) int64 {
	from := mix.sortFrom(p.hi - p.lo)
	if p.file == nil || from == never {
		return from
	}
	if p.sorted || 2*p.payload() < mix.live { // in the second case, most of those messages are in other files
		return never
	}
	s.archiveFiles.touch(p)
	ordered, err := p.file.InLogOrder()
	p.sorted = err == nil && !ordered
	if !ordered {
		return never
	}
	return from
}

func (p *archivedFile) isMixed(now int64) bool {
	from := p.sortFrom.Load()
	return from != nil && *from <= now
}

// postponeSort keeps Sort away from the segments until the given time.
func postponeSort(group []*archivedFile, until int64) {
	for _, p := range group {
		p.sortFrom.Store(&until)
	}
}

// NextUnsorted returns the size of the segments with which Sort would begin, or 0. It does not access the disk.
func (s *Store) NextUnsorted(now int64) int64 {
	if groups := s.mixedGroups(now); len(groups) > 0 {
		return totalSize(groups[0])
	}
	return 0
}

// mixedGroups returns the countBatch oldest mixed segments, because consumers need those first. Adjacent segments that
// fit into sortMemory form a group, which becomes one file. A queue's part of one small segment would be less than the
// kernel reads ahead.
func (s *Store) mixedGroups(now int64) (groups [][]*archivedFile) {
	files := s.archiveFiles.all()
	count := 0
	for i, p := range files {
		if !p.isMixed(now) || count == countBatch {
			continue
		}
		count++
		last := len(groups) - 1
		joins := last >= 0 && slices.Contains(groups[last], files[i-1]) && files[i-1].precedes(p)
		if joins && totalSize(groups[last])+p.size <= sortMemory {
			groups[last] = append(groups[last], p)
			continue
		}
		groups = append(groups, []*archivedFile{p})
	}
	return groups
}

// precedes reports whether two neighbours can be sorted together. The range of a fetched file ends with its last
// message.
func (p *archivedFile) precedes(next *archivedFile) bool {
	if p.file != nil {
		return next.file != nil
	}
	return next.segment != nil && p.hi == next.lo
}

func totalSize(files []*archivedFile) (bytes int64) {
	for _, p := range files {
		bytes += p.size
	}
	return bytes
}

// Sort sorts some of the mixed segments. live is as for Maintain, and dead messages are dropped as they are there.
// Damage ends the call, and later calls skip the group concerned.
func (s *Store) Sort(live Live, now int64, pace SortPace) (SortReport, error) {
	var r SortReport
	c := &segmentSorter{s: s, pace: pace}
	for _, group := range s.mixedGroups(now) {
		if !pace.Begin(totalSize(group)) {
			break
		}
		sorted, err := c.maybeSort(group, live, now)
		if IsDamage(err) || errors.As(err, new(*msgindex.PartialError)) {
			postponeSort(group, never)
		}
		if err != nil {
			return r, err
		}
		if sorted {
			r = SortReport{Bytes: r.Bytes + totalSize(group), End: group[len(group)-1].hi}
		}
		if err := s.removeTrash(pace.Throttle); err != nil {
			return r, err
		}
	}
	return r, nil
}

// segmentSorter sorts one group after the other. It reads a segment once, from its start to its end.
type segmentSorter struct {
	s    *Store
	pace SortPace

	mix      mixture         // of the current group
	entries  []byte          // the data of the entries of the current part; its capacity does not change within a part
	messages []queuedMessage // of the current part, in the order of the log; their bodies may refer to entries
	unpaced  int             // bytes read or written since the last step
}

// queuedMessage is a message with the queue among whose messages it is stored.
type queuedMessage struct {
	Message
	queue uint64
}

// maybeSort sorts a group, unless that does not pay off: consumers have read from it since it was counted, or too many
// of its messages are still delayed.
func (c *segmentSorter) maybeSort(group []*archivedFile, live Live, now int64) (sorted bool, err error) {
	lo, hi := bounds(group)
	var runs []Run
	c.mix = mixture{now: now}
	seen := RefSet{}
	err = live.Each(lo, hi, func(run Run) error {
		added := seen.addRun(run)
		c.mix.add(run, int64(run.Bytes)*int64(added)/int64(run.N))
		if added > 0 {
			runs = append(runs, run)
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	if from := c.mix.sortFrom(hi - lo); from > now {
		postponeSort(group, from)
		return false, nil
	}
	slices.SortFunc(runs, func(a, b Run) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Slot, b.Slot))
	})
	out := &rewriter{s: c.s, minLimit: sortMemory}
	defer out.abort()
	copyRuns := c.copy
	if group[0].file != nil {
		copyRuns = c.copyFetched
	}
	if err := copyRuns(group, runs, out); err != nil {
		return false, err
	}
	files, err := out.finish()
	if err != nil {
		return false, err
	}
	return true, c.s.replaceArchived(group, files)
}

// copy writes the messages of the runs, which are in the order of the log. A part ends between two entries, so the
// ranges of the new files do not overlap, and a read needs the index of only one.
func (c *segmentSorter) copy(group []*archivedFile, runs []Run, out *rewriter) error {
	c.entries = slices.Grow(c.entries[:0], int(min(totalSize(group), sortMemory)))
	var p *archivedFile // the segment that is being read
	copied := RefSet{}  // the runs of queues that share messages may overlap
	for len(runs) > 0 {
		for p == nil || runs[0].Index >= p.hi {
			p, group = group[0], group[1:]
			c.s.archiveFiles.touch(p)
		}
		n, messages := 0, 0
		for ; n < len(runs) && runs[n].Index == runs[0].Index; n++ {
			messages += int(runs[n].N)
		}
		entry, err := c.readEntry(p, runs[0].Index, messages, out)
		if err != nil {
			return err
		}
		for _, run := range runs[:n] {
			if err := c.take(p, entry, run, copied); err != nil {
				return err
			}
		}
		runs = runs[n:]
	}
	return c.writePart(out)
}

// copyFetched is copy for files of package archive. Their ranges may overlap, and include messages of other files.
func (c *segmentSorter) copyFetched(group []*archivedFile, runs []Run, out *rewriter) error {
	copied := RefSet{}
	var cursor archive.Cursor
	bytes := 0
	for _, run := range runs {
		for i := range run.N {
			ref := Ref{Index: run.Index, Slot: run.Slot + i}
			if !copied.Add(ref) {
				continue
			}
			m, err := c.readFetched(group, ref, &cursor)
			if errors.Is(err, archive.ErrNotFound) {
				continue
			}
			if err != nil {
				return err
			}
			if bytes+len(m.Body) > sortMemory || len(c.messages) == archive.MaxMessages {
				bytes = 0
				if err := c.writePart(out); err != nil {
					return err
				}
			}
			c.messages = append(c.messages, queuedMessage{m, c.mix.ownerOf(ref, run.Queue)})
			bytes += len(m.Body)
			c.unpaced += len(m.Body)
			if err := c.maybeStep(); err != nil {
				return err
			}
		}
	}
	return c.writePart(out)
}

// readFetched reads a message from a file of the group. The error is archive.ErrNotFound if none lists it.
func (c *segmentSorter) readFetched(group []*archivedFile, ref Ref, cursor *archive.Cursor) (m Message, err error) {
	for _, p := range group {
		if ref.Index < p.lo || ref.Index >= p.hi {
			continue
		}
		for range maxReadAttempts {
			if p.used.Load() == 0 { // each touch counts as a read for ArchiveReads
				c.s.archiveFiles.touch(p)
			}
			m, err = p.file.Get(ref, cursor)
			if !closedConcurrently(err) {
				break
			}
		}
		if !errors.Is(err, archive.ErrNotFound) {
			return m, err
		}
	}
	return m, archive.ErrNotFound
}

// readEntry reads the data of an entry with this many live messages. It first writes the part if that is full.
func (c *segmentSorter) readEntry(p *archivedFile, index uint64, messages int, out *rewriter) (segment.Data, error) {
	var data segment.Data
	read := func() error {
		entry, err := p.segment.Payload(index)
		if err != nil {
			return err
		}
		size := int(entry.Size())
		if len(c.entries)+size > cap(c.entries) || len(c.messages)+messages > archive.MaxMessages {
			if err := c.writePart(out); err != nil {
				return err
			}
			c.entries = slices.Grow(c.entries, size)
		}
		data = c.entries[len(c.entries):][:size]
		if n, err := entry.ReadAt(data, 0); n < size {
			return fmt.Errorf("read entry %d of %s: %w", index, c.s.path(p.name), err)
		}
		return nil
	}
	err := read()
	for attempts := 1; closedConcurrently(err) && attempts < maxReadAttempts; attempts++ {
		c.s.archiveFiles.touch(p)
		err = read()
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) {
		err = &segment.DamageError{File: c.s.path(p.name), Why: "the file is missing or truncated", Fix: fixMessage}
	}
	if err != nil {
		return nil, err
	}
	c.entries = c.entries[:len(c.entries)+len(data)]
	c.unpaced += len(data)
	return data, c.maybeStep()
}

// take verifies the messages of a run, and adds them to the part unless they are in copied.
func (c *segmentSorter) take(p *archivedFile, entry segment.Data, run Run, copied RefSet) error {
	for i := range run.N {
		ref := Ref{Index: run.Index, Slot: run.Slot + i}
		if !copied.Add(ref) {
			continue
		}
		m, err := extract(p.message, entry, ref, p.name)
		if err != nil {
			return err
		}
		c.messages = append(c.messages, queuedMessage{m, c.mix.ownerOf(ref, run.Queue)})
	}
	return nil
}

// writePart writes the part to a new file, and begins the next part. A queue's messages keep the order of the log.
// Consumers take turns among groups, so that order is closer to theirs than one group after the other.
func (c *segmentSorter) writePart(out *rewriter) error {
	slices.SortFunc(c.messages, func(a, b queuedMessage) int {
		return cmp.Or(cmp.Compare(a.queue, b.queue), cmp.Compare(a.Index, b.Index), cmp.Compare(a.Slot, b.Slot))
	})
	for _, m := range c.messages {
		if err := out.write(m.Message); err != nil {
			return err
		}
		c.unpaced += len(m.Body)
		if c.unpaced < sortStep {
			continue
		}
		if err := out.w.Sync(); err != nil {
			return err
		}
		if err := c.maybeStep(); err != nil {
			return err
		}
	}
	c.entries = c.entries[:0]
	c.messages = c.messages[:0]
	if out.w == nil {
		return nil
	}
	return out.end()
}

// maybeStep calls the functions of the SortPace if a step is complete.
func (c *segmentSorter) maybeStep() error {
	bytes := c.unpaced
	if bytes < sortStep {
		return nil
	}
	c.unpaced = 0
	if err := c.pace.Throttle(bytes); err != nil {
		return err
	}
	return c.pace.Step()
}

// ArchiveReads returns how often the archive's files were used since the store was opened, and about how many bytes of
// messages were read from them. That includes reads from the page cache and by compaction, but not those of Sort.
func (s *Store) ArchiveReads() (uses, bytes int64) {
	return s.archiveFiles.clock.Load(), s.archiveFiles.readBytes.Load()
}
