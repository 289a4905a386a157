package wire

import (
	"encoding/binary"
	"math/bits"
)

// Request is one frame from a client. Cmd determines which members are encoded; the others are ignored.
type Request struct {
	Seq       int64  // 1: chosen by the client, repeated by the answer
	Cmd       Cmd    // 2
	RequestID uint64 // 10: of sends, the same in each attempt; 0: none
	Wide      bool   // 10012: BatchSend, BatchPublish: asks the server to accept more than 16 bodies

	Name        string     // queue or topic
	Body        string     // Send, Publish
	Bodies      []string   // BatchSend, BatchPublish
	Delay       int64      // Send, BatchSend: seconds
	Delays      []int64    // BatchSend: in place of Delay, one for each of Bodies
	Prepared    bool       // Send, BatchSend: stored, but invisible until it is confirmed
	FirstQuery  int64      // of a prepared message: time until the server's first query; 0: the queue's setting
	Tags        []string   // Publish, BatchPublish
	RoutingKey  string     // Publish, BatchPublish
	Unmatched   bool       // Publish, BatchPublish: allow messages that no subscription wants
	Fields      FieldLists // Send, BatchSend, Publish, BatchPublish: from 10001 on
	Max         int        // BatchReceive: messages
	Wait        int64      // Receive, BatchReceive: seconds; negative: the queue's setting
	Lock        int64      // Receive, BatchReceive: seconds; 0: the queue's setting. ChangeVisibility: seconds from now
	Handle      uint64     // Delete
	Handles     []uint64   // BatchDelete, ChangeVisibility, DeadLetter
	Reason      string     // DeadLetter: the consumer's error text
	Reasons     []string   // DeadLetter: in place of Reason, one for each of Handles
	Uncounted   bool       // ChangeVisibility with Lock 0: the receives are undone
	Retry       bool       // ChangeVisibility: the locks only postpone retries
	Waiting     int64      // StopWaiting: seqno of the receive
	Session     Session    // sends and publishes: zero: none. OpenSession: its ID
	Decisions   []Decision
	Credentials Credentials // Auth
}

// Session makes a send or a publish idempotent. It is field 10000 of its body.
type Session struct {
	ID     uint64 // 1
	Epoch  uint64 // 2: from the response to OpenSession
	Number uint64 // 3: of the request in the session, from 1
	Acked  uint64 // 4: the client has the responses to all requests with lower numbers
	Time   uint64 // 5: of the first attempt, in Unix milliseconds; 0: the session was opened with OpenSession
}

// Credentials is the body of Auth.
type Credentials struct{ SecretID, Signature, ClientID, Method string }

// State is the decision about a prepared message.
type State int32

// The states of a confirmation. Undecided is only in answers.
const (
	Commit    State = 1
	Rollback  State = 2
	Undecided State = 3
)

// Decision is one item of Confirm. In a response, Code and Text say why it failed.
type Decision struct {
	ID    uint64
	State State
	Code  int32
	Text  string
	Cause Cause
}

// bodyField returns the field number of a command's body in CMQProto, or 0 if the command has no body.
func bodyField(c Cmd) int {
	switch c {
	case Auth:
		return 199
	case Send:
		return 200
	case BatchSend:
		return 201
	case Receive:
		return 202
	case BatchReceive:
		return 204
	case Delete:
		return 206
	case BatchDelete:
		return 207
	case Publish:
		return 208
	case BatchPublish:
		return 209
	case Confirm:
		return 221
	case ChangeVisibility, StopWaiting, OpenSession, DeadLetter:
		return int(c)
	}
	return 0
}

// Append appends the frame of r to dst. It does not allocate beyond dst.
func Append(dst []byte, r *Request) []byte {
	start := len(dst)
	e := encoder{b: append(dst, 0, 0, 0, 0, 0, 0)}
	e.number(1, uint64(r.Seq))
	e.number(2, uint64(r.Cmd))
	if r.RequestID != 0 {
		e.number(10, r.RequestID)
	}
	if r.Wide {
		e.number(10012, 1)
	}
	if field := bodyField(r.Cmd); field != 0 {
		size := encoder{counting: true}
		size.body(r)
		e.reserve(size.n + 2*binary.MaxVarintLen32)
		e.head(field, size.n)
		e.body(r)
	}
	binary.LittleEndian.PutUint32(e.b[start+2:], uint32(len(e.b)-start))
	return e.b
}

// MaxSize returns an upper bound of the length of r's frame, for any sequence number.
func MaxSize(r *Request) int {
	const maxEnvelope = 48 // the header, four numbers, and the tag and length of the body
	size := encoder{counting: true}
	size.body(r)
	return maxEnvelope + size.n
}

// body writes the body of r's command.
func (e *encoder) body(r *Request) {
	if r.Cmd == Auth {
		c := &r.Credentials
		e.text(1, c.SecretID)
		e.text(2, c.Signature)
		e.text(3, c.ClientID)
		e.text(4, c.Method)
		return
	}
	if r.Cmd == StopWaiting {
		e.number(1, uint64(r.Waiting))
		return
	}
	e.text(1, r.Name)
	switch r.Cmd {
	case Send:
		e.text(r.bodiesField(), r.Body)
		e.sending(r)
	case BatchSend:
		e.texts(r.bodiesField(), r.Bodies)
		e.sending(r)
		for _, delay := range r.Delays {
			e.number(10102, uint64(delay))
		}
	case Receive:
		e.waiting(2, 3, r)
	case BatchReceive:
		e.number(2, uint64(r.Max))
		e.waiting(3, 4, r)
	case Delete:
		e.number(2, r.Handle)
	case BatchDelete:
		e.numbers(2, r.Handles)
	case ChangeVisibility:
		e.numbers(2, r.Handles)
		e.number(3, uint64(r.Lock))
		if r.Uncounted {
			e.number(4, 1)
		}
		if r.Retry {
			e.number(5, 1)
		}
	case DeadLetter:
		e.deadLetters(r)
	case Publish:
		e.text(r.bodiesField(), r.Body)
		e.labels(r)
	case BatchPublish:
		e.texts(r.bodiesField(), r.Bodies)
		e.labels(r)
	case OpenSession:
		e.number(2, r.Session.ID)
	case Confirm:
		for _, d := range r.Decisions {
			e.decision(2, d)
		}
	}
}

// sending writes delay_seconds (3), is_transaction (4), first_query_interval (5), session (10000) and the Fields.
func (e *encoder) sending(r *Request) {
	e.fields(r)
	if r.Delay > 0 {
		e.number(3, uint64(r.Delay))
	}
	if r.Prepared {
		e.number(4, 1)
		if r.FirstQuery > 0 {
			e.number(5, uint64(r.FirstQuery))
		}
	}
	e.session(r.Session)
}

func (e *encoder) session(s Session) {
	if s.ID == 0 {
		return
	}
	size := 4 + varintLen(s.ID) + varintLen(s.Epoch) + varintLen(s.Number) + varintLen(s.Acked)
	if s.Time != 0 {
		size += 1 + varintLen(s.Time)
	}
	e.head(10000, size)
	e.number(1, s.ID)
	e.number(2, s.Epoch)
	e.number(3, s.Number)
	e.number(4, s.Acked)
	if s.Time != 0 {
		e.number(5, s.Time)
	}
}

// deadLetters writes the handles and error texts. With a text for each handle, a server that would ignore the texts
// finds no handles.
func (e *encoder) deadLetters(r *Request) {
	if len(r.Reasons) > 0 {
		e.numbers(4, r.Handles)
		e.texts(5, r.Reasons)
		return
	}
	e.numbers(2, r.Handles)
	e.text(3, r.Reason)
}

// waiting writes poll_wait_seconds and visible_timeout, whose numbers differ between the two receives.
func (e *encoder) waiting(wait, lock int, r *Request) {
	if r.Wait >= 0 {
		e.number(wait, uint64(r.Wait))
	}
	if r.Lock > 0 {
		e.number(lock, uint64(r.Lock))
	}
}

// labels writes msgTags (3), routing_key (4), session (10000) and the Fields.
func (e *encoder) labels(r *Request) {
	e.texts(3, r.Tags)
	if r.RoutingKey != "" {
		e.text(4, r.RoutingKey)
	}
	e.session(r.Session)
	e.fields(r)
	if r.Unmatched {
		e.number(10110, 1)
	}
}

func (e *encoder) fields(r *Request) {
	for i := range r.Fields {
		e.texts(10001+i, r.Fields[i])
	}
}

// bodiesField returns the number of the field with the message bodies. A server that would ignore the delays or
// attributes of a request finds no bodies.
func (r *Request) bodiesField() int {
	if r.Session.Time != 0 {
		return 10120
	}
	if len(r.Delays) > 0 {
		return 10101
	}
	if r.Fields.HasAttributes() {
		return 10100
	}
	return 2
}

// decision writes a cmq_transaction_confirm_item: msg_id (1), state (2).
func (e *encoder) decision(field int, d Decision) {
	e.head(field, 2+varintLen(d.ID)+varintLen(uint64(d.State)))
	e.number(1, d.ID)
	e.number(2, uint64(d.State))
}

// encoder appends protobuf fields to b or, if counting is set, only adds their size to n. A body's length precedes it, so each body
// is counted first and then written.
type encoder struct {
	b        []byte
	n        int
	counting bool
}

// reserve makes room for n more bytes. It grows the buffer to a power of two, because append would grow a large buffer
// in many small steps, and copy it each time.
func (e *encoder) reserve(n int) {
	if need := len(e.b) + n; need > cap(e.b) {
		e.b = append(make([]byte, 0, 1<<bits.Len(uint(need-1))), e.b...)
	}
}

// tagged writes a tag followed by a varint.
func (e *encoder) tagged(tag, v uint64) {
	if e.counting {
		e.n += varintLen(tag) + varintLen(v)
	} else {
		e.b = binary.AppendUvarint(binary.AppendUvarint(e.b, tag), v)
	}
}

func (e *encoder) number(field int, v uint64) { e.tagged(uint64(field)<<3|kindVarint, v) }

func (e *encoder) numbers(field int, all []uint64) {
	for _, v := range all {
		e.number(field, v)
	}
}

// head writes tag and length of a field of n bytes.
func (e *encoder) head(field, n int) { e.tagged(uint64(field)<<3|kindBytes, uint64(n)) }

func (e *encoder) text(field int, s string) {
	e.head(field, len(s))
	if e.counting {
		e.n += len(s)
	} else {
		e.b = append(e.b, s...)
	}
}

func (e *encoder) texts(field int, all []string) {
	for _, s := range all {
		e.text(field, s)
	}
}

func varintLen(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }
