package store

import (
	"github.com/opencmq/cmq/internal/store/archive"
	"github.com/opencmq/cmq/internal/store/segment"
)

// Messages calls got for each of refs, with its position i in refs and the result as Message would return it. Consecutive refs into
// the same entry, which are common within a queue, are read together.
func (s *Store) Messages(refs []Ref, got func(i int, m Message, err error)) {
	var cursor archive.Cursor
	for i := 0; i < len(refs); {
		n := 1
		for i+n < len(refs) && refs[i+n].Index == refs[i].Index {
			n++
		}
		entry := s.sharedEntry(refs[i], n)
		for ; n > 0; n-- {
			m, err := s.readFromEntry(entry, refs[i], &cursor)
			got(i, m, err)
			i++
		}
	}
}

// sharedEntry returns the data of an entry from which n messages will be read, or nil if they should be read one by one.
func (s *Store) sharedEntry(ref Ref, n int) segment.Payload {
	if n == 1 {
		return nil
	}
	if data, err := s.log.Cached(ref.Index); err == nil && data != nil {
		return data
	}
	data, err := s.entries.payload(ref.Index, n, func() (segment.Payload, error) { return s.entry(ref.Index) })
	if err != nil {
		return nil
	}
	if _, whole := data.(segment.Data); whole {
		return data
	}
	return &window{Payload: data}
}

// entry locates the data of an entry in the log or in an archived segment.
func (s *Store) entry(index uint64) (segment.Payload, error) {
	data, err := s.log.Payload(index)
	if err == nil {
		return data, nil
	}
	s.archiveFiles.covering(index, func(p *archivedFile) bool {
		if p.segment == nil {
			return true
		}
		s.archiveFiles.touch(p)
		data, err = p.segment.Payload(index)
		if err == nil {
			s.archiveFiles.readBytes.Add(data.Size())
		}
		return err != nil
	})
	return data, err
}

// readFromEntry reads a message from the data of its entry. If entry is nil or the read fails, it falls back on readMessage, which
// handles all errors.
func (s *Store) readFromEntry(entry segment.Payload, ref Ref, cursor *archive.Cursor) (Message, error) {
	if entry != nil {
		if m, err := s.opt.Message(entry, ref.Slot); err == nil {
			m.Ref = ref
			return m, nil
		}
	}
	return s.readMessage(ref, cursor)
}

// window is a read-ahead buffer over an entry's data, so that adjacent messages cost one read. It has three buffers, one for each
// region of an entry as package command encodes it: the header, the table and the bodies.
type window struct {
	segment.Payload
	buffers [3]windowBuffer
	uses    int
}

type windowBuffer struct {
	off  int64
	data []byte
	used int
}

// windowSize is the read-ahead size. It covers the messages of one receive if they have about 1 KB each.
const windowSize = 16 << 10

// ReadAt implements io.ReaderAt. It is not safe for concurrent use.
func (w *window) ReadAt(p []byte, off int64) (int, error) {
	if len(p) > windowSize || off+int64(len(p)) > w.Size() {
		return w.Payload.ReadAt(p, off)
	}
	w.uses++
	oldest := &w.buffers[0]
	for i := range w.buffers {
		q := &w.buffers[i]
		if off >= q.off && off+int64(len(p)) <= q.off+int64(len(q.data)) {
			q.used = w.uses
			return copy(p, q.data[off-q.off:]), nil
		}
		if q.used < oldest.used {
			oldest = q
		}
	}
	data := make([]byte, min(windowSize, w.Size()-off))
	if n, err := w.Payload.ReadAt(data, off); n < len(data) {
		return 0, err
	}
	*oldest = windowBuffer{off: off, data: data, used: w.uses}
	return copy(p, data), nil
}
