// Package pulled encodes received messages as the TCP protocol's cmq_pull_msg_rsp. The TCP front end uses it for all
// receives, and the HTTP front end for wide ones. A message is encoded in two parts, so that the caller can write a
// large body between them without copying it.
package pulled

import (
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/opencmq/cmq/internal/api"
)

// Fields of cmq_pull_msg_rsp. There is no field 2. Fields 9 to 11, and the extensions 10000 and 10001, are set only for
// dead letters.
const (
	fieldID           = 1
	fieldHandle       = 3
	fieldBody         = 4
	fieldEnqueued     = 5
	fieldNextVisible  = 6
	fieldFirstDequeue = 7
	fieldDequeueCount = 8
	fieldSourceQueue  = 9
	fieldSourceTime   = 10    // when the message was sent to the source queue
	fieldSourceCount  = 11    // how often it was received from the source queue
	fieldSourceCause  = 10000 // why it was dead-lettered
	fieldSourceError  = 10001 // the error text of the consumer that dead-lettered it
	firstMessageField = 10002 // the first of api.MessageFields, which have consecutive numbers
)

const (
	fieldBatch   = 27 // of CMQProto: batch_pull_rsp
	fieldElement = 1  // of batch_pull_rsp: one message
)

// Message is a message that is ready to be encoded.
type Message struct {
	*api.Message
	Size int // of the encoded message, with its body

	fields []byte // its api.MessageFields, encoded
}

// New prepares a message.
func New(salts api.IDSalts, m *api.Message) Message { return withFields(m, encodeFields(salts, m)) }

func withFields(m *api.Message, fields []byte) Message {
	size := sizeVarint(fieldID, uint64(m.ID)) + sizeVarint(fieldHandle, uint64(m.Handle)) +
		sizeBytes(fieldBody, len(m.Body)) + sizeVarint(fieldEnqueued, unix(m.Enqueued)) +
		sizeVarint(fieldNextVisible, unix(m.NextVisible)) + sizeVarint(fieldFirstDequeue, unix(m.FirstDequeue)) +
		sizeVarint(fieldDequeueCount, uint64(m.DequeueCount)) + len(fields)
	if s := m.Source; s != nil {
		size += sizeBytes(fieldSourceQueue, len(s.Queue.String())) + sizeVarint(fieldSourceTime, unix(s.Enqueued)) +
			sizeVarint(fieldSourceCount, uint64(s.DequeueCount))
		if s.Cause != "" {
			size += sizeBytes(fieldSourceCause, len(s.Cause)) + sizeBytes(fieldSourceError, len(s.Why))
		}
	}
	return Message{m, size, fields}
}

// encodeFields encodes those api.MessageFields that a message has.
func encodeFields(salts api.IDSalts, m *api.Message) []byte {
	if m.Attributes.IsZero() {
		return nil
	}
	fields := m.Fields(salts.Of(m.ID))
	encoded := make([]byte, 0, m.Attributes.Len()+64)
	for i, field := range fields.List() {
		if *field.Value != "" {
			encoded = appendText(encoded, firstMessageField+protowire.Number(i), *field.Value)
		}
	}
	return encoded
}

// AppendHead appends what precedes the body, beginning with the tag and length of the field num that holds the message.
func (m *Message) AppendHead(b []byte, num protowire.Number) []byte {
	b = appendLength(b, num, m.Size)
	b = appendVarint(b, fieldID, uint64(m.ID))
	b = appendVarint(b, fieldHandle, uint64(m.Handle))
	return appendLength(b, fieldBody, len(m.Body))
}

// AppendTail appends what follows the body.
func (m *Message) AppendTail(b []byte) []byte {
	b = appendVarint(b, fieldEnqueued, unix(m.Enqueued))
	b = appendVarint(b, fieldNextVisible, unix(m.NextVisible))
	b = appendVarint(b, fieldFirstDequeue, unix(m.FirstDequeue))
	b = appendVarint(b, fieldDequeueCount, uint64(m.DequeueCount))
	if s := m.Source; s != nil {
		b = appendText(b, fieldSourceQueue, s.Queue.String())
		b = appendVarint(b, fieldSourceTime, unix(s.Enqueued))
		b = appendVarint(b, fieldSourceCount, uint64(s.DequeueCount))
		if s.Cause != "" {
			b = appendText(b, fieldSourceCause, string(s.Cause))
			b = appendText(b, fieldSourceError, s.Why)
		}
	}
	return append(b, m.fields...)
}

// Batch is the field batch_pull_rsp of a response.
type Batch struct {
	messages []api.Message
	fields   [][]byte // of each message, encoded; ends with the last message that has any
	size     int      // without its tag and length
}

// NewBatch prepares the messages of a batch receive.
func NewBatch(salts api.IDSalts, messages []api.Message) Batch {
	batch := Batch{messages: messages}
	for i := range messages {
		fields := encodeFields(salts, &messages[i])
		if fields != nil {
			batch.fields = append(append(batch.fields, make([][]byte, i-len(batch.fields))...), fields)
		}
		batch.size += sizeBytes(fieldElement, withFields(&messages[i], fields).Size)
	}
	return batch
}

// Size returns the length of the encoded field.
func (b *Batch) Size() int { return sizeBytes(fieldBatch, b.size) }

// Encode appends the field to *to. It passes each body to writeBody, which may change *to.
func (b *Batch) Encode(to *[]byte, writeBody func([]byte)) {
	*to = appendLength(*to, fieldBatch, b.size)
	for i := range b.messages {
		var fields []byte
		if i < len(b.fields) {
			fields = b.fields[i]
		}
		m := withFields(&b.messages[i], fields)
		*to = m.AppendHead(*to, fieldElement)
		writeBody(m.Body)
		*to = m.AppendTail(*to)
	}
}

// Append appends the field with copies of the bodies.
func (b *Batch) Append(to []byte) []byte {
	to = slices.Grow(to, b.Size())
	b.Encode(&to, func(body []byte) { to = append(to, body...) })
	return to
}

// unix converts a time to Unix seconds, the unit of all times in this protocol.
func unix(t time.Time) uint64 { return uint64(max(0, t.Unix())) }

func sizeVarint(num protowire.Number, v uint64) int {
	return protowire.SizeTag(num) + protowire.SizeVarint(v)
}

func sizeBytes(num protowire.Number, n int) int {
	return protowire.SizeTag(num) + protowire.SizeBytes(n)
}

func appendVarint(b []byte, num protowire.Number, v uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, num, protowire.VarintType), v)
}

func appendLength(b []byte, num protowire.Number, n int) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, num, protowire.BytesType), uint64(n))
}

func appendText(b []byte, num protowire.Number, s string) []byte {
	return append(appendLength(b, num, len(s)), s...)
}
