package store

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store/archive"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
)

// archiveFiles holds the readers of all files in the archive. The list is copy-on-write: readers load it without a lock, and a
// writer stores a new list.
type archiveFiles struct {
	mu    sync.Mutex // serializes changes of list
	list  atomic.Pointer[fileList]
	clock atomic.Int64 // counts uses, to find the least recently used file
	open  atomic.Int64 // approximate number of open files
	limit int

	readBytes atomic.Int64 // see Store.ArchiveReads
}

// fileList is an immutable list of archived files, sorted by lo.
type fileList struct {
	files []*archivedFile
	ends  []uint64 // ends[i] is the highest hi among files[0] to files[i]
}

// archivedFile is one file of the archive with its reader. It is either a sealed segment that was detached from the log, or a file
// of package archive.
type archivedFile struct {
	lo, hi    uint64 // raft indexes, [lo, hi)
	key       uint64 // see archiveKey
	name      string
	size      int64
	segment   *segment.Sealed // exactly one of segment and file is set
	file      *archive.File
	message   messageReader
	used      atomic.Int64 // value of archiveFiles.clock at the last use; 0: not open
	sorted    bool         // its messages are known not to be in the order of the log; only maintenance uses it
	liveCount *liveCount   // nil: not counted yet

	lost        atomic.Bool          // the file under its name is not this file; see Store.examine
	deletedOpen atomic.Bool          // it is deleted, but still open, so it is readable and keeps its space
	seen        atomic.Pointer[look] // the latest look at the file under its name; nil if there was none

	// sortFrom is the result of mixture.sortFrom, or never if the file is sorted or sorting it has failed. It is nil
	// until the file is counted.
	sortFrom atomic.Pointer[int64]
}

// messageReader extracts a message from the data of its entry.
type messageReader = func(entry segment.Payload, slot uint16) (Message, error)

func newArchivedSegment(s *segment.Sealed, message messageReader) *archivedFile {
	i := s.Info()
	return &archivedFile{lo: i.First, hi: i.Last + 1, key: archiveKey(i.Name(), i.Number), name: i.Name(), size: i.Size,
		segment: s, message: message}
}

func newArchivedFile(f *archive.File) *archivedFile {
	i := f.Info()
	return &archivedFile{lo: i.Lo, hi: i.Hi, key: archiveKey(i.Name(), i.Number), name: i.Name(), size: i.Size, file: f}
}

// entries returns the range of the file.
func (p *archivedFile) entries() msgindex.IndexRange { return msgindex.IndexRange{Lo: p.lo, Hi: p.hi} }

func (p *archivedFile) get(ref Ref, cache *entryCache, cursor *archive.Cursor) (Message, error) {
	if p.file != nil {
		return p.file.Get(ref, cursor)
	}
	return cache.message(ref, p.message, p.name, func() (segment.Payload, error) { return p.segment.Payload(ref.Index) })
}

// extract reads a message from the data of its entry. It reports any error as damage of the file, unless the file was closed
// concurrently.
func extract(message messageReader, data segment.Payload, ref Ref, file string) (Message, error) {
	m, err := message(data, ref.Slot)
	if err != nil && !closedConcurrently(err) {
		err = &segment.DamageError{File: file, Why: fmt.Sprintf("slot %d of entry %d: %v", ref.Slot, ref.Index, err), Fix: fixMessage}
	}
	m.Ref = ref
	return m, err
}

const fixMessage = "the node fetches the message from the other replicas of the set; if there are none, the message is lost"

// has reports whether the file has the message. It reads only the file's index. A segment has every message of its entries.
func (p *archivedFile) has(ref Ref) (bool, error) {
	if p.file != nil {
		return p.file.Has(ref)
	}
	return true, nil
}

// check returns an error if the file as a whole is unreadable.
func (p *archivedFile) check() error {
	if p.file != nil {
		return p.file.Check()
	}
	return p.segment.Check()
}

// reads reports whether the reader uses the file with this ID.
func (p *archivedFile) reads(id vfs.FileID) bool {
	fileID := p.segment.FileID
	if p.file != nil {
		fileID = p.file.FileID
	}
	open, err := fileID()
	return err == nil && open == id
}

func (p *archivedFile) release() error {
	p.used.Store(0)
	if p.file != nil {
		return p.file.Release()
	}
	return p.segment.Release()
}

func (p *archivedFile) close() error {
	if p.file != nil {
		return p.file.Close()
	}
	return p.segment.Close()
}

// all returns the current files, sorted by lo. The caller must not modify the slice.
func (s *archiveFiles) all() []*archivedFile {
	if r := s.list.Load(); r != nil {
		return r.files
	}
	return nil
}

// covering calls f for each file whose range contains the index, until f returns false. Usually there is one such file. Ranges
// overlap where messages were fetched from other replicas.
func (s *archiveFiles) covering(index uint64, f func(*archivedFile) bool) {
	r := s.list.Load()
	if r == nil {
		return
	}
	n := firstAbove(r.files, index)
	for i := n - 1; i >= 0 && r.ends[i] > index; i-- {
		if index < r.files[i].hi && !f(r.files[i]) {
			return
		}
	}
}

// firstAbove returns the position of the first file that begins after the entry.
func firstAbove(files []*archivedFile, index uint64) int {
	return sort.Search(len(files), func(i int) bool { return files[i].lo > index })
}

// add adds files to the list.
func (s *archiveFiles) add(files ...*archivedFile) { s.replace(files, nil) }

// replace adds and removes files in one atomic step.
func (s *archiveFiles) replace(add, remove []*archivedFile) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := make([]*archivedFile, 0, len(s.all())+len(add))
	for _, p := range s.all() {
		if !slices.Contains(remove, p) {
			next = append(next, p)
		}
	}
	next = append(next, add...)
	slices.SortFunc(next, func(a, b *archivedFile) int { return cmp.Or(cmp.Compare(a.lo, b.lo), cmp.Compare(a.key, b.key)) })
	ends := make([]uint64, len(next))
	for i, end := 0, uint64(0); i < len(next); i++ {
		end = max(end, next[i].hi)
		ends[i] = end
	}
	s.list.Store(&fileList{files: next, ends: ends})
}

// touch records a use of the file, and closes the least recently used file if too many are open. A deleted
// file stays open, because it may be the last copy of its messages.
func (s *archiveFiles) touch(p *archivedFile) {
	if p.used.Swap(s.clock.Add(1)) != 0 {
		return
	}
	if int(s.open.Add(1)) <= s.limit {
		return
	}
	var oldest *archivedFile
	count := int64(0)
	for _, q := range s.all() {
		at := q.used.Load()
		if at == 0 {
			continue
		}
		count++
		if q != p && !q.deletedOpen.Load() && (oldest == nil || at < oldest.used.Load()) {
			oldest = q
		}
	}
	if oldest != nil && int(count) > s.limit {
		_ = oldest.release() // the file was only read, so an error loses nothing
		count--
	}
	s.open.Store(count)
}

func (s *archiveFiles) close() error {
	var err error
	for _, p := range s.all() {
		err = errors.Join(err, p.close())
	}
	return err
}

// closedConcurrently reports whether a read failed only because its file was closed during the read: to stay within the limit of
// open files, or because the file was detached from the log.
func closedConcurrently(err error) bool { return errors.Is(err, os.ErrClosed) }
