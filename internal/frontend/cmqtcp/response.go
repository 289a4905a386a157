package cmqtcp

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/pulled"
)

// As in the published service, a response is an envelope that always has result and error, followed by at most one body:
//
//	seqno 1 | cmd 2 | result 3 | error 4 | msgids 29 … or pull_rsp 26 or batch_pull_rsp 27 or del_result 28 … or 222
//
// Lengths are computed before anything is written, so that large message bodies need not be copied.

// head holds the fields with which every response begins.
type head struct {
	seqno  int64
	cmd    int32
	result int
	text   string
	reason []byte // see encodeReason
}

func refusal(seqno int64, cmd int32, e *api.Error) head {
	return head{seqno, cmd, e.Module, e.Text, encodeReason(e)}
}

// encodeReason encodes the fields that cmq adds to the published form of an error.
func encodeReason(e *api.Error) []byte {
	if !e.ShowsReason() {
		return nil
	}
	b := appendText(make([]byte, 0, 48), fieldReason, e.Reason)
	for _, value := range e.AppendValues(nil) {
		b = appendText(b, fieldReasonArgs, value)
	}
	if e.RetryAfter > 0 {
		b = appendVarint(b, fieldRetryAfter, uint64(e.RetryAfter.Milliseconds()))
	}
	return b
}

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

// signed converts a signed integer to protobuf's varint value, which is sign-extended to 64 bits.
func signed[T int32 | int64 | int](v T) uint64 { return uint64(int64(v)) }

func (h *head) size() int {
	return sizeVarint(fieldSeqno, signed(h.seqno)) + sizeVarint(fieldCmd, signed(h.cmd)) +
		sizeVarint(fieldResult, signed(h.result)) + sizeBytes(fieldError, len(h.text)) + len(h.reason)
}

// appendTo appends the frame header and the head of a response whose body has the given size.
func (h *head) appendTo(b []byte, body int) []byte {
	b = append(b, 0, 0)
	b = binary.LittleEndian.AppendUint32(b, uint32(headerSize+h.size()+body))
	b = appendVarint(b, fieldSeqno, signed(h.seqno))
	b = appendVarint(b, fieldCmd, signed(h.cmd))
	b = appendVarint(b, fieldResult, signed(h.result))
	return append(appendText(b, fieldError, h.text), h.reason...)
}

// empty encodes a response without a body.
func (b *batch) empty(h head) { b.buf = h.appendTo(b.buf, 0) }

// epoch encodes the response to OpenSession.
func (b *batch) epoch(h head, epoch uint64) {
	b.buf = h.appendTo(b.buf, sizeVarint(fieldSessionEpoch, epoch))
	b.buf = appendVarint(b.buf, fieldSessionEpoch, epoch)
}

// ids encodes the response to a send. It confirms the keys of a request that has them, because a server without
// this extension ignores these fields.
func (b *batch) ids(h head, ids []api.MsgID, hasKeys bool, duplicates int, duplicateIndexes []int) {
	extensions := make([]byte, 0, 32)
	if hasKeys {
		extensions = appendVarint(extensions, fieldKeysAccepted, 1)
	}
	if duplicates > 0 {
		extensions = appendVarint(extensions, fieldDuplicateCount, uint64(duplicates))
	}
	for _, i := range duplicateIndexes {
		extensions = appendVarint(extensions, fieldDuplicateIndexes, uint64(i))
	}
	size := len(extensions)
	for _, id := range ids {
		size += sizeVarint(fieldMsgIDs, uint64(id))
	}
	b.buf = h.appendTo(b.buf, size)
	for _, id := range ids {
		b.buf = appendVarint(b.buf, fieldMsgIDs, uint64(id))
	}
	b.buf = append(b.buf, extensions...)
}

// message encodes the response to a single receive.
func (b *batch) message(h head, salts api.IDSalts, received *api.Message) {
	m := pulled.New(salts, received)
	b.buf = h.appendTo(b.buf, sizeBytes(fieldPulled, m.Size))
	b.buf = m.AppendHead(b.buf, fieldPulled)
	b.bytes(m.Body)
	b.buf = m.AppendTail(b.buf)
}

// messages encodes the response to a batch receive.
func (b *batch) messages(h head, salts api.IDSalts, messages []api.Message) {
	list := pulled.NewBatch(salts, messages)
	b.buf = h.appendTo(b.buf, list.Size())
	list.Encode(&b.buf, b.bytes)
}

// deleteFailure is one handle that was not deleted.
type deleteFailure struct {
	handle api.Handle
	err    *api.Error
}

// failures encodes the response to a batch of handles, with an entry for each handle that failed.
func (b *batch) failures(h head, list []deleteFailure) {
	size := 0
	for i := range list {
		size += sizeBytes(fieldDeleted, list[i].size())
	}
	b.buf = h.appendTo(b.buf, size)
	for i := range list {
		f := &list[i]
		b.buf = appendLength(b.buf, fieldDeleted, f.size())
		b.buf = appendVarint(b.buf, 1, uint64(f.handle))
		b.buf = appendVarint(b.buf, 2, signed(f.err.Module))
		b.buf = append(appendText(b.buf, 3, f.err.Text), encodeReason(f.err)...)
	}
}

func (f *deleteFailure) size() int {
	return sizeVarint(1, uint64(f.handle)) + sizeVarint(2, signed(f.err.Module)) + sizeBytes(3, len(f.err.Text)) +
		len(encodeReason(f.err))
}

// confirmed is the result for one message of a transaction confirmation. err is set if state is stateUnknown.
type confirmed struct {
	id    uint64
	state int32
	err   *api.Error
}

func (c *confirmed) size() int {
	n := sizeVarint(1, c.id) + sizeVarint(2, signed(c.state))
	if c.err != nil {
		n += sizeVarint(3, signed(c.err.Module)) + sizeBytes(4, len(c.err.Text)) + len(encodeReason(c.err))
	}
	return n
}

// confirmation encodes the response to a transaction confirmation.
func (b *batch) confirmation(h head, queue string, list []confirmed) {
	size := sizeBytes(1, len(queue))
	for i := range list {
		size += sizeBytes(2, list[i].size())
	}
	b.buf = h.appendTo(b.buf, sizeBytes(fieldConfirmed, size))
	b.buf = appendLength(b.buf, fieldConfirmed, size)
	b.buf = appendText(b.buf, 1, queue)
	for i := range list {
		c := &list[i]
		b.buf = appendLength(b.buf, 2, c.size())
		b.buf = appendVarint(b.buf, 1, c.id)
		b.buf = appendVarint(b.buf, 2, signed(c.state))
		if c.err != nil {
			b.buf = appendVarint(b.buf, 3, signed(c.err.Module))
			b.buf = append(appendText(b.buf, 4, c.err.Text), encodeReason(c.err)...)
		}
	}
}

// query encodes the server's query about a prepared message. It is a request, so it has no result field.
func (b *batch) query(seqno int64, queue string, id api.MsgID) {
	body := sizeBytes(1, len(queue)) + sizeVarint(2, uint64(id))
	size := sizeVarint(fieldSeqno, signed(seqno)) + sizeVarint(fieldCmd, cmdQuery) + sizeBytes(fieldQuery, body)
	b.buf = append(b.buf, 0, 0)
	b.buf = binary.LittleEndian.AppendUint32(b.buf, uint32(headerSize+size))
	b.buf = appendVarint(b.buf, fieldSeqno, signed(seqno))
	b.buf = appendVarint(b.buf, fieldCmd, cmdQuery)
	b.buf = appendLength(b.buf, fieldQuery, body)
	b.buf = appendText(b.buf, 1, queue)
	b.buf = appendVarint(b.buf, 2, uint64(id))
}
