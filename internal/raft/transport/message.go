package transport

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/raft/set"
)

// The payload of a message frame, little endian. The parts that are present follow in this order:
//
//	+---------+-------+----------+----------+-------+----------+------+---------+----------+--------+
//	| version | parts | time i64 | wall i64 | memory<<4 + space | sync u32 | raft | request | response | digest |
//	| u8 = 2  | u8    |          |          | u8    |          |      |         |          |        |
//	+---------+-------+----------+----------+-------+----------+------+---------+----------+--------+
//
// memory has the lowest three bits of set.Pressure. The formats of the parts, of which budget precedes the others:
//
//	budget: the higher bits of the pressure u8 | bytes i64
//	        bytes is 0 if set.HolesFull is the only higher bit and the pressure lacks set.MemoryFull
//	raft:   type u8 | flags u8 (1 reject, 2 snapshot) | to, from, term, logTerm, index, commit, vote, rejectHint u64
//	        | entries | bytes context | bytes snapshot (the raftpb.Snapshot of a MsgSnap, only with flag 2)
//	digest: index, sum u64
//	request, response: see fetch.go
//	entries: count u32, then each: type u8 | term, index u64 | bytes data
//	bytes:   length u32, then the bytes; nil and empty are the same
const messageVersion = 2

// Bits of parts.
const (
	partRaft = 1 << iota
	partRequest
	partResponse
	partDigest
	partWarm // no bytes: Message.Warm
	partBudget
	partAll = partRaft | partRequest | partResponse | partDigest | partWarm | partBudget
)

// basicPressure is the flags that a message without partBudget can have.
const basicPressure = set.MemoryFull | set.ReceivedFull

// knownPressure is all flags.
const knownPressure = basicPressure | set.MemoryExhausted | set.DueTimesFull | set.HolesFull

// hasBudgetPart reports whether a message needs partBudget.
func hasBudgetPart(m *set.Message) bool { return m.Budget != 0 || m.Memory.Has(set.HolesFull) }

// Sizes of the fixed parts above.
const (
	messageHead = 2 + 2*8 + 1 + 4
	raftHead    = 2 + 8*8 + 4 // with the count of entries
	budgetSize  = 1 + 8
	digestSize  = 2 * 8
	entryHead   = 1 + 2*8 + 4
)

// maxTerm is the highest valid term. A new term every 10 ms for 300 years stays below it. A message with a higher term is forged or
// damaged, and accepting it could prevent all future elections.
const maxTerm = 1 << 40

var errMessage = errors.New("the peer's message cannot be parsed")

// copied is how many bytes of b the encoder takes into its own buffer.
func copied(b []byte) int {
	if len(b) < aliasSize {
		return len(b)
	}
	return 0
}

// outgoing is a set.Message prepared for encoding: the raftpb.Snapshot of a MsgSnap is already marshalled.
type outgoing struct {
	m        *set.Message
	snapshot []byte
}

func newOutgoing(m *set.Message) (outgoing, error) {
	o := outgoing{m: m}
	if m.Raft == nil || m.Raft.Snapshot == nil {
		return o, nil
	}
	var err error
	o.snapshot, err = proto.Marshal(m.Raft.Snapshot)
	return o, err
}

// measure counts a payload's length and how much of it the encoder copies.
type measure struct{ payload, copies int }

func (n *measure) fixed(size int) { n.payload, n.copies = n.payload+size, n.copies+size }

// bytes counts a byte string with its length prefix.
func (n *measure) bytes(b []byte) {
	n.fixed(4)
	n.payload, n.copies = n.payload+len(b), n.copies+copied(b)
}

func (n *measure) entries(list []*raftpb.Entry) {
	n.fixed(4)
	for _, e := range list {
		n.fixed(entryHead - 4)
		n.bytes(e.Data)
	}
}

// Encode encodes a request or a response in the format used between replicas. It is for clients that are not replicas, such as a
// backup.
func Encode(m *set.Message) []byte {
	var e encoder
	o := outgoing{m: m}
	_, copies := o.sizes()
	e.ensure(copies)
	e.message(o)
	e.flush()
	return slices.Concat(e.buffers...)
}

// Decode decodes the output of Encode. Message bodies and file parts in the result alias payload.
func Decode(payload []byte) (set.Message, error) { return decodeMessage(payload) }

// sizes are the payload's length and how much of it the encoder copies.
func (o outgoing) sizes() (payload, copies int) {
	var n measure
	n.fixed(messageHead)
	if hasBudgetPart(o.m) {
		n.fixed(budgetSize)
	}
	if r := o.m.Raft; r != nil {
		n.fixed(raftHead - 4)
		n.entries(r.Entries)
		n.bytes(r.Context)
		if r.Snapshot != nil {
			n.bytes(o.snapshot)
		}
	}
	if o.m.Request != nil {
		n.request(o.m.Request)
	}
	if o.m.Response != nil {
		n.response(o.m.Response)
	}
	if o.m.Digest != nil {
		n.fixed(digestSize)
	}
	return n.payload, n.copies
}

func (e *encoder) message(o outgoing) {
	m := o.m
	e.u8(messageVersion)
	e.u8(bit(m.Raft != nil, partRaft) | bit(m.Request != nil, partRequest) | bit(m.Response != nil, partResponse) |
		bit(m.Digest != nil, partDigest) | bit(m.Warm, partWarm) | bit(hasBudgetPart(m), partBudget))
	e.u64(uint64(m.Time), uint64(m.Wall))
	e.u8(uint8(m.Memory&basicPressure)<<4 | uint8(m.Space))
	e.u32(m.Sync)
	if hasBudgetPart(m) {
		e.u8(uint8(m.Memory &^ basicPressure))
		e.u64(uint64(m.Budget))
	}
	if m.Raft != nil {
		e.raft(m.Raft, o.snapshot)
	}
	if m.Request != nil {
		e.request(m.Request)
	}
	if m.Response != nil {
		e.response(m.Response)
	}
	if m.Digest != nil {
		e.u64(m.Digest.Index, m.Digest.Sum)
	}
}

func bit(set bool, b uint8) uint8 {
	if set {
		return b
	}
	return 0
}

func (e *encoder) raft(r *raftpb.Message, snapshot []byte) {
	e.u8(uint8(r.GetType()))
	e.u8(bit(r.GetReject(), 1) | bit(r.Snapshot != nil, 2))
	e.u64(r.GetTo(), r.GetFrom(), r.GetTerm(), r.GetLogTerm(), r.GetIndex(), r.GetCommit(), r.GetVote(), r.GetRejectHint())
	e.entries(r.Entries)
	e.bytes(r.Context)
	if r.Snapshot != nil {
		e.bytes(snapshot)
	}
}

func (e *encoder) entries(list []*raftpb.Entry) {
	e.u32(uint32(len(list)))
	for _, entry := range list {
		e.u8(uint8(entry.GetType()))
		e.u64(entry.GetTerm(), entry.GetIndex())
		e.bytes(entry.Data)
	}
}

// decodeMessage decodes a message payload. Entry data, context, bodies and file parts alias payload. Every accepted message is safe
// to pass to Raft: its type is one that peers send, and its numbers are in range.
func decodeMessage(payload []byte) (set.Message, error) {
	d := decoder{codec.NewReader(payload)}
	var m set.Message
	if v := d.Byte(); !d.Bad() && v != messageVersion {
		return m, fmt.Errorf("%w: it has version %d, but this program supports version %d", errMessage, v, messageVersion)
	}
	parts := d.Byte()
	if parts&^partAll != 0 {
		d.Fail()
	}
	m.Warm = parts&partWarm != 0
	m.Time, m.Wall = int64(d.Uint64()), int64(d.Uint64())
	levels := d.Byte()
	m.Memory, m.Space = set.Pressure(levels>>4), set.Space(levels&0xf)
	if m.Space > set.SpaceReserve || m.Memory > basicPressure {
		d.Fail()
	}
	m.Sync = d.Uint32()
	if parts&partBudget != 0 {
		higher := set.Pressure(d.Byte())
		m.Memory, m.Budget = m.Memory|higher, int64(d.Uint64())
		lacksBudget := m.Budget == 0 && higher != set.HolesFull
		if higher&basicPressure != 0 || m.Memory > knownPressure || m.Budget < 0 || lacksBudget {
			d.Fail()
		}
	}
	if parts&partRaft != 0 {
		m.Raft = d.raft()
	}
	if parts&partRequest != 0 {
		m.Request = d.request()
	}
	if parts&partResponse != 0 {
		m.Response = d.response()
	}
	if parts&partDigest != 0 {
		m.Digest = &set.Digest{Index: d.bounded(api.MaxIndex), Sum: d.Uint64()}
	}
	if d.End() != nil {
		return set.Message{}, errMessage
	}
	return m, nil
}

// raftFields is one allocation for a raft message and everything it points to.
type raftFields struct {
	msg                                                      raftpb.Message
	typ                                                      raftpb.MessageType
	to, from, term, logTerm, index, commit, vote, rejectHint uint64
	reject                                                   bool
}

func (d *decoder) raft() *raftpb.Message {
	f := new(raftFields)
	f.typ = raftpb.MessageType(d.Byte())
	flags := d.Byte()
	if flags&^3 != 0 || !comesOverNetwork(f.typ) {
		d.Fail()
	}
	f.to, f.from = d.Uint64(), d.Uint64()
	f.term, f.logTerm = d.bounded(maxTerm), d.bounded(maxTerm)
	f.index, f.commit = d.bounded(api.MaxIndex), d.bounded(api.MaxIndex)
	f.vote, f.rejectHint = d.Uint64(), d.bounded(api.MaxIndex)
	f.reject = flags&1 != 0
	m := &f.msg
	m.Type, m.To, m.From, m.Term, m.LogTerm = &f.typ, &f.to, &f.from, &f.term, &f.logTerm
	m.Index, m.Commit, m.Vote, m.Reject, m.RejectHint = &f.index, &f.commit, &f.vote, &f.reject, &f.rejectHint
	m.Entries = d.entries()
	m.Context = d.bytes()
	if flags&2 != 0 {
		m.Snapshot = d.snapshot()
	}
	return m
}

// comesOverNetwork returns false for the messages that Raft sends to itself or to its storage. A correct peer never sends those.
func comesOverNetwork(t raftpb.MessageType) bool {
	switch t {
	case raftpb.MsgApp, raftpb.MsgAppResp, raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgSnap,
		raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp, raftpb.MsgTransferLeader, raftpb.MsgTimeoutNow,
		raftpb.MsgReadIndex, raftpb.MsgReadIndexResp, raftpb.MsgPreVote, raftpb.MsgPreVoteResp:
		return true
	}
	return false
}

func (d *decoder) snapshot() *raftpb.Snapshot {
	s := new(raftpb.Snapshot)
	if proto.Unmarshal(d.bytes(), s) != nil {
		d.Fail()
	}
	return s
}

// entryFields is one allocation for an entry and everything it points to.
type entryFields struct {
	entry       raftpb.Entry
	typ         raftpb.EntryType
	term, index uint64
}

func (d *decoder) entries() []*raftpb.Entry {
	n := d.Count32(entryHead)
	if n == 0 {
		return nil
	}
	fields := make([]entryFields, n)
	list := make([]*raftpb.Entry, n)
	for i := range fields {
		f := &fields[i]
		f.typ = raftpb.EntryType(d.Byte())
		if f.typ > raftpb.EntryConfChangeV2 {
			d.Fail()
		}
		f.term, f.index = d.bounded(maxTerm), d.bounded(api.MaxIndex)
		f.entry.Type, f.entry.Term, f.entry.Index = &f.typ, &f.term, &f.index
		f.entry.Data = d.bytes()
		list[i] = &f.entry
	}
	return list
}
