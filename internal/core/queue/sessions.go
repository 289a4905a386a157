package queue

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// Limits of producer sessions.
const (
	// window is the number of requests that a session may have outstanding. The shard keeps that many results.
	window = 1024
	// maxSessions is the number of sessions that a shard keeps; the least recently used is evicted. At 40 bytes per
	// unacknowledged result, a shard holds at most 40 MiB, and usually a thousandth of that.
	maxSessions = 1024
)

// sessions holds the opened sessions of a shard: the results of recent sends, so that a retried send is stored once.
// It is allocated when the first session is opened.
//
// Epochs are never reused. A request of a session that was evicted or taken over is therefore always recognized, and never mistaken
// for a new request.
type sessions struct {
	list   []session // by id
	opened uint64    // epoch of the newest session
	uses   uint64    // counts all uses of sessions; the clock for eviction
}

type session struct {
	id    uint64
	epoch uint64
	used  uint64 // value of sessions.uses at its last use
	results
}

// results holds the results of a session's recent requests.
type results struct {
	low  uint64 // the results of requests below it are forgotten
	done []sent // requests from low on, by number
}

// sent is the result of a stored request: its messages are in n slots of the log entry at index.
type sent struct {
	number uint64
	index  uint64
	set    api.SetID // 0: the shard's own set
	slot   uint16
	n      uint16

	unmatched string // see Sent
}

func (t *sessions) find(id uint64) (int, bool) {
	return slices.BinarySearchFunc(t.list, id, func(s session, id uint64) int { return cmp.Compare(s.id, id) })
}

// OpenSession opens a session, or takes over the session with this id, and returns its epoch. Requests with an older epoch are
// refused from now on.
func (s *Shard) OpenSession(id uint64) (epoch uint64) {
	s.advanceSessionEpoch(1)
	t := s.sessions
	i, found := t.find(id)
	if !found {
		if len(t.list) >= maxSessions {
			t.evict()
			i, _ = t.find(id)
		}
		t.list = slices.Insert(t.list, i, session{id: id})
	}
	t.uses++
	t.list[i] = session{id: id, epoch: t.opened, used: t.uses, results: results{low: 1}}
	return t.opened
}

// advanceSessionEpoch uses up n epochs.
func (s *Shard) advanceSessionEpoch(n uint64) {
	if s.sessions == nil {
		s.sessions = new(sessions)
	}
	s.sessions.opened = max(s.sessions.opened, api.FirstSessionEpoch(s.ordinal)+s.epochBase) + n
}

// evict drops the least recently used session.
func (t *sessions) evict() {
	oldest := 0
	for i := range t.list {
		if t.list[i].used < t.list[oldest].used {
			oldest = i
		}
	}
	t.list = slices.Delete(t.list, oldest, oldest+1)
}

// Sent is the result of a send: its messages are in N slots, from Slot on, of the log entry at Index.
type Sent struct {
	Set   api.SetID // 0: the shard's own set
	Index uint64
	Slot  uint16
	N     int

	// Unmatched has a bit for each message of a publish that was reported as unmatched, from the lowest bit of the
	// first byte on. It is empty if there is none.
	Unmatched string
}

// LookupRequest looks up a request of a session. If known is true, the request was already stored and answer is its result. The
// error is ErrSession if there is no such session, and ErrRequestOld if the result may have been forgotten.
// For a timed session, ErrSessionForgotten takes the place of ErrSession.
func (s *Shard) LookupRequest(of api.Session) (answer Sent, known bool, err *api.Error) {
	if of.Timed() {
		return s.timed.lookup(of)
	}
	e := s.session(of)
	if e == nil {
		return Sent{}, false, api.ErrSession
	}
	s.sessions.uses++
	e.used = s.sessions.uses
	e.advance(of)
	return e.lookup(of.Number)
}

// advance forgets the results that a request acknowledges, or that are outside its window.
func (e *results) advance(of api.Session) {
	e.raise(min(of.Acked, of.Number))
	if of.Number >= window {
		e.raise(of.Number - window + 1)
	}
}

func (e *results) lookup(number uint64) (answer Sent, known bool, err *api.Error) {
	if number < e.low {
		return Sent{}, false, api.ErrRequestOld
	}
	at, known := e.find(number)
	if known {
		d := &e.done[at]
		answer = Sent{d.set, d.index, d.slot, int(d.n), d.unmatched}
	}
	return answer, known, nil
}

// session returns the session with this id, or nil if there is none or its epoch differs.
func (s *Shard) session(of api.Session) *session {
	if s.sessions == nil {
		return nil
	}
	i, found := s.sessions.find(of.ID)
	if !found || s.sessions.list[i].epoch != of.Epoch {
		return nil
	}
	return &s.sessions.list[i]
}

// RecordRequest records the result of a request that LookupRequest did not know.
func (s *Shard) RecordRequest(of api.Session, a Sent) {
	if of.Timed() {
		s.makeTimed().record(of, a)
		return
	}
	e := s.session(of)
	at, _ := e.find(of.Number)
	if at < len(e.done) {
		e.done = slices.Clone(e.done) // a frozen copy may share the slice, so only appending is safe in place
	}
	e.done = slices.Insert(e.done, at, sent{of.Number, a.Index, a.Set, a.Slot, uint16(a.N), ""})
}

func (s *Shard) makeTimed() *timedSessions {
	if s.timed == nil {
		s.timed = new(timedSessions)
	}
	return s.timed
}

func (e *results) find(number uint64) (int, bool) {
	return slices.BinarySearchFunc(e.done, number, func(d sent, number uint64) int { return cmp.Compare(d.number, number) })
}

// raise forgets the results of requests below low.
func (e *results) raise(low uint64) {
	if low <= e.low {
		return
	}
	e.low = low
	if at, _ := e.find(low); at == len(e.done) {
		e.done = nil
	} else {
		e.done = e.done[at:]
	}
}

// weight returns the number of entries that the sessions have in a snapshot.
func (t *sessions) weight() (n int) {
	if t == nil {
		return 0
	}
	for i := range t.list {
		n += 1 + len(t.list[i].done)
	}
	return n
}

// freeze returns a copy for a snapshot.
func (t *sessions) freeze() *sessions {
	if t == nil {
		return nil
	}
	return &sessions{list: slices.Clone(t.list), opened: t.opened, uses: t.uses}
}

// numbers returns the counters that summarize the sessions.
func (t *sessions) numbers() (opened, uses uint64) {
	if t == nil {
		return 0, 0
	}
	return t.opened, t.uses
}

// indexBits is the width of a log index. The snapshot stores a result's set in the bits above it.
const indexBits = 40

// appendSessions appends the snapshot section for sessions.
func (s *Shard) appendSessions(b []byte) []byte {
	b = s.timed.append(b)
	t := s.sessions
	if t == nil {
		return appendNumbers(b, 0)
	}
	b = appendNumbers(b, t.opened, t.uses, uint64(len(t.list)))
	last := uint64(0)
	for i := range t.list {
		e := &t.list[i]
		b = e.appendResults(appendNumbers(b, e.id-last, e.epoch, e.used))
		last = e.id
	}
	return b
}

func (e *results) appendResults(b []byte) []byte {
	b = appendNumbers(b, e.low, uint64(len(e.done)))
	number := uint64(0)
	for _, d := range e.done {
		b = appendNumbers(b, d.number-number, d.index|uint64(d.set)<<indexBits, uint64(d.slot), uint64(d.n))
		number = d.number
	}
	return b
}

func (s *Shard) readSessions(r *codec.Reader) {
	opened := r.Uvarint()
	if opened == hasTimedSessions {
		s.timed = readTimedSessions(r)
		opened = r.Uvarint()
	}
	if opened == 0 {
		return
	}
	t := &sessions{opened: opened, uses: r.Uvarint()}
	last := uint64(0)
	for n := r.Count(5); n > 0; n-- {
		e := session{id: last + r.Uvarint(), epoch: r.Uvarint(), used: r.Uvarint()}
		e.readResults(r)
		if len(t.list) > 0 && e.id <= last || len(t.list) == maxSessions || e.epoch == 0 || e.epoch > t.opened || e.used > t.uses || e.low == 0 {
			r.Fail()
			return
		}
		t.list = append(t.list, e)
		last = e.id
	}
	s.sessions = t
}

func (e *results) readResults(r *codec.Reader) {
	e.low = r.Uvarint()
	last := e.low - 1
	number := uint64(0)
	for n := r.Count(4); n > 0; n-- {
		number += r.Uvarint()
		entry := r.UpTo(uint64(api.MaxSetID)<<indexBits | api.MaxIndex)
		d := sent{number: number, index: entry & api.MaxIndex, set: api.SetID(entry >> indexBits), slot: readUint16(r), n: readUint16(r)}
		if d.number <= last || len(e.done) == window {
			r.Fail()
			return
		}
		e.done = append(e.done, d)
		last = d.number
	}
}

func readUint16(r *codec.Reader) uint16 {
	v := r.Uvarint()
	if v > 1<<16-1 {
		r.Fail()
	}
	return uint16(v)
}
