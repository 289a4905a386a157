package transport

import (
	"bufio"
	"fmt"
	"net"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/expiry"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

// wire reads and writes frames on one connection. One goroutine runs write, and another calls read.
type wire struct {
	conn     net.Conn
	r        *bufio.Reader
	limit    int // maximum size of an incoming payload
	counters *Counters

	socket    net.Conn         // below TLS; only at the dialler
	reading   []byte           // of the acceptor's clock, for the welcome; see expiry.go
	peerClock expiry.PeerClock // the acceptor's clock, at the dialler
	sent      *atomic.Bool     // set when a message or a call is written; may be nil
	bulk      *bulkOrder       // only at the dialler of a bulk connection
	terms     *terms           // only at the dialler
	pings     *atomic.Int64    // incremented for each ping that is written; may be nil
}

const (
	readBuffer = 64 << 10  // larger frames bypass the buffer
	flushBytes = 256 << 10 // bytes written between two renewals of the write deadline
)

func newWire(conn net.Conn, idleTimeout time.Duration, counters *Counters) *wire {
	p := &deadlineConn{Conn: conn, idleTimeout: idleTimeout, counters: counters}
	return &wire{conn: p, r: bufio.NewReaderSize(p, readBuffer), limit: maxHello, counters: counters}
}

// read gives the next frame. The payload belongs to the caller.
func (w *wire) read() (header, []byte, error) {
	h, payload, err := readFrame(w.r, w.limit)
	if err == nil {
		w.counters.FramesReceived.Add(1)
	}
	return h, payload, err
}

// write writes what comes into q until the connection fails or stop is closed. It also sends a ping for each value
// from tick, which may be nil.
func (w *wire) write(q *queue, tick <-chan time.Time, stop <-chan struct{}) error {
	e := encoder{peerClock: &w.peerClock}
	var items []item
	for {
		select {
		case <-q.wake:
			if q.calls.Load() {
				runtime.Gosched() // lets runnable goroutines queue their frames too; with 64 callers that cuts the writes to a third
			}
		case <-tick:
			w.countPing()
			e.plain(typePing, 0, nil)
		case <-stop:
			return net.ErrClosed
		}
		if w.bulk != nil {
			var err error
			items, err = w.writeBulk(&e, q, items)
			if err != nil {
				return err
			}
			continue
		}
		items = q.take(items)
		if n, err := w.writeItems(&e, items); err != nil {
			q.putBack(items[n:])
			return err
		}
	}
}

func (w *wire) countPing() {
	if w.pings != nil {
		w.pings.Add(1)
	}
}

// writeItems writes the items and returns how many of them may have been sent.
func (w *wire) writeItems(e *encoder, items []item) (n int, err error) {
	if w.sent != nil && slices.ContainsFunc(items, func(it item) bool { return it.typ != typePing && it.typ != typeEcho }) {
		w.sent.Store(true)
	}
	for i := range items {
		if w.terms != nil && w.terms.isStaleAppend(&items[i]) {
			w.counters.Dropped.Add(1)
			continue
		}
		if items[i].typ == typePing {
			w.countPing()
		}
		if err := e.item(&items[i]); err != nil {
			return i + 1, err
		}
		if e.buffered() >= flushBytes {
			if err := w.flush(e); err != nil {
				return i + 1, err
			}
		}
	}
	w.counters.FramesSent.Add(uint64(len(items)))
	return len(items), w.flush(e)
}

// flush writes all buffers with as few system calls as the write deadline allows. The deadline is renewed between calls, so a slow
// connection only has to keep making progress.
func (w *wire) flush(e *encoder) error {
	e.flush()
	defer e.reset()
	for buffers := e.buffers; len(buffers) > 0; {
		if large := buffers[0]; len(large) > 2*flushBytes {
			if err := w.writeBuffers([][]byte{large[:flushBytes]}); err != nil {
				return err
			}
			buffers[0] = large[flushBytes:]
			continue
		}
		n, size := 0, 0
		for n < len(buffers) && size+len(buffers[n]) <= 2*flushBytes {
			size += len(buffers[n])
			n++
		}
		if err := w.writeBuffers(buffers[:n]); err != nil {
			return err
		}
		buffers = buffers[n:]
	}
	return nil
}

func (w *wire) writeBuffers(chunks [][]byte) error {
	p := w.conn.(*deadlineConn)
	if err := p.beforeWrite(); err != nil {
		return err
	}
	if private, is := p.Conn.(*peerauth.Conn); is {
		n, err := private.WriteBuffers(chunks)
		w.counters.BytesSent.Add(uint64(n))
		return err
	}
	if len(chunks) == 1 {
		_, err := p.Conn.Write(chunks[0])
		w.counters.BytesSent.Add(uint64(len(chunks[0])))
		return err
	}
	buffers := net.Buffers(chunks)
	n, err := buffers.WriteTo(p.Conn) // writev on TCP
	w.counters.BytesSent.Add(uint64(n))
	return err
}

// send writes one frame at once, without the queue. It is used for handshakes.
func (w *wire) send(typ uint8, payload []byte) error {
	var e encoder
	e.plain(typ, 0, payload)
	return w.flush(&e)
}

// plain lays out a frame that is just a payload.
func (e *encoder) plain(typ, flags uint8, payload []byte) {
	e.begin(len(payload), copied(payload), typ, flags, 0)
	e.raw(payload)
	e.end()
}

// item lays out the frame of a queued item.
func (e *encoder) item(it *item) error {
	switch it.typ {
	case typeMessage:
		return e.messageFrame(it)
	case typeRequest:
		if it.call.dropIfGivenUp() {
			return nil
		}
		it.call.sent.Store(true)
		if e.expiringRequest(it) {
			return nil
		}
	case typeReply:
		if it.server != nil {
			it.server.claim(it)
		}
	case typePing, typePong, typeEcho:
		e.plain(it.typ, 0, it.payload)
		return nil
	}
	e.begin(8+len(it.payload), 8+copied(it.payload), it.typ, it.flags, 0)
	e.u64(it.id)
	e.raw(it.payload)
	e.end()
	return nil
}

// expiringRequest lays out a request with its expiry time. It returns false if the request has none, or if the peer's clock is unknown.
func (e *encoder) expiringRequest(it *item) bool {
	if it.call.expires.IsZero() {
		return false
	}
	stamp, ok := e.peerClock.Translate(it.call.expires)
	if !ok {
		return false
	}
	const head = 8 + expiry.StampSize
	e.begin(head+len(it.payload), head+copied(it.payload), typeRequest, requestExpires, 0)
	e.u64(it.id, uint64(stamp))
	e.raw(it.payload)
	e.end()
	return true
}

func (e *encoder) messageFrame(it *item) error {
	out, err := newOutgoing(&it.msg)
	if err != nil {
		return fmt.Errorf("set %d: snapshot cannot be encoded: %w", it.set, err)
	}
	length, copies := out.sizes()
	if length > maxFrame {
		return fmt.Errorf("set %d: %w: %d bytes", it.set, errFrameSize, length)
	}
	e.begin(length, copies, typeMessage, 0, it.set)
	e.message(out)
	e.end()
	return nil
}

// deadlineConn is a connection on which every read and write must make progress within idleTimeout. Setting a deadline costs about
// as much as a small write, so a deadline is kept while three quarters of it remain.
type deadlineConn struct {
	net.Conn
	idleTimeout     time.Duration
	counters        *Counters
	lastRead        atomic.Int64 // when data last arrived, in Unix nanoseconds
	readSet         time.Time    // when the read deadline was last set; used by the reader only
	writeSet        time.Time    // the same for writes
	noWriteDeadline bool
	readTimeout     time.Duration

	onRead func(now time.Time) // called by the reader when bytes have arrived; may be nil
}

func (p *deadlineConn) Read(b []byte) (int, error) {
	if now := time.Now(); now.Sub(p.readSet) > p.idleTimeout/4 {
		if err := p.Conn.SetReadDeadline(now.Add(max(p.idleTimeout, p.readTimeout))); err != nil {
			return 0, err
		}
		p.readSet = now
	}
	n, err := p.Conn.Read(b)
	p.counters.BytesReceived.Add(uint64(n))
	if n > 0 {
		now := time.Now()
		p.lastRead.Store(now.UnixNano())
		if p.onRead != nil {
			p.onRead(now)
		}
	}
	return n, err
}

func (p *deadlineConn) beforeWrite() error {
	now := time.Now()
	if p.noWriteDeadline || now.Sub(p.writeSet) <= p.idleTimeout/4 {
		return nil
	}
	p.writeSet = now
	return p.Conn.SetWriteDeadline(now.Add(p.idleTimeout))
}

func (p *deadlineConn) disableWriteDeadline() error {
	p.noWriteDeadline = true
	return p.Conn.SetWriteDeadline(time.Time{})
}

// kind is what a connection is for. The numbers are part of the protocol.
type kind uint8

const (
	control kind = iota
	bulk
	call
	discovery // one question from a node that belongs to no cluster yet (discovery.go)
	controlCall
	kinds
)

func (k kind) carriesCalls() bool { return k == call || k == controlCall }

func (k kind) String() string {
	switch k {
	case control:
		return "control"
	case bulk:
		return "bulk"
	case call:
		return "call"
	case controlCall:
		return "control-call"
	case discovery:
		return "introduce"
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// payloadLimit is the largest payload a connection of this kind may carry.
func (k kind) payloadLimit() int {
	if k == control {
		return maxControl
	}
	return maxFrame
}

// peerID formats a node id for error messages.
func peerID(id api.NodeID) string { return fmt.Sprintf("node %d", id) }
