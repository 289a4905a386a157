package transport

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// Requests and responses, little endian; names and entries are as in message.go. A list is its count u32 and its elements.
//
//	request: id u64 | kind u8 | lo, hi, anchor, anchorTerm, index, offset u64 | bytes name | shard u64, lane i64
//	         | refs: index u64, slot u16
//	response: id u64 | kind, verdict, whole u8 | first, last, commit, voted, index, term u64 | bytes conf | size u64, sum u32
//	         | files: bytes name, size u64, crc u32
//	         | entries | seen u32
//	         | messages: index u64, slot u16, origin u64, time i64, bytes body
//	         | runs: seq, index u64, slot, n u16, time i64, bytes u32
//	         | bytes data
const (
	requestHead  = 8 + 1 + 6*8 + 2*8
	responseHead = 8 + 3 + 6*8 + 8 + 4 + 4
	refSize      = 8 + 2
	fileHead     = 4 + 8 + 4
	messageItem  = 8 + 2 + 8 + 8 + 4
	runSize      = 2*8 + 2*2 + 8 + 4
)

// maxFileSize bounds sizes of files, so that they can be added without overflow.
const maxFileSize = 1 << 50

func (n *measure) request(a *fetch.Request) {
	n.fixed(requestHead)
	n.fixed(4 + len(a.Name))
	n.fixed(4 + len(a.Refs)*refSize)
}

func (n *measure) response(a *fetch.Response) {
	n.fixed(responseHead)
	n.bytes(a.Conf)
	n.fixed(4)
	for i := range a.Files {
		n.fixed(fileHead + len(a.Files[i].Name))
	}
	n.entries(a.Entries)
	n.fixed(4)
	for i := range a.Messages {
		n.fixed(messageItem - 4)
		n.bytes(a.Messages[i].Body)
	}
	n.fixed(4 + len(a.Runs)*runSize)
	n.bytes(a.Data)
}

// responseSize is about what a response takes in the queue of a connection.
func responseSize(a *fetch.Response) int {
	var n measure
	n.response(a)
	return n.payload
}

func (e *encoder) request(a *fetch.Request) {
	e.u64(a.ID)
	e.u8(uint8(a.Kind))
	e.u64(a.Lo, a.Hi, a.Anchor, a.AnchorTerm, a.Index, a.Offset)
	e.text(a.Name)
	e.u64(a.Shard, uint64(a.Lane))
	e.u32(uint32(len(a.Refs)))
	for _, ref := range a.Refs {
		e.u64(ref.Index)
		e.u16(ref.Slot)
	}
}

func (e *encoder) response(a *fetch.Response) {
	e.u64(a.ID)
	e.u8(uint8(a.Kind))
	e.u8(uint8(a.Verdict))
	e.u8(bit(a.Intact, 1))
	e.u64(a.First, a.Last, a.Commit, a.CurrentTerm, a.Index, a.Term)
	e.bytes(a.Conf)
	e.u64(a.Size)
	e.u32(a.Sum)
	e.u32(uint32(len(a.Files)))
	for _, f := range a.Files {
		e.text(f.Name)
		e.u64(uint64(f.Size))
		e.u32(f.CRC)
	}
	e.entries(a.Entries)
	e.u32(a.Checked)
	e.u32(uint32(len(a.Messages)))
	for i := range a.Messages {
		m := &a.Messages[i]
		e.u64(m.Index)
		e.u16(m.Slot)
		e.u64(m.Origin, uint64(m.Time))
		e.bytes(m.Body)
	}
	e.u32(uint32(len(a.Runs)))
	for _, r := range a.Runs {
		e.u64(r.Seq, r.Index)
		e.u16(r.Slot)
		e.u16(r.N)
		e.u64(uint64(r.Time))
		e.u32(r.Bytes)
	}
	e.bytes(a.Data)
}

func (e *encoder) text(s string) {
	e.u32(uint32(len(s)))
	e.buf = append(e.buf, s...)
}

func (d *decoder) request() *fetch.Request {
	a := &fetch.Request{ID: d.Uint64(), Kind: d.kind(), Lo: d.Uint64(), Hi: d.Uint64(), Anchor: d.bounded(api.MaxIndex),
		AnchorTerm: d.bounded(maxTerm), Index: d.bounded(api.MaxIndex), Offset: d.bounded(maxFileSize), Name: d.text(), Shard: d.Uint64(), Lane: int64(d.Uint64())}
	if n := d.Count32(refSize); n > 0 {
		a.Refs = make([]store.Ref, n)
		for i := range a.Refs {
			a.Refs[i] = d.ref()
		}
	}
	return a
}

func (d *decoder) kind() fetch.Kind {
	k := fetch.Kind(d.Byte())
	if k == 0 || k > fetch.Status {
		d.Fail()
	}
	return k
}

func (d *decoder) response() *fetch.Response {
	a := &fetch.Response{ID: d.Uint64(), Kind: d.kind(), Verdict: fetch.Verdict(d.Byte())}
	if a.Verdict == 0 || a.Verdict > fetch.Retry {
		d.Fail()
	}
	a.Intact = d.Bool()
	a.First, a.Last, a.Commit = d.bounded(api.MaxIndex), d.bounded(api.MaxIndex), d.bounded(api.MaxIndex)
	a.CurrentTerm, a.Index, a.Term = d.bounded(maxTerm), d.bounded(api.MaxIndex), d.bounded(maxTerm)
	a.Conf = d.bytes()
	a.Size, a.Sum = d.bounded(maxFileSize), d.Uint32()
	if n := d.Count32(fileHead); n > 0 {
		a.Files = make([]msgindex.File, n)
		for i := range a.Files {
			a.Files[i] = msgindex.File{Name: d.text(), Size: int64(d.bounded(maxFileSize)), CRC: d.Uint32()}
		}
	}
	a.Entries = d.entries()
	a.Checked = d.Uint32()
	if n := d.Count32(messageItem); n > 0 {
		a.Messages = make([]store.Message, n)
		for i := range a.Messages {
			a.Messages[i] = store.Message{Ref: d.ref(), Origin: d.Uint64(), Time: int64(d.Uint64()), Body: d.bytes()}
		}
	}
	if n := d.Count32(runSize); n > 0 {
		a.Runs = make([]msgindex.Run, n)
		for i := range a.Runs {
			a.Runs[i] = msgindex.Run{Seq: d.Uint64(), Index: d.bounded(api.MaxIndex), Slot: d.Uint16(), N: d.Uint16(), Time: int64(d.Uint64()), Bytes: d.Uint32()}
		}
	}
	a.Data = d.bytes()
	return a
}

func (d *decoder) ref() store.Ref {
	return store.Ref{Index: d.bounded(api.MaxIndex), Slot: d.Uint16()}
}

func (d *decoder) text() string { return string(d.bytes()) }
