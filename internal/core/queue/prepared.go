package queue

import (
	"math"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// preparedEntry is one prepared message: it is stored, but has no position until it is committed. Its id gives its location, unless
// it was copied from another set.
type preparedEntry struct {
	id       api.MsgID
	bytes    uint32
	count    uint32 // queries so far
	interval int64  // between queries, in milliseconds; 0: the queue's interval
	next     int64  // see phase
	phase    phase
	origin   api.Origin
	copied   *copied // nil: it was prepared on this set
}

// copied holds the location and send time of a prepared message that came from another set. It is immutable.
type copied struct {
	index uint64
	slot  uint16
	sent  int64
}

// PreparedMessage is a prepared message with its location.
type PreparedMessage struct {
	ID    api.MsgID
	Index uint64
	Slot  uint16
	Bytes uint32
	Sent  int64 // when it was prepared; 0: at the time of the entry that stores it
}

func (h *preparedEntry) public() PreparedMessage {
	if c := h.copied; c != nil {
		return PreparedMessage{h.id, c.index, c.slot, h.bytes, c.sent}
	}
	return PreparedMessage{ID: h.id, Index: h.id.Index(), Slot: h.id.Slot(), Bytes: h.bytes}
}

// phase says what happens to a prepared message at the time preparedEntry.next.
type phase uint8

const (
	toAsk     phase = iota // a query is due, and is sent once a producer is connected
	lastWait               // the last query times out
	undecided              // nothing more happens; next is 0
)

// dueEntry is an index entry that orders prepared messages by the time of their next event.
type dueEntry struct {
	at int64
	id api.MsgID
}

func (m dueEntry) before(o dueEntry) bool { return m.at < o.at || m.at == o.at && m.id < o.id }

// prepared holds the messages that are neither committed nor rolled back. A shard allocates it only while there are any, and most
// queues never have any.
//
// Invariant: asks indexes the messages in phase toAsk, and waits those in lastWait. ends indexes all messages by
// undecidedAt, under the shard's policy.
type prepared struct {
	all    *sorted.Tree[preparedEntry]
	asks   *sorted.Tree[dueEntry]
	waits  *sorted.Tree[dueEntry]
	ends   *sorted.Tree[dueEntry]
	policy api.TransactionPolicy
}

// makePrepared returns s.prepared, and creates it if necessary.
func (s *Shard) makePrepared() *prepared {
	if s.prepared == nil {
		s.prepared = &prepared{
			all:    sorted.NewTree(func(a, b preparedEntry) bool { return a.id < b.id }),
			asks:   sorted.NewTree(dueEntry.before),
			waits:  sorted.NewTree(dueEntry.before),
			ends:   sorted.NewTree(dueEntry.before),
			policy: s.attributes.Value().Transaction,
		}
	}
	return s.prepared
}

func (p *prepared) len() int {
	if p == nil {
		return 0
	}
	return sorted.AsTree(p.all).Len()
}

func (p *prepared) put(h preparedEntry) {
	sorted.AsTree(p.all).Set(h)
	sorted.AsTree(p.ends).Set(p.end(&h))
	switch h.phase {
	case toAsk:
		sorted.AsTree(p.asks).Set(dueEntry{h.next, h.id})
	case lastWait:
		sorted.AsTree(p.waits).Set(dueEntry{h.next, h.id})
	}
}

func (p *prepared) take(id api.MsgID) (h preparedEntry, ok bool) {
	if p == nil {
		return h, false
	}
	if h, ok = sorted.AsTree(p.all).Delete(preparedEntry{id: id}); !ok {
		return h, false
	}
	sorted.AsTree(p.ends).Delete(p.end(&h))
	switch h.phase {
	case toAsk:
		sorted.AsTree(p.asks).Delete(dueEntry{h.next, id})
	case lastWait:
		sorted.AsTree(p.waits).Delete(dueEntry{h.next, id})
	}
	return h, true
}

// settle makes up to n messages undecided whose last query has timed out by now.
func (p *prepared) settle(now int64, n int) {
	if p == nil {
		return
	}
	for ; n > 0; n-- {
		w, ok := sorted.AsTree(p.waits).Min()
		if !ok || w.at > now {
			return
		}
		h, _ := p.take(w.id)
		h.phase, h.next = undecided, 0
		p.put(h)
	}
}

// Prepare stores messages that cannot be received until they are committed. Their ids begin at id, and bytes has their sizes. It
// stores all of them or none: the error is ErrTransaction if the queue is not transactional, and ErrHeapFull as for Send.
func (s *Shard) Prepare(now int64, id api.MsgID, bytes []uint32, interval int64, origin api.Origin) *api.Error {
	switch {
	case !s.attributes.Value().Transaction.On:
		return api.ErrTransaction
	case s.exceedsLimit(len(bytes)):
		return api.ErrHeapFull
	}
	s.events.Add(event.Event{Kind: event.Prepared, Lane: PreparedLane, Seq: uint64(id), N: uint64(len(bytes)), ID: id})
	for i, n := range bytes {
		p := s.makePrepared()
		h := preparedEntry{id: id + api.MsgID(i), bytes: n, interval: max(interval, 0), origin: origin}
		h.next = until(now, h.queryInterval(p.policy))
		p.put(h)
	}
	return nil
}

// Decide commits or rolls back a prepared message. A committed message gets the next position of the main lane, as if it had been
// sent now. If no prepared message has this id, the error is ErrAlreadyCommitted or ErrAlreadyRolledBack for a
// remembered decision, and otherwise ErrNotPrepared. For remember, see api.Decide.
func (s *Shard) Decide(
	now int64, id api.MsgID, commit, remember bool,
) (seq uint64, was PreparedMessage, err *api.Error) {
	h, ok := s.prepared.take(id)
	if !ok {
		return 0, was, s.decisions.refusal(id)
	}
	if remember {
		s.decisions = s.decisions.with(id, commit, h.count > 0 || h.next <= now)
	}
	if s.prepared.len() == 0 {
		s.prepared = nil
	}
	outcome := event.RolledBack
	if commit {
		outcome, seq = event.Left, s.appendToLane(0, 1)
	}
	s.report(outcome, run{lane: PreparedLane, seq: uint64(id), n: 1})
	return seq, h.public(), nil
}

// RecordQueries counts a query for each of these messages that is due for one at now, and appends the queries to out.
func (s *Shard) RecordQueries(now int64, ids []api.MsgID, out []api.Query) []api.Query {
	for _, id := range ids {
		h, ok := s.findPrepared(id)
		if !ok || h.phase != toAsk || h.next > now {
			continue
		}
		s.prepared.take(id)
		h.count++
		if int64(h.count) >= int64(s.attributes.Value().Transaction.MaxQueryCount) {
			h.phase = lastWait
		}
		h.next = until(now, h.queryInterval(s.prepared.policy))
		s.prepared.put(h)
		s.events.Add(event.Event{Kind: event.Queried, Lane: PreparedLane, Seq: uint64(id), N: 1, Count: uint32(h.count)})
		out = append(out, api.Query{ID: id, Count: int(h.count), Origin: h.origin})
	}
	return out
}

func (s *Shard) findPrepared(id api.MsgID) (preparedEntry, bool) {
	if s.prepared == nil {
		return preparedEntry{}, false
	}
	return sorted.AsTree(s.prepared.all).Get(preparedEntry{id: id})
}

// DueQueries visits the prepared messages that are due for a query at now, the longest overdue first, until yield returns false.
func (s *Shard) DueQueries(now int64, yield func(id api.MsgID, origin api.Origin) bool) {
	if s.prepared == nil {
		return
	}
	sorted.AsTree(s.prepared.asks).Scan(func(m dueEntry) bool {
		h, _ := s.findPrepared(m.id)
		return m.at <= now && yield(m.id, h.origin)
	})
}

// NextQuery returns the earliest time, possibly in the past, at which a prepared message is due for a query, or 0 if there is none.
func (s *Shard) NextQuery() int64 {
	if s.prepared == nil {
		return 0
	}
	m, _ := sorted.AsTree(s.prepared.asks).Min()
	return m.at
}

// PreparedCount counts the prepared messages.
func (s *Shard) PreparedCount() int64 { return int64(s.prepared.len()) }

// List appends to out the prepared messages with ids above after, in ascending order and as of now, until out has max entries. If
// undecided is true, it lists only undecided messages. Sent is set only for copied messages. The cost is linear in the messages
// scanned.
func (s *Shard) List(now int64, after api.MsgID, undecided bool, max int, out []api.Prepared) []api.Prepared {
	if s.prepared == nil || after == math.MaxUint64 {
		return out
	}
	sorted.AsTree(s.prepared.all).Ascend(preparedEntry{id: after + 1}, func(h preparedEntry) bool {
		if len(out) == max {
			return false
		}
		over := h.undecidedAt(s.prepared.policy) <= now
		if undecided && !over {
			return true
		}
		p := api.Prepared{ID: h.id, Bytes: int(h.bytes), Queries: int(h.count), Origin: h.origin}
		if h.copied != nil {
			p.Sent = time.UnixMilli(h.copied.sent)
		}
		if !over || h.phase == toAsk {
			p.Next = time.UnixMilli(h.next)
			p.Unasked = over
		}
		out = append(out, p)
		return true
	})
	return out
}

// EachPrepared visits the prepared messages in order of id, until yield returns false. Their bodies are still needed, but Live
// cannot report them because they have no positions.
func (s *Shard) EachPrepared(yield func(PreparedMessage) bool) {
	if s.prepared != nil {
		sorted.AsTree(s.prepared.all).Scan(func(h preparedEntry) bool { return yield(h.public()) })
	}
}

// freeze returns a copy for a snapshot.
func (p *prepared) freeze() *prepared {
	if p == nil {
		return nil
	}
	return &prepared{all: sorted.CopyTree(p.all)}
}

// appendPrepared appends the snapshot section for prepared messages.
func (s *Shard) appendPrepared(b []byte) []byte {
	b = appendNumbers(b, uint64(s.prepared.len()))
	if s.prepared == nil {
		return b
	}
	last := api.MsgID(0)
	sorted.AsTree(s.prepared.all).Scan(func(h preparedEntry) bool {
		b = appendNumbers(b, uint64(h.id-last), uint64(h.bytes), uint64(h.count), uint64(h.interval), uint64(h.next),
			uint64(h.phase), uint64(h.origin.Node), h.origin.Conn)
		last = h.id
		return true
	})
	return b
}

func (s *Shard) readPrepared(r *codec.Reader) {
	last := api.MsgID(0)
	for n := r.Count(8); n > 0; n-- {
		h := preparedEntry{
			id: last + api.MsgID(r.Uvarint()), bytes: readCount(r), count: readCount(r), interval: r.Int(), next: r.Int(),
			phase: phase(min(r.Uvarint(), 255)), origin: api.Origin{Node: api.NodeID(r.Uvarint()), Conn: r.Uvarint()},
		}
		if h.id <= last || h.interval < 0 || h.phase > undecided || h.next < 0 || (h.next == 0) != (h.phase == undecided) {
			r.Fail()
			return
		}
		s.makePrepared().put(h)
		last = h.id
	}
}
