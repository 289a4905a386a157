package cryptfs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/opencmq/cmq/internal/base/vfs"
)

const (
	// wordSize is the unit in which unwritten space is recognized: an aligned word that is zero on disk reads as zeros. Ciphertext has
	// such a word once in 2^64 words, and it then fails a checksum like any other damage.
	wordSize = 8
	// chunkSize is how many bytes are encrypted or copied at a time. It is the size of the largest direct write.
	chunkSize = 2 << 20
	// renewSlots is the number of used slots at which a file is rewritten to free them. The others are for a disk that is too full.
	renewSlots = 64
)

// view is an underlying file with its header.
type view struct {
	raw vfs.File
	*header
}

// handle is an open file. Unlike other implementations of vfs.File, a write makes the bytes after it unreadable if they were written
// earlier.
type handle struct {
	fs     *FS
	file   *file
	access int                  // os.O_RDONLY or os.O_RDWR
	view   atomic.Pointer[view] // changed under file.mu; reads take no lock

	// own is the extent that this handle has begun, and the only one with which it encrypts. It is never taken from the disk.
	// Invariant: own has encrypted nothing at or above the offset next. Both are guarded by file.mu.
	own  *extent
	next int64

	addedKeys atomic.Int64 // see vfs.Encryption
}

// publish gives all handles of the file a new header.
func (f *file) publish(head *header) {
	for _, h := range f.handles {
		h.view.Store(&view{h.view.Load().raw, head})
	}
}

// withView calls read, and repeats the call if Rewrite has closed the underlying file in the meantime.
func (h *handle) withView(read func(*view) error) error {
	for {
		v := h.view.Load()
		err := read(v)
		if err == nil || h.view.Load().raw == v.raw {
			return err
		}
	}
}

// ReadAt implements vfs.File.
func (h *handle) ReadAt(p []byte, off int64) (n int, err error) {
	err = h.withView(func(v *view) error {
		n, err = v.readAt(p, off)
		return err
	})
	return n, err
}

// Consumed implements vfs.File. It ignores the header, which shifts offsets too little to matter.
func (h *handle) Consumed(off, n int64) { h.view.Load().raw.Consumed(off, n) }

func (v *view) readAt(p []byte, off int64) (int, error) {
	switch {
	case v.err != nil:
		return 0, v.err
	case v.format == empty: // a concurrent first write may already have written the header
		if len(p) == 0 {
			return 0, nil
		}
		return 0, io.EOF
	case v.format == plaintext || off < 0:
		return v.raw.ReadAt(p, off)
	}
	n, readErr := v.raw.ReadAt(p, HeaderSize+off)
	for i := 0; i < n; {
		written, err := v.writtenPrefix(p[i:n], off+int64(i))
		if err != nil {
			return 0, err
		}
		v.decrypt(p[i:][:written], off+int64(i))
		i += written
		i += wordSize - int((off+int64(i))%wordSize) // the unwritten word
		for i+wordSize <= n && binary.LittleEndian.Uint64(p[i:]) == 0 {
			i += wordSize
		}
	}
	return n, readErr
}

// writtenPrefix returns the number of bytes of p, which was read at off, before the first unwritten word.
func (v *view) writtenPrefix(p []byte, off int64) (int, error) {
	i := min(int(-off&(wordSize-1)), len(p))
	if unwritten, err := v.inUnwrittenWord(p[:i], off); unwritten || err != nil {
		return 0, err
	}
	for ; i+wordSize <= len(p); i += wordSize {
		if binary.LittleEndian.Uint64(p[i:]) == 0 {
			return i, nil
		}
	}
	if unwritten, err := v.inUnwrittenWord(p[i:], off+int64(i)); unwritten || err != nil {
		return i, err
	}
	return len(p), nil
}

// inUnwrittenWord reports whether part, which was read at off, belongs to an unwritten word. An incomplete word at the end of the file
// was always written, because Preallocate adds whole words.
func (v *view) inUnwrittenWord(part []byte, off int64) (bool, error) {
	if len(part) == 0 || slices.Max(part) != 0 {
		return false, nil
	}
	var word [wordSize]byte
	n, err := v.raw.ReadAt(word[:], HeaderSize+off&^(wordSize-1))
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return n == wordSize && word == [wordSize]byte{}, err
}

// decrypt decrypts p in place. Bytes whose slot is lost stay ciphertext, so they fail their checksums.
func (v *view) decrypt(p []byte, off int64) {
	for len(p) > 0 {
		x, end := v.extentAt(off, off+int64(len(p)))
		if x != nil {
			x.xor(p[:end-off], off)
		}
		p, off = p[end-off:], end
	}
}

// Size implements vfs.File.
func (h *handle) Size() (size int64, err error) {
	err = h.withView(func(v *view) error {
		size, err = v.size()
		return err
	})
	return size, err
}

func (v *view) size() (int64, error) {
	size, err := v.raw.Size()
	if v.format == empty {
		return 0, err
	}
	return max(size-v.offset(), 0), err
}

// ID implements vfs.File. It waits while Rewrite moves the handle to a copy of the file, which has another ID.
func (h *handle) ID() (vfs.FileID, error) {
	h.file.mu.Lock()
	defer h.file.mu.Unlock()
	return h.view.Load().raw.ID()
}

// Encryption implements vfs.File.
func (h *handle) Encryption() vfs.Encryption {
	v := h.view.Load()
	return vfs.Encryption{On: v.format == encrypted, Header: v.state, AddedKeys: int(h.addedKeys.Load())}
}

// WriteAt implements vfs.File.
func (h *handle) WriteAt(p []byte, off int64) (int, error) {
	if err := h.WritevAt([][]byte{p}, off); err != nil {
		return 0, err
	}
	return len(p), nil
}

// WritevAt implements vfs.File.
func (h *handle) WritevAt(bufs [][]byte, off int64) error {
	return h.write(bufs, off, vfs.File.WritevAt)
}

// WriteEnd implements vfs.File.
func (h *handle) WriteEnd(bufs [][]byte, off int64) error {
	return h.write(bufs, off, vfs.File.WriteEnd)
}

// write is the only function that encrypts.
func (h *handle) write(bufs [][]byte, off int64, write func(vfs.File, [][]byte, int64) error) error {
	h.file.mu.Lock()
	defer h.file.mu.Unlock()
	size := 0
	for _, b := range bufs {
		size += len(b)
	}
	if size == 0 {
		return h.file.failed
	}
	v, err := h.prepareWrite(off)
	if err != nil {
		return err
	}
	h.file.changed = min(h.file.changed, off)
	if v.format == plaintext {
		return write(v.raw, bufs, off)
	}
	buffer := h.fs.buffers.Get().(*[]byte)
	defer h.fs.buffers.Put(buffer)
	*buffer = slices.Grow((*buffer)[:0], min(size, chunkSize))
	for rest := []byte(nil); size > 0; {
		chunk := (*buffer)[:min(size, chunkSize)]
		for have := 0; have < len(chunk); {
			if len(rest) == 0 {
				rest, bufs = bufs[0], bufs[1:]
			}
			n := copy(chunk[have:], rest)
			have, rest = have+n, rest[n:]
		}
		h.next = off + int64(len(chunk)) // also if the write fails, because a part of it may be on disk
		h.fs.cfg.Audit.record(h.own.key, off, h.next)
		h.own.xor(chunk, off)
		if err := write(v.raw, [][]byte{chunk}, HeaderSize+off); err != nil {
			return err
		}
		if off < sampleSize {
			head := *h.view.Load().header
			copy(head.sample[off:], chunk)
			h.file.publish(&head)
		}
		off, size = h.next, size-len(chunk)
	}
	return nil
}

// prepareWrite returns the view for a write at off. If the file is encrypted, h.own may then encrypt everything from off on.
func (h *handle) prepareWrite(off int64) (*view, error) {
	v, keys := h.view.Load(), h.fs.keys.Load()
	switch {
	case h.file.failed != nil || v.err != nil:
		return nil, errors.Join(h.file.failed, v.err)
	case h.access != os.O_RDWR || !slices.Contains(h.file.handles, h) || off < 0:
		return nil, fmt.Errorf("write %s at offset %d: %w", h.file.name, off, os.ErrInvalid)
	case v.format == empty && keys.Off:
		h.file.publish(&header{format: plaintext})
		return h.view.Load(), nil
	case v.format == plaintext && (keys.Off || keys.AllowPlaintext):
		return v, nil
	case len(v.extents) > 0 && v.extents[len(v.extents)-1] == h.own && off >= h.next && h.own.fingerprint == keys.All[0].fingerprint:
		return v, nil
	case v.format == plaintext || v.used >= renewSlots:
		err := h.renew()
		if err == nil || h.file.failed != nil {
			return h.prepareWrite(off)
		}
		if v.format == plaintext || v.used == maxSlots {
			return nil, fmt.Errorf("%s must be copied before it can be written: %w", h.file.name, err)
		}
	}
	err := h.beginExtent(v, off, keys.All[0])
	return h.view.Load(), err
}

// beginExtent writes a slot with a new salt. The slot needs no sync of its own: if a crash loses it, then the bytes that it describes
// were not synced either, and they read as a torn write.
func (h *handle) beginExtent(v *view, start int64, k Key) error {
	salt := make([]byte, saltSize)
	if _, err := io.ReadFull(h.fs.cfg.Rand, salt); err != nil {
		return fmt.Errorf("random salt: %w", err)
	}
	head := &header{format: encrypted, extents: slices.Clip(v.extents), used: v.used + 1, state: v.state, sample: v.sample}
	slot := encodeSlot(start, k, salt)
	err := v.writeSlot(slot)
	switch {
	case err == nil:
		h.own, h.next = newExtent(v.used, slot, k), start
		head.extents = append(head.extents, h.own)
		if v.used > 0 {
			h.addedKeys.Add(1)
		}
	case v.format == empty: // the next attempt writes the whole header again
		_ = v.raw.Truncate(0)
		return err
	default: // the slot may be on disk, so it stays used, and a later one must supersede it
		h.own = nil
	}
	h.file.publish(head)
	return err
}

// writeSlot writes the next slot to both copies of the header. A bad sector may prevent one of the two writes.
func (v *view) writeSlot(slot []byte) error {
	if v.format == empty {
		p := make([]byte, copySize)
		copy(p[copy(p, magic):], slot)
		return v.raw.WritevAt([][]byte{p, p}, 0)
	}
	at := int64(slotOffset(v.used))
	_, first := v.raw.WriteAt(slot, at)
	if first != nil && !errors.Is(first, syscall.EIO) {
		return first
	}
	_, second := v.raw.WriteAt(slot, at+copySize)
	if first == nil && errors.Is(second, syscall.EIO) {
		return nil
	}
	return second
}

// Sync implements vfs.File.
func (h *handle) Sync() error {
	h.file.mu.Lock()
	defer h.file.mu.Unlock()
	if h.file.failed != nil {
		return h.file.failed
	}
	return h.view.Load().raw.Sync()
}

// Truncate implements vfs.File. It must not make the file longer. It leaves h.next, so a later write to the removed part begins a new
// extent.
func (h *handle) Truncate(size int64) error {
	h.file.mu.Lock()
	defer h.file.mu.Unlock()
	h.file.changed = min(h.file.changed, size)
	v := h.view.Load()
	if size != 0 {
		return v.raw.Truncate(v.offset() + size)
	}
	if err := v.raw.Truncate(0); err != nil {
		return err
	}
	h.file.publish(&header{})
	return nil
}

// Preallocate implements vfs.File. It rounds the size of an encrypted file up to whole words. A file with preallocated space must be
// written in whole words, because the rest of a word that is partly written does not read as zeros.
func (h *handle) Preallocate(size int64) (err error) {
	h.file.mu.Lock()
	defer h.file.mu.Unlock()
	v := h.view.Load()
	old, err := v.size()
	if err != nil || size <= old {
		return err
	}
	h.file.changed = min(h.file.changed, old)
	if v.format == empty {
		if v, err = h.prepareWrite(0); err != nil {
			return err
		}
	}
	if v.format == encrypted {
		size = HeaderSize + (size+wordSize-1)&^(wordSize-1)
	}
	return v.raw.Preallocate(size)
}

// Close implements vfs.File.
func (h *handle) Close() error {
	f := h.file
	f.mu.Lock()
	i := slices.Index(f.handles, h)
	if i < 0 {
		f.mu.Unlock()
		return os.ErrClosed
	}
	f.handles = slices.Delete(f.handles, i, i+1)
	h.fs.unlock(f)
	return h.view.Load().raw.Close()
}
