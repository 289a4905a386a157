package cmqtcp

import (
	"bytes"
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/frontend"
)

// batch holds frames that are written together. Fields and small message bodies are copied into buf, and large bodies are referenced
// in place.
type batch struct {
	buf        []byte
	flushed    int // buf[:flushed] is already in buffers
	buffers    net.Buffers
	size       int         // total bytes in buffers
	deliveries []delivered // ordered by end
	reads      []*read     // whose responses are in this batch or an earlier one; reset frees them
}

// delivered identifies the messages of one response in a batch. They must be released if fewer than end bytes of the batch are
// written.
type delivered struct {
	end     int
	from    frontend.Target
	handles []api.Handle
}

// aliasSize is the body size from which a separate writev element is cheaper than a copy.
const aliasSize = 8 << 10

// bytes appends a body.
func (b *batch) bytes(body []byte) {
	if len(body) < aliasSize {
		b.buf = append(b.buf, body...)
		return
	}
	b.flush()
	b.buffers = append(b.buffers, body)
	b.size += len(body)
}

// flush appends the unflushed part of buf to buffers. Later appends to buf do not modify that part.
func (b *batch) flush() {
	if b.flushed < len(b.buf) {
		buffer := b.buf[b.flushed:len(b.buf):len(b.buf)]
		b.buffers = append(b.buffers, buffer)
		b.size += len(buffer)
		b.flushed = len(b.buf)
	}
}

// length returns the number of encoded bytes.
func (b *batch) length() int { return b.size + len(b.buf) - b.flushed }

// maxRetainedBuf is the largest buffer that is kept for reuse. It holds the responses for the messages of one log
// entry, which can answer the receives of several queues that share their bodies.
const maxRetainedBuf = 4 << 20

func (b *batch) reset() {
	if cap(b.buf) > maxRetainedBuf {
		b.buf = nil
	}
	clear(b.buffers[:cap(b.buffers)])
	clear(b.deliveries)
	for _, r := range b.reads {
		r.Free()
	}
	clear(b.reads)
	*b = batch{buf: b.buf[:0], buffers: b.buffers[:0], deliveries: b.deliveries[:0], reads: b.reads[:0]}
}

// outbox holds the frames that wait to be written to one connection. Any goroutine may add frames, and one goroutine writes them.
type outbox struct {
	batches *sync.Pool // shared by all connections, so an idle connection holds no buffer
	wake    chan struct{}

	mu        sync.Mutex
	next      *batch // nil if no frames are waiting
	discarded bool   // no more frames are accepted
	ending    bool   // the writer stops once the outbox is empty
}

// lock locks the outbox and returns the batch to add frames to, or nil if the outbox accepts no more frames. The caller must call
// unlock in both cases.
func (o *outbox) lock() *batch {
	o.mu.Lock()
	if o.discarded {
		return nil
	}
	if o.next == nil {
		o.next, _ = o.batches.Get().(*batch)
		if o.next == nil {
			o.next = new(batch)
		}
	}
	return o.next
}

// unlock unlocks the outbox and wakes the writer. It returns the number of bytes waiting.
func (o *outbox) unlock() (waiting int) {
	if o.next != nil {
		waiting = o.next.length()
	}
	o.mu.Unlock()
	wake.Signal(o.wake)
	return waiting
}

// take removes and returns the waiting batch, and reports whether more frames may follow.
func (o *outbox) take() (b *batch, more bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	b, o.next = o.next, nil
	return b, !o.discarded && !(o.ending && b == nil)
}

// waiting returns the number of bytes waiting to be written.
func (o *outbox) waiting() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.next == nil {
		return 0
	}
	return o.next.length()
}

// end makes the writer stop after it has written the waiting frames.
func (o *outbox) end() {
	o.mu.Lock()
	o.ending = true
	o.mu.Unlock()
	wake.Signal(o.wake)
}

// discard makes the outbox refuse further frames, and returns the batch that will not be written.
func (o *outbox) discard() *batch {
	o.mu.Lock()
	b := o.next
	o.next, o.discarded = nil, true
	o.mu.Unlock()
	wake.Signal(o.wake)
	return b
}

// A client must read writePart bytes of its responses within writeTimeout.
const (
	writePart    = 256 << 10
	writeTimeout = 10 * time.Second
)

// run writes batches until the outbox ends or a write fails. It passes undelivered messages to lost, and calls written after each
// batch.
func (o *outbox) run(conn net.Conn, lost func([]delivered), written func()) error {
	w := deadlineWriter{conn: conn}
	for {
		<-o.wake
		runtime.Gosched() // lets other goroutines add frames, for fewer and larger writes
		b, more := o.take()
		if b == nil {
			if !more {
				return nil
			}
			continue
		}
		n, err := w.write(b)
		if err != nil {
			lost(b.deliveriesAfter(n))
			b.reset()
			return err
		}
		b.reset()
		o.batches.Put(b)
		written()
		if !more {
			return nil
		}
		if o.isEnding() {
			wake.Signal(o.wake)
		}
	}
}

func (o *outbox) isEnding() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.ending
}

// deliveriesAfter returns the deliveries whose frames are not completely within the first n bytes.
func (b *batch) deliveriesAfter(n int) []delivered {
	for i := range b.deliveries {
		if b.deliveries[i].end > n {
			return b.deliveries[i:]
		}
	}
	return nil
}

// deadlineWriter applies a write deadline to each part that it writes. Setting a deadline costs about as much as a small write, so
// it keeps the old deadline while three quarters of the timeout remain.
type deadlineWriter struct {
	conn net.Conn
	set  time.Time
}

// write writes the batch and returns the number of bytes written.
func (w *deadlineWriter) write(b *batch) (written int, err error) {
	b.flush()
	for buffers := b.buffers; len(buffers) > 0; {
		n, size := 0, 0
		for n < len(buffers) && (n == 0 || size+len(buffers[n]) <= writePart) {
			size += len(buffers[n])
			n++
		}
		part, err := w.writePart(buffers[:n])
		written += part
		if err != nil {
			return written, err
		}
		buffers = buffers[n:]
	}
	return written, nil
}

func (w *deadlineWriter) writePart(buffers net.Buffers) (int, error) {
	if now := time.Now(); now.Sub(w.set) > writeTimeout/4 {
		if err := w.conn.SetWriteDeadline(now.Add(writeTimeout)); err != nil {
			return 0, err
		}
		w.set = now
	}
	if len(buffers) == 1 {
		return w.conn.Write(buffers[0])
	}
	conn := directSocket(w.conn)
	if conn == nil {
		return w.conn.Write(bytes.Join(buffers, nil))
	}
	n, err := buffers.WriteTo(conn) // writev on a socket
	return int(n), err
}
