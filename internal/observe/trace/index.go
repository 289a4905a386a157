package trace

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/event"
)

// Config holds the dependencies of an Index.
type Config struct {
	FS     vfs.FS
	Dir    string // created with the first file
	Logger *slog.Logger
	// Room returns the current size limit for all files, and whether the disk is too full for new files.
	Room func() (limit int64, full bool)
}

// Span is the entries of a log after From, up to and including To.
type Span struct{ From, To uint64 }

func (s Span) has(index uint64) bool { return s.From < index && index <= s.To }

// Entry describes an applied log entry. Its times are cluster time.
type Entry struct {
	After, Index uint64 // no entry between the two has events
	Time         int64
	Ahead        int64 // added to cluster time for display
	Until        int64 // its events are kept at least until then; 0 if it has none
}

// Index stores the events of one replica. Only the goroutine that applies entries may call Resume, Add and Seal. Any goroutine may
// call the other methods.
type Index struct {
	cfg Config

	open    part // the block that encoder is writing
	encoder encoder
	end     uint64        // the last entry applied
	sealed  atomic.Uint64 // the last entry before the open block

	reasonsImported atomic.Bool

	files  sync.Mutex // held while changing files; lock it before mu
	warned int64      // when dropping traces early was last logged; guarded by files
	erased uint64     // the files up to this index have no reasons; guarded by files
	mu     sync.Mutex
	parts  []part // ascending, without overlaps
}

// part is a file, or a block that is not saved yet.
type part struct {
	Span
	until int64
	size  int64 // the file's size; 0 for a block
	block []byte
}

func (p *part) saved() bool { return p.size > 0 }

// isEmpty reports whether the part is a file without events.
func (p *part) isEmpty() bool { return p.size == trailerSize }

const suffix = ".trace"

func (x *Index) path(from uint64) string {
	return filepath.Join(x.cfg.Dir, fmt.Sprintf("%013d%s", from, suffix))
}

// Open lists the existing files. Unreadable files become gaps.
func Open(cfg Config) *Index {
	x := &Index{cfg: cfg}
	names, err := cfg.FS.ReadDir(cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		cfg.Logger.Warn("the traces of messages cannot be read", "error", err)
	}
	for _, name := range names {
		path := filepath.Join(cfg.Dir, name)
		if strings.HasSuffix(name, suffix+vfs.TempSuffix) {
			x.remove(path)
		} else if from, _ := strconv.ParseUint(strings.TrimSuffix(name, suffix), 10, 64); path == x.path(from) {
			x.adopt(from)
		}
	}
	return x
}

// adopt appends an existing file to the parts.
func (x *Index) adopt(from uint64) {
	p := part{From: from}
	err := x.withFile(from, func(f *file) error {
		p.To, p.until, p.size = f.last, f.until, f.end+trailerSize
		if p.To <= from {
			return errDamaged
		}
		return nil
	})
	if err != nil {
		x.unreadable(p, err)
		return
	}
	if n := len(x.parts); n > 0 {
		x.parts[n-1].To = min(x.parts[n-1].To, from)
	}
	x.parts, x.end = append(x.parts, p), p.To
}

// Resume sets the index after which the next entry follows. Events of later entries are dropped, because the log is authoritative.
// If the index ends earlier, a gap remains.
func (x *Index) Resume(applied uint64) {
	x.Seal()
	x.files.Lock()
	defer x.files.Unlock()
	x.truncate(applied)
	x.end = applied
	x.sealed.Store(applied)
}

// Add records the events of the next entry.
func (x *Index) Add(entry Entry, events []event.Event) {
	if entry.After != x.end {
		x.Resume(entry.After)
	}
	if x.open.To == 0 {
		x.open.From = entry.After
	}
	x.open.To, x.open.until, x.end = entry.Index, max(x.open.until, entry.Until), entry.Index
	x.encoder.add(&entry, events)
	if len(x.encoder.data) >= blockBytes {
		x.Seal()
	}
}

// Seal ends the open block: Find and Save see all that was added before.
func (x *Index) Seal() {
	if x.open.To == 0 {
		return
	}
	x.open.block = append([]byte(nil), x.encoder.data...)
	x.mu.Lock()
	x.parts = append(x.parts, x.open)
	x.mu.Unlock()
	x.sealed.Store(x.end)
	x.open, x.encoder = part{}, encoder{data: x.encoder.data[:0]}
}

// truncate drops the events after an entry. An unsaved block cannot be split, so it is dropped as a whole.
func (x *Index) truncate(last uint64) {
	for _, p := range slices.Backward(x.list()) {
		switch {
		case p.To <= last:
			return
		case p.saved() && p.From < last:
			p.To = last
			x.put(p)
		default:
			x.drop(p)
		}
	}
}

// Size is how many bytes the files take.
func (x *Index) Size() (bytes int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := range x.parts {
		bytes += x.parts[i].size
	}
	return bytes
}

// list returns a copy of the current parts.
func (x *Index) list() []part {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Clone(x.parts)
}

// put inserts a part, replacing the parts that start within its span.
func (x *Index) put(p part) { x.replace(p.Span, p) }

// drop forgets a part and removes its file.
func (x *Index) drop(p part) {
	x.replace(p.Span)
	if p.block == nil {
		x.remove(x.path(p.From))
	}
}

func (x *Index) replace(s Span, by ...part) {
	x.mu.Lock()
	defer x.mu.Unlock()
	begins := func(p part, at uint64) int { return cmp.Compare(p.From, at) }
	lo, _ := slices.BinarySearchFunc(x.parts, s.From, begins)
	hi, _ := slices.BinarySearchFunc(x.parts, s.To, begins)
	x.parts = slices.Replace(x.parts, lo, max(lo, hi), by...)
}

func (x *Index) remove(path string) {
	if err := x.cfg.FS.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		x.cfg.Logger.Warn("a file with traces of messages cannot be removed", "error", err)
	}
}

// withFile opens a trace file and passes it to read.
func (x *Index) withFile(from uint64, read func(*file) error) error {
	handle, err := x.cfg.FS.OpenFile(x.path(from), os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer handle.Close()
	size, err := handle.Size()
	if err != nil {
		return err
	}
	f, err := readTrailer(handle, size)
	if err != nil {
		return err
	}
	return read(f)
}

// load reads and checks the whole file of a part; nil if that fails. The caller holds files.
func (x *Index) load(p part) *draft {
	var d *draft
	data, err := vfs.ReadFile(x.cfg.FS, x.path(p.From))
	if err == nil {
		d, err = parse(data)
	}
	if err == nil && d.To < p.To {
		err = errDamaged // an older copy
	}
	if err != nil {
		x.unreadable(p, err)
		return nil
	}
	d.From = p.From
	return d
}

// unreadable turns a damaged or missing file into a gap. Other errors may be temporary, so the file stays listed.
func (x *Index) unreadable(p part, err error) {
	x.cfg.Logger.Warn("a file with traces of messages cannot be read; it is fetched from other replicas", "file", x.path(p.From), "error", err)
	if errors.Is(err, errDamaged) || errors.Is(err, fs.ErrNotExist) {
		x.drop(p)
	}
}
