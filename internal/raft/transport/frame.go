package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// A frame, little endian:
//
//	0        4      5       6      8          12
//	+--------+------+-------+------+----------+-----------------+
//	| length | type | flags | set  | crc32c   | payload         |
//	| u32    | u8   | u8    | u16  | u32      | length bytes    |
//	+--------+------+-------+------+----------+-----------------+
//
// The checksum covers bytes 0 to 8 and the payload.
const headerSize = 12

// Types of frames.
const (
	typeHello   = 1 // dialler, first frame: identifies both nodes (handshake.go)
	typeWelcome = 2 // acceptor, first frame: hello accepted; payload is its NodeInfo, or empty
	typeRefused = 3 // acceptor, first and last frame: hello refused; payload is the reason as text
	typePing    = 4 // dialler; empty
	typePong    = 5 // acceptor; empty, or on a call connection a reading of its clock (expiry.go)
	typeMessage = 6 // control and bulk: a set.Message for the replica of `set` (message.go)
	typeRequest = 7 // call: id u64, with requestExpires the expiry time i64, then the request
	typeReply   = 8 // call: id u64, then the reply; flags say which kind
	typeCancel  = 9 // call: id u64: the caller has stopped waiting; answered by a reply, possibly one already in flight

	typeEcho = 10 // bulk and call: the acceptor returns the frame (stalls.go)
)

// requestExpires is the flag of a request that has an expiry time, which is an expiry.Stamp of the acceptor.
const requestExpires = 1

// Flags of a reply.
const (
	replyOK     = 0
	replyFailed = 1 // payload is the error's text
	replyBusy   = 2 // not executed because too many calls are running, or undone because too many replies wait
)

// Payload limits. They depend on the kind of connection, and on whether the handshake is complete.
const (
	maxHello = 64 << 10 // during the handshake
	maxFrame = 80 << 20 // afterwards; fits an entry with a message of maximum size, or a reply with many messages
	// maxControl is for control connections, where everything is small.
	maxControl = 1 << 20
	// readStep is the most memory that is allocated for a frame before its bytes have arrived.
	readStep = 1 << 20
)

// Errors in the byte stream. Each of them closes the connection.
var (
	errFrameSize = errors.New("a frame on the peer connection exceeds the maximum size")
	errFrameSum  = errors.New("a frame on the peer connection is damaged: its checksum is wrong")
	errFrameType = errors.New("a frame from the peer has a type that is not valid on this connection")
)

type header struct {
	length uint32
	typ    uint8
	flags  uint8
	set    api.SetID
	sum    uint32
}

func parseHeader(b *[headerSize]byte) header {
	return header{
		length: binary.LittleEndian.Uint32(b[0:]),
		typ:    b[4],
		flags:  b[5],
		set:    api.SetID(binary.LittleEndian.Uint16(b[6:])),
		sum:    binary.LittleEndian.Uint32(b[8:]),
	}
}

// appendHeader appends the first eight bytes and room for the checksum.
func appendHeader(b []byte, length int, typ, flags uint8, set api.SetID) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(length))
	b = append(b, typ, flags)
	b = binary.LittleEndian.AppendUint16(b, uint16(set))
	return append(b, 0, 0, 0, 0)
}

// readFrame reads one frame. The payload is a fresh buffer which the caller owns; it grows as bytes arrive, so
// a length alone costs at most readStep of memory.
func readFrame(r io.Reader, limit int) (header, []byte, error) {
	var raw [headerSize]byte
	if _, err := io.ReadFull(r, raw[:]); err != nil {
		return header{}, nil, err
	}
	h := parseHeader(&raw)
	if uint64(h.length) > uint64(limit) {
		return h, nil, fmt.Errorf("%w: %d bytes; the maximum is %d", errFrameSize, h.length, limit)
	}
	payload, err := readPayload(r, int(h.length))
	if err != nil {
		return h, nil, err
	}
	if codec.UpdateChecksum(codec.Checksum(raw[:8]), payload) != h.sum {
		return h, nil, errFrameSum
	}
	return h, payload, nil
}

func readPayload(r io.Reader, length int) ([]byte, error) {
	b := make([]byte, min(length, readStep))
	for have := 0; ; {
		n, err := io.ReadFull(r, b[have:])
		if err != nil {
			return nil, noEOF(err)
		}
		have += n
		if have == length {
			return b, nil
		}
		grown := make([]byte, min(length, 2*have))
		copy(grown, b)
		b = grown
	}
}

// noEOF makes the end of the stream inside a frame distinct from one between frames.
func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
