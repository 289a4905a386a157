package cmqtcp

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/opencmq/cmq/internal/frontend"
)

// A frame has the same format in both directions. The length includes the header.
//
//	0        2                    6
//	+--------+--------------------+---------------------------+
//	| 0, 0   | length, u32,       | one protobuf CMQProto     |
//	|        | little endian      |                           |
//	+--------+--------------------+---------------------------+
const headerSize = 6

// Framing errors. Each of them closes the connection, except errLong after login; see refuseOversized.
var (
	errMarker = errors.New("the TCP protocol frame does not begin with two zero bytes")
	errShort  = errors.New("the TCP protocol frame is shorter than its header")
	errLong   = errors.New("the TCP protocol frame is longer than allowed")
)

// frameLength validates a frame header and returns the length of the frame.
func frameLength(head []byte, limit int) (int, error) {
	length := binary.LittleEndian.Uint32(head[2:])
	switch {
	case head[0] != 0 || head[1] != 0:
		return 0, errMarker
	case length < headerSize:
		return 0, errShort
	case uint64(length) > uint64(limit):
		return 0, errLong
	}
	return int(length), nil
}

// chunkSize is the size of one read. It holds about sixty messages of 1 KiB.
const chunkSize = 64 << 10

// A reader keeps its chunk while it waits for memory or for its connection's requests. So beyond maxChunks, readers
// get small chunks, which fit a login.
const (
	maxChunks      = 128
	smallChunkSize = maxLoginFrame
)

// chunks is a pool of read buffers, shared by all connections.
type chunks struct {
	pool, small sync.Pool
	held        atomic.Int64 // number of chunks of chunkSize that readers hold
}

func (p *chunks) get() []byte {
	if p.held.Load() >= maxChunks {
		if c, ok := p.small.Get().(*[smallChunkSize]byte); ok {
			return c[:]
		}
		return make([]byte, smallChunkSize)
	}
	p.held.Add(1)
	if c, ok := p.pool.Get().(*[chunkSize]byte); ok {
		return c[:]
	}
	return make([]byte, chunkSize)
}

func (p *chunks) put(c []byte) {
	if len(c) == smallChunkSize {
		p.small.Put((*[smallChunkSize]byte)(c))
		return
	}
	p.held.Add(-1)
	p.pool.Put((*[chunkSize]byte)(c))
}

// frameReader splits the bytes of a connection into frames. It holds no buffer while it waits for the start of a frame. While it
// waits for the rest of a frame, its buffer grows; see growPartial.
//
//	chunk: | frame | frame | fra    complete frames are returned in place
//	                         └────► partial: an incomplete frame is copied here and read to its end
type frameReader struct {
	conn            net.Conn
	raw             syscall.RawConn // nil if conn cannot be read directly as a socket
	chunks          *chunks
	limit           int // maximum frame length
	refreshDeadline func() error

	chunk   []byte // nil if no bytes are buffered
	lo, hi  int    // the unread range of chunk
	partial []byte

	buffers  *frontend.Sender     // for frames above frontend.SmallRequest; nil before login
	reserved frontend.Reservation // of the current frame
	first    [1]byte              // receives a read while a TLS connection has no chunk

	try func(fd uintptr) bool // tryFill, as the callback of raw.Read
	n   int                   // n and err are the result of tryFill
	err error
	now time.Time // time of the last read
}

func newFrameReader(conn net.Conn, chunks *chunks, limit int, refreshDeadline func() error) *frameReader {
	r := &frameReader{conn: conn, chunks: chunks, limit: limit, refreshDeadline: refreshDeadline}
	r.try = r.tryFill
	r.useSocket(conn)
	return r
}

// directSocket returns the connection below the layers for TLS and the PROXY protocol, or nil while a layer must not be bypassed.
func directSocket(conn net.Conn) net.Conn {
	for {
		layer, ok := conn.(interface{ Socket() net.Conn })
		if !ok {
			return conn
		}
		conn = layer.Socket()
	}
}

// useSocket switches to reading directly from the socket, if conn is one.
func (r *frameReader) useSocket(conn net.Conn) {
	if s, ok := conn.(syscall.Conn); ok && readsSockets {
		r.raw, _ = s.SyscallConn()
	}
}

// next returns the protobuf message of the next frame. If owned is true, the caller may keep the memory. Otherwise the memory is
// valid until the reader has to read from the connection again; see buffered.
func (r *frameReader) next() (body []byte, owned bool, err error) {
	for {
		if len(r.partial) > 0 {
			body, err = r.finishPartial()
			return body, true, err
		}
		rest := r.unread()
		length := headerSize
		if len(rest) >= headerSize {
			if length, err = frameLength(rest, r.limit); err != nil {
				return nil, false, err
			}
			if len(rest) >= length {
				r.lo += length
				return rest[headerSize:length], false, nil
			}
		}
		if len(rest) > 0 {
			r.growPartial(rest, length)
		}
		r.releaseChunk()
		if err = r.refreshDeadline(); err == nil && len(r.partial) == 0 {
			err = r.fill()
		}
		if err != nil {
			return nil, false, err
		}
	}
}

// buffered reports whether a complete frame is buffered. In that case the next call of next does not read from the connection, and
// earlier frames stay valid.
func (r *frameReader) buffered() bool {
	rest := r.unread()
	if len(rest) < headerSize {
		return false
	}
	length, err := frameLength(rest, r.limit)
	return err == nil && len(rest) >= length
}

func (r *frameReader) unread() []byte {
	if r.chunk == nil {
		return nil
	}
	return r.chunk[r.lo:r.hi]
}

func (r *frameReader) releaseChunk() {
	if r.chunk != nil {
		r.chunks.put(r.chunk)
		r.chunk, r.lo, r.hi = nil, 0, 0
	}
}

// minPartialSize is the smallest buffer for an incomplete frame, unless the frame is smaller.
const minPartialSize = 512

// finishPartial reads the rest of the incomplete frame.
func (r *frameReader) finishPartial() ([]byte, error) {
	for {
		length := headerSize
		if len(r.partial) >= headerSize {
			var err error
			if length, err = frameLength(r.partial, r.limit); err != nil {
				return nil, err
			}
			if len(r.partial) == length {
				frame := r.partial
				r.partial = nil
				return frame[headerSize:], nil
			}
		}
		if len(r.partial) == cap(r.partial) {
			r.growPartial(r.partial, length)
			if err := r.refreshIfReserved(); err != nil {
				return nil, err
			}
		}
		n, err := r.conn.Read(r.partial[len(r.partial):min(cap(r.partial), length)])
		r.partial = r.partial[:len(r.partial)+n]
		if err != nil {
			return nil, err
		}
		r.now = time.Now()
	}
}

// growPartial copies the start of a frame into a larger buffer. The buffer grows only as bytes arrive, because a client
// could announce megabytes and then send nothing. Beyond frontend.SmallRequest, it waits for the memory of the whole
// frame. Other frames free theirs when they have been read, or when their deadlines pass.
func (r *frameReader) growPartial(start []byte, length int) {
	size := min(length, max(minPartialSize, 2*len(start)))
	if size > frontend.SmallRequest && r.buffers != nil {
		size = length
		r.reserved = r.buffers.Await(int64(length))
	}
	r.partial = append(make([]byte, 0, size), start...)
}

// refreshIfReserved extends the deadline of a frame that may have waited for its memory.
func (r *frameReader) refreshIfReserved() error {
	if !r.reserved.Held() {
		return nil
	}
	return r.refreshDeadline()
}

// releaseFrame must be called when the frame that next has returned is no longer needed.
func (r *frameReader) releaseFrame() { r.reserved.Free() }

// fill waits until something can be read and reads it into a chunk.
func (r *frameReader) fill() error {
	var err error
	if r.raw == nil && !frontend.IsPlaintext(r.conn) {
		err = r.fillFromTLS()
	} else if r.raw == nil {
		r.chunk = r.chunks.get()
		r.n, err = r.conn.Read(r.chunk)
		r.useSocket(directSocket(r.conn)) // the first bytes have shown whether there is a PROXY header or TLS
	} else if err = r.raw.Read(r.try); err == nil {
		err = r.err
	}
	if err != nil {
		r.releaseChunk()
		return err
	}
	r.hi, r.now = r.n, time.Now()
	return nil
}

// fillFromTLS takes a chunk only when a frame has begun, so that idle connections hold none. The second read does not
// block unless the client stalls within a frame.
func (r *frameReader) fillFromTLS() error {
	if _, err := io.ReadFull(r.conn, r.first[:]); err != nil {
		return err
	}
	r.chunk = r.chunks.get()
	r.chunk[0] = r.first[0]
	n, err := r.conn.Read(r.chunk[1:])
	r.n = 1 + n
	return err
}
