package transport

import (
	"encoding/binary"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/expiry"
)

// encoder lays out frames as a list of buffers for one writev. Small fields are copied into buf. Byte strings of at least aliasSize
// are referenced, and must not change until they are written.
type encoder struct {
	buf     []byte
	flushed int // buf[:flushed] is already in buffers
	buffers [][]byte
	size    int // total bytes in buffers

	peerClock *expiry.PeerClock // converts the expiry times of requests

	frame  int    // where the current frame's header is in buf
	sum    uint32 // of the current frame so far
	summed int    // sum covers the frame up to buf[:summed]
}

// aliasSize is the size from which a separate writev element is cheaper than a copy.
const aliasSize = 8 << 10

// keepBuf is the largest capacity of buf that is kept for the next batch.
const keepBuf = 256 << 10

func (e *encoder) reset() {
	if cap(e.buf) > keepBuf {
		e.buf = nil
	}
	clear(e.buffers) // release the written data
	e.buf, e.buffers, e.flushed, e.size = e.buf[:0], e.buffers[:0], 0, 0
}

// begin starts a frame with length bytes of payload, of which the encoder will copy at most copies. The header and the copied bytes
// are in one array, so that end can fill in the checksum.
func (e *encoder) begin(length, copies int, typ, flags uint8, set api.SetID) {
	e.ensure(headerSize + copies)
	e.frame = len(e.buf)
	e.buf = appendHeader(e.buf, length, typ, flags, set)
	e.sum = codec.Checksum(e.buf[e.frame : e.frame+8])
	e.summed = len(e.buf)
}

// end completes the frame.
func (e *encoder) end() {
	e.sum = codec.UpdateChecksum(e.sum, e.buf[e.summed:])
	binary.LittleEndian.PutUint32(e.buf[e.frame+8:], e.sum)
}

// ensure makes sure that n more bytes fit into buf without reallocation. The buffers grow with use, because most
// connections carry only a handshake and pings.
func (e *encoder) ensure(n int) {
	if cap(e.buf)-len(e.buf) >= n {
		return
	}
	e.flush()
	e.buf, e.flushed = make([]byte, 0, max(n, min(4*cap(e.buf), 64<<10))), 0
}

// flush adds the unflushed part of buf to buffers.
func (e *encoder) flush() {
	if e.flushed < len(e.buf) {
		chunk := e.buf[e.flushed:len(e.buf):len(e.buf)]
		e.buffers = append(e.buffers, chunk)
		e.size += len(chunk)
		e.flushed = len(e.buf)
	}
}

func (e *encoder) u8(v uint8)   { e.buf = append(e.buf, v) }
func (e *encoder) u16(v uint16) { e.buf = binary.LittleEndian.AppendUint16(e.buf, v) }
func (e *encoder) u32(v uint32) { e.buf = binary.LittleEndian.AppendUint32(e.buf, v) }

func (e *encoder) u64(vs ...uint64) {
	for _, v := range vs {
		e.buf = binary.LittleEndian.AppendUint64(e.buf, v)
	}
}

// bytes appends b with a length prefix. raw appends it without one.
func (e *encoder) bytes(b []byte) {
	e.u32(uint32(len(b)))
	e.raw(b)
}

func (e *encoder) raw(b []byte) {
	if len(b) < aliasSize {
		e.buf = append(e.buf, b...)
		return
	}
	e.sum = codec.UpdateChecksum(codec.UpdateChecksum(e.sum, e.buf[e.summed:]), b)
	e.summed = len(e.buf)
	e.flush()
	e.size += len(b)
	for chunk := range slices.Chunk(b, flushBytes) {
		e.buffers = append(e.buffers, chunk)
	}
}

// buffered returns the number of bytes laid out so far.
func (e *encoder) buffered() int { return e.size + len(e.buf) - e.flushed }

// decoder reads what encoder wrote.
type decoder struct{ codec.Reader }

// bounded reads a number that must not exceed limit.
func (d *decoder) bounded(limit uint64) uint64 {
	v := d.Uint64()
	if v > limit {
		d.Fail()
		return 0
	}
	return v
}

func (d *decoder) bytes() []byte { return d.Take(d.Count32(1)) }
