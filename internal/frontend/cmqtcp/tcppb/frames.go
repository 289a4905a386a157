package tcppb

import (
	"encoding/binary"
	"io"

	"google.golang.org/protobuf/proto"
)

// headSize is the size of a frame header: two zero bytes and the length of the whole frame.
const headSize = 6

// Frame encodes a message as a frame, even if required fields are missing.
func Frame(m *CMQProto) ([]byte, error) {
	body, err := proto.MarshalOptions{AllowPartial: true}.Marshal(m)
	head := binary.LittleEndian.AppendUint32([]byte{0, 0}, uint32(headSize+len(body)))
	return append(head, body...), err
}

// Read reads the next frame from a connection. A missing required field is an error.
func Read(r io.Reader) (frame []byte, m *CMQProto, err error) {
	head := make([]byte, headSize)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, nil, err
	}
	frame = append(head, make([]byte, binary.LittleEndian.Uint32(head[2:])-headSize)...)
	if _, err := io.ReadFull(r, frame[headSize:]); err != nil {
		return nil, nil, err
	}
	m = new(CMQProto)
	return frame, m, proto.Unmarshal(frame[headSize:], m)
}

// RemoveReasons leaves of a response's errors what a client of the published protocol decodes.
func RemoveReasons(m *CMQProto) {
	m.Reason, m.ReasonArgs, m.RetryAfterMs = nil, nil, nil
	for _, r := range m.DelResult {
		r.Reason, r.ReasonArgs, r.RetryAfterMs = nil, nil, nil
	}
	for _, r := range m.TransactionConfirmReply.GetItem() {
		r.Reason, r.ReasonArgs, r.RetryAfterMs = nil, nil, nil
	}
}
