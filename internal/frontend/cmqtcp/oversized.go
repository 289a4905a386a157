package cmqtcp

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// refuseOversized discards the frame for which the reader has returned errLong, and refuses its request. The other
// requests of the connection continue. Like any frame, it must arrive within Config.IdleTimeout.
func (c *conn) refuseOversized() error {
	if err := c.refreshDeadline(); err != nil {
		return err
	}
	length, rest := c.reader.takeOversized()
	if err := c.envelope.skim(rest); err != nil {
		return err
	}
	var action frontend.Action
	refused := api.ErrBatchSize
	switch c.envelope.cmd {
	case cmdSend:
		action, refused = frontend.SendMessage, api.ErrMsgSize
	case cmdPublish:
		action, refused = frontend.PublishMessage, api.ErrMsgSize
	case cmdBatchSend:
		action = frontend.BatchSendMessage
	case cmdBatchPublish:
		action = frontend.BatchPublishMessage
	}
	c.newRequest(action).respond(refused.Because(
		"the request has %d bytes; a TCP request may have %d, and its messages %d in total",
		length, c.reader.limit, c.server.config.Limits.BatchBytes))
	return nil
}

// takeOversized returns the length and the protobuf message of the frame for which next has returned errLong. The
// caller must read the message to its end before it calls next again. No later frame is buffered yet, because the limit
// after login is larger than a chunk.
func (r *frameReader) takeOversized() (length int64, message *io.LimitedReader) {
	start := append(r.partial, r.unread()...)
	r.partial = nil
	r.releaseChunk()
	length = int64(binary.LittleEndian.Uint32(start[2:]))
	rest := io.MultiReader(bytes.NewReader(start[headerSize:]), r.conn)
	return length, &io.LimitedReader{R: rest, N: length - headerSize}
}

// skim is parse for a message that is too large for memory. It keeps only the numbers that a refusal needs. If the
// frame's length is damaged, it fails at the marker of the next frame, which is not a valid tag.
func (e *envelope) skim(message *io.LimitedReader) error {
	numbers := make(map[protowire.Number]uint64)
	in := bufio.NewReaderSize(message, chunkSize)
	for message.N > 0 || in.Buffered() > 0 {
		num, typ, value, err := skimField(in)
		if err != nil {
			return err
		}
		if typ == protowire.VarintType && num < firstBody {
			numbers[num] = value
		}
	}
	var short []byte
	for num, value := range numbers {
		short = appendVarint(short, num, value)
	}
	return e.parse(short)
}

// skimField reads one field. It returns the value of a varint, and discards the value of any other type.
func skimField(in *bufio.Reader) (num protowire.Number, typ protowire.Type, value uint64, err error) {
	tag, err := binary.ReadUvarint(in)
	if err != nil {
		return 0, 0, 0, err
	}
	num, typ = protowire.DecodeTag(tag)
	if !num.IsValid() {
		return 0, 0, 0, errWire
	}
	var size uint64
	switch typ {
	case protowire.VarintType:
		value, err = binary.ReadUvarint(in)
	case protowire.BytesType:
		size, err = binary.ReadUvarint(in)
	case protowire.Fixed32Type:
		size = 4
	case protowire.Fixed64Type:
		size = 8
	default:
		err = errGroup
	}
	for err == nil && size > 0 {
		var n int
		n, err = in.Discard(int(min(size, chunkSize)))
		size -= uint64(n)
	}
	return num, typ, value, err
}
