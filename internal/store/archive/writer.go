package archive

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/vfs"
)

// writeBuffer is how many bytes are buffered before a write.
const writeBuffer = 256 << 10

// Writer writes one archive file.
type Writer struct {
	fs    vfs.FS
	dir   string
	info  Info
	temp  string
	file  vfs.File
	buf   []byte
	at    int64 // offset of buf in the file
	items []item
}

// Create begins a file under a temporary name.
func Create(fsys vfs.FS, dir string, id ID, number uint64) (*Writer, error) {
	w := &Writer{fs: fsys, dir: dir, info: Info{Number: number}}
	w.temp = filepath.Join(dir, w.info.Name()+vfs.TempSuffix)
	f, err := fsys.OpenFile(w.temp, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, fmt.Errorf("create archive file: %w", err)
	}
	w.file, w.buf = f, encodeHead(id, number)
	return w, nil
}

// Bytes returns the total size of the added bodies.
func (w *Writer) Bytes() int64 { return w.end() - headSize }

func (w *Writer) end() int64 { return w.at + int64(len(w.buf)) }

// Full reports whether a further message of n bytes should go into a new file, given a target file size of limit bytes.
func (w *Writer) Full(n int, limit int64) bool {
	return len(w.items) > 0 && (w.Bytes()+int64(n) > min(limit, MaxBytes) || len(w.items) >= MaxMessages)
}

// Add writes a message. No message may be added twice.
func (w *Writer) Add(m Message) error {
	w.items = append(w.items, item{
		Ref: m.Ref, off: w.end(), length: len(m.Body), origin: m.Origin, time: m.Time, sum: sumOf(&m),
	})
	w.buf = append(w.buf, m.Body...)
	if len(w.buf) < writeBuffer {
		return nil
	}
	return w.flush()
}

func (w *Writer) flush() error {
	if _, err := w.file.WriteAt(w.buf, w.at); err != nil {
		return fmt.Errorf("write %s: %w", w.temp, err)
	}
	w.at += int64(len(w.buf))
	w.buf = w.buf[:0]
	return nil
}

// Sync writes the added bodies to the disk, so that Finish has little left to write.
func (w *Writer) Sync() error {
	if err := w.flush(); err != nil {
		return err
	}
	if err := w.file.Sync(); err != nil {
		return fmt.Errorf("sync %s: %w", w.temp, err)
	}
	return nil
}

// Finish makes the file durable under its final name. The Writer must not be used afterwards. After an error the file does not
// exist.
func (w *Writer) Finish() (Info, error) {
	err := w.finish()
	if err != nil {
		w.Abort()
		return Info{}, fmt.Errorf("archive file %s: %w", w.info.Name(), err)
	}
	return w.info, nil
}

func (w *Writer) finish() error {
	w.seal()
	if err := w.flush(); err != nil {
		return err
	}
	w.info.Size = w.at
	if err := w.file.Sync(); err != nil {
		return err
	}
	if err := w.file.Close(); err != nil {
		return err
	}
	if err := w.fs.Rename(w.temp, filepath.Join(w.dir, w.info.Name())); err != nil {
		return err
	}
	return w.fs.SyncDir(w.dir)
}

// seal appends blocks, directory and tail.
func (w *Writer) seal() {
	slices.SortFunc(w.items, func(a, b item) int {
		switch {
		case a.Ref == b.Ref:
			panic(fmt.Sprintf("BUG: message %v is twice in an archive file", a.Ref))
		case a.before(b.Ref):
			return -1
		}
		return 1
	})
	t := tail{bytes: w.Bytes(), messages: uint64(len(w.items))}
	var blocks []block
	for remaining := w.items; len(remaining) > 0; {
		n := min(len(remaining), blockMessages)
		at, off := len(w.buf), w.end()
		w.buf = appendBlock(w.buf, remaining[:n])
		t.sums = codec.UpdateChecksum(t.sums, w.buf[len(w.buf)-sumSize:])
		blocks = append(blocks, block{first: remaining[0].Ref, length: len(w.buf) - at, off: off})
		remaining = remaining[n:]
	}
	if n := len(w.items); n > 0 {
		t.lo, t.hi = w.items[0].Index, w.items[n-1].Index+1
	}
	t.dir = w.end()
	at := len(w.buf)
	w.buf = appendDir(w.buf, blocks)
	t.dirSum = codec.Checksum(w.buf[at:])
	p := t.encode()
	w.buf = append(w.buf, p...)
	w.info.Lo, w.info.Hi, w.info.Messages, w.info.Bytes = t.lo, t.hi, t.messages, t.bytes
	w.info.Sum = le.Uint32(p[60:])
}

// Abort closes and removes the unfinished file.
func (w *Writer) Abort() {
	w.file.Close()
	_ = w.fs.Remove(w.temp) // only frees space early; on failure, the next startup removes the file
}
