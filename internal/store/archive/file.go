package archive

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"sync"
	"syscall"

	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store/segment"
)

// ErrNotFound means that the file does not have the message.
var ErrNotFound = errors.New("no such message in the archive file")

// File reads one archive file. The first use opens the file and reads its directory.
type File struct {
	fs   vfs.FS
	path string
	id   ID
	info Info

	mu     sync.Mutex
	file   vfs.File // nil: not open
	blocks []block
	end    int64 // offset at which the bodies end
	last   int   // the index block that items was read from; -1: none
	items  []item
	listed listedBlock
	closed bool
}

// listedBlock is the index block that Unlisted has read last. No Cursor refers to it, so its memory is reused.
type listedBlock struct {
	block int
	data  []byte
	items []item // empty: there is no such block
}

// Open returns a reader for the file that info describes. It does not access the disk.
func Open(fsys vfs.FS, dir string, id ID, info Info) *File {
	return &File{fs: fsys, path: filepath.Join(dir, info.Name()), id: id, info: info, last: -1}
}

// Info returns the file's description from the manifest.
func (f *File) Info() Info { return f.info }

// Check opens the file if necessary and compares it with its Info. The error is a *segment.DamageError, fs.ErrNotExist or an I/O
// error.
func (f *File) Check() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.openLocked()
}

func (f *File) openLocked() error {
	switch {
	case f.closed:
		return os.ErrClosed
	case f.file != nil:
		return nil
	}
	file, err := f.fs.OpenFile(f.path, os.O_RDONLY, 0)
	if err != nil {
		return fmt.Errorf("open archive file: %w", err)
	}
	f.file = file
	if err := f.readEnds(); err != nil {
		f.file = nil
		return errors.Join(segment.ForeignAsDamage(err), file.Close())
	}
	return nil
}

// readEnds reads the header, the tail and the directory.
func (f *File) readEnds() error {
	size, err := f.file.Size()
	if err != nil {
		return fmt.Errorf("open %s: %w", f.path, err)
	}
	if size != f.info.Size || size < headSize+tailSize {
		return damage(f.path, size, "the file has %d bytes, but %d bytes were written", size, f.info.Size)
	}
	head, err := f.read(0, headSize)
	if err != nil {
		return err
	}
	if err := checkHead(f.path, head, f.id, f.info.Number); err != nil {
		return err
	}
	p, err := f.read(size-tailSize, tailSize)
	if err != nil {
		return err
	}
	t, ok := decodeTail(p, size)
	if !ok || le.Uint32(p[60:]) != f.info.Sum {
		return damage(f.path, size-tailSize, "the file's footer differs from what was written")
	}
	dir, err := f.read(t.dir, int(size-tailSize-t.dir))
	if err != nil {
		return err
	}
	if codec.Checksum(dir) != t.dirSum {
		return damage(f.path, t.dir, "the checksum of the file's block directory is wrong")
	}
	f.blocks, f.end = decodeDir(dir), headSize+t.bytes
	for _, b := range f.blocks {
		if b.off < f.end || b.length < sumSize || b.off > t.dir || int64(b.length) > t.dir-b.off {
			return damage(f.path, t.dir, "the file's block directory is inconsistent")
		}
	}
	return nil
}

func (f *File) read(off int64, n int) ([]byte, error) { return f.readInto(make([]byte, n), off) }

func (f *File) readInto(p []byte, off int64) ([]byte, error) {
	if got, err := f.file.ReadAt(p, off); got < len(p) {
		if err == nil || errors.Is(err, io.EOF) {
			return nil, damage(f.path, off, "the file is truncated")
		}
		return nil, fmt.Errorf("read %s at offset %d: %w", f.path, off, err)
	}
	return p, nil
}

// Cursor keeps the index block of one reader's last lookup. A File keeps only one block, which concurrent readers would
// replace at every message. The zero value is ready to use.
type Cursor struct {
	file  *File
	block int
	items []item
}

// findLocked looks a message up in the index. It returns the message's item, followed by the rest of its block.
func (f *File) findLocked(ref Ref, c *Cursor) ([]item, error) {
	if err := f.openLocked(); err != nil {
		return nil, err
	}
	i := f.blockOfLocked(ref)
	if i < 0 {
		return nil, ErrNotFound
	}
	if c.file != f || c.block != i {
		if err := f.loadLocked(i); err != nil {
			return nil, err
		}
		*c = Cursor{file: f, block: i, items: f.items}
	}
	return findItem(c.items, ref)
}

// blockOfLocked returns the only index block that can list a message, or -1.
func (f *File) blockOfLocked(ref Ref) int {
	return sort.Search(len(f.blocks), func(i int) bool { return ref.before(f.blocks[i].first) }) - 1
}

// findItem returns the item of a message, followed by the later items.
func findItem(items []item, ref Ref) ([]item, error) {
	i := sort.Search(len(items), func(i int) bool { return !items[i].before(ref) })
	if i == len(items) || items[i].Ref != ref {
		return nil, ErrNotFound
	}
	return items[i:], nil
}

// loadLocked reads an index block, unless it is the one read last.
func (f *File) loadLocked(i int) error {
	if f.last == i {
		return nil
	}
	b := f.blocks[i]
	p, err := f.read(b.off, b.length)
	if err != nil {
		return err
	}
	items, why := decodeBlock(nil, p, f.end)
	if why != "" {
		return damage(f.path, b.off, "%s", why)
	}
	f.items, f.last = items, i
	return nil
}

// Has reports whether the file's index lists the message.
func (f *File) Has(ref Ref) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, err := f.findLocked(ref, new(Cursor))
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// Unlisted is Has for up to 64 messages of one entry. Bit i of slots stands for the slot first.Slot + i. Unlisted
// clears the bits of the messages that the index lists. An unreadable part of the index lists nothing.
func (f *File) Unlisted(first Ref, slots uint64) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	for rest := slots; rest != 0; rest &= (rest - 1) & slots {
		ref := Ref{Index: first.Index, Slot: first.Slot + uint16(bits.TrailingZeros64(rest))}
		items, _ := findItem(f.listedBlockLocked(ref), ref)
		for i := 0; i < len(items) && items[i].Index == first.Index && items[i].Slot-first.Slot < 64; i++ {
			slots &^= 1 << (items[i].Slot - first.Slot)
		}
	}
	return slots
}

// listedBlockLocked returns the items of the block that can list a message, or none if that block is unreadable. They
// are valid while the lock is held.
func (f *File) listedBlockLocked(ref Ref) []item {
	if f.openLocked() != nil {
		return nil
	}
	i, l := f.blockOfLocked(ref), &f.listed
	if i < 0 {
		return nil
	}
	if l.block == i && len(l.items) > 0 {
		return l.items
	}
	b := f.blocks[i]
	l.data = slices.Grow(l.data[:0], b.length)[:b.length]
	if _, err := f.readInto(l.data, b.off); err != nil {
		return nil
	}
	l.block = i
	l.items, _ = decodeBlock(l.items, l.data, f.end)
	return l.items
}

// Get reads a message and verifies it. The error is ErrNotFound or one that Check returns.
func (f *File) Get(ref Ref, c *Cursor) (Message, error) {
	f.mu.Lock()
	items, err := f.findLocked(ref, c)
	file := f.file
	f.mu.Unlock()
	if err != nil {
		return Message{}, err
	}
	return f.message(file, items[0])
}

func (f *File) message(file vfs.File, it item) (Message, error) {
	m := Message{Ref: it.Ref, Origin: it.origin, Time: it.time, Body: make([]byte, it.length)}
	if n, err := file.ReadAt(m.Body, it.off); n < it.length {
		if err == nil || errors.Is(err, io.EOF) {
			return Message{}, damage(f.path, it.off, "the file is truncated within a message")
		}
		return Message{}, fmt.Errorf("read %s at offset %d: %w", f.path, it.off, err)
	}
	if sumOf(&m) != it.sum {
		return Message{}, damage(f.path, it.off, "the checksum of the message in slot %d of entry %d is wrong", it.Slot, it.Index)
	}
	return m, nil
}

// Verify rereads the whole file from disk and reports each damaged part with its offset, or that the file is missing. It calls throttle
// with the number of bytes read. It stops and returns an error of throttle, or a transient I/O error, such as a lack of file descriptors.
func (f *File) Verify(throttle func(bytes int) error, report func(error)) error {
	fresh := Open(f.fs, filepath.Dir(f.path), f.id, f.info)
	defer fresh.Close()
	if ok, err := check(fresh.Check, report); !ok {
		return err
	}
	for i := range fresh.blocks {
		if err := fresh.verifyBlock(i, throttle, report); err != nil {
			return err
		}
	}
	return nil
}

// check calls read, and reports whether it has succeeded. It passes damage to report, and returns any other error. EIO counts as
// damage only if a second attempt fails too.
func check(read func() error, report func(error)) (ok bool, err error) {
	err = read()
	if errors.Is(err, syscall.EIO) {
		err = read()
	}
	if errors.As(err, new(*segment.DamageError)) || errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.EIO) {
		report(err)
		return false, nil
	}
	return err == nil, err
}

func (f *File) verifyBlock(i int, throttle func(int) error, report func(error)) error {
	f.mu.Lock()
	ok, err := check(func() error { return f.loadLocked(i) }, report)
	items, file, n := f.items, f.file, f.blocks[i].length
	f.mu.Unlock()
	if !ok {
		return cmp.Or(err, throttle(n))
	}
	for _, it := range items {
		read := func() error {
			_, err := f.message(file, it)
			return err
		}
		if _, err := check(read, report); err != nil {
			return err
		}
		n += it.length
	}
	return throttle(n)
}

// Each calls visit for every message in the index, in the order of (index, slot).
func (f *File) Each(visit func(Ref) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.openLocked(); err != nil {
		return err
	}
	for i := range f.blocks {
		if err := f.loadLocked(i); err != nil {
			return err
		}
		for _, it := range f.items {
			if err := visit(it.Ref); err != nil {
				return err
			}
		}
	}
	return nil
}

// Release closes the file until it is needed again.
func (f *File) Release() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	file := f.file
	f.file, f.blocks, f.items, f.last = nil, nil, nil, -1
	f.listed = listedBlock{}
	if file == nil {
		return nil
	}
	return file.Close()
}

// Close closes the reader for good. Reads in progress fail with os.ErrClosed.
func (f *File) Close() error {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	return f.Release()
}
