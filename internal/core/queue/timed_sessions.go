package queue

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// Limits of timed sessions. They are rules of the state machine.
const (
	// sessionLifetime is how long a shard that is below its limits remembers a request, in milliseconds. It forgets an
	// idle session after at most twice that time, when it stores a request of another session.
	sessionLifetime = uint64(10 * time.Minute / time.Millisecond)
	// At either limit a shard forgets the quarter of its sessions that have been idle longest. The others are enough
	// for 800 new producers a second to repeat a request after 30 s. A session takes 48 bytes and a result 40.
	maxTimedSessions = 1 << 15
	maxTimedResults  = 1 << 18
)

// timedSessions holds the sessions that begin with their first request; see api.Session. The shard reads no clock for
// them, so wrong clocks can make it refuse a request, but never store one twice.
//
// Invariant: a request that the shard has stored has its result in list, or a number below its session's low, or a time
// of at most horizon.
type timedSessions struct {
	list    []timedSession // by id
	horizon uint64         // never falls
	results int            // in all sessions
}

type timedSession struct {
	id     uint64
	newest uint64 // the highest time of its stored requests; above horizon
	results
}

func (t *timedSessions) find(id uint64) (int, bool) {
	return slices.BinarySearchFunc(t.list, id, func(s timedSession, id uint64) int { return cmp.Compare(s.id, id) })
}

// lookup is LookupRequest for a timed session. It changes nothing. t may be nil.
func (t *timedSessions) lookup(of api.Session) (answer Sent, known bool, err *api.Error) {
	if t == nil {
		return Sent{}, false, nil
	}
	if i, found := t.find(of.ID); found {
		answer, known, err = t.list[i].lookup(of.Number)
	}
	if !known && err == nil && of.Time <= t.horizon {
		err = api.ErrSessionForgotten
	}
	return answer, known, err
}

// record is RecordRequest for a timed session.
func (t *timedSessions) record(of api.Session, a Sent) {
	i, found := t.find(of.ID)
	if !found {
		t.list = slices.Insert(t.list, i, timedSession{id: of.ID, results: results{low: 1}})
	}
	e := &t.list[i]
	before := len(e.done)
	e.newest = max(e.newest, of.Time)
	e.advance(of)
	e.add(sent{of.Number, a.Index, a.Set, a.Slot, uint16(a.N), a.Unmatched})
	t.results += len(e.done) - before
	if of.Time > t.horizon && of.Time-t.horizon > 2*sessionLifetime {
		t.forgetUpTo(of.Time - sessionLifetime)
	} else if e.newest <= t.horizon { // an earlier request of the same operation has raised the horizon
		t.forgetUpTo(t.horizon)
	}
	t.keepLimits()
}

// add records a result, unless it is there already or may be forgotten.
func (e *timedSession) add(d sent) {
	if at, known := e.find(d.number); !known && d.number >= e.low {
		e.done = slices.Insert(e.done, at, d)
	}
}

func (t *timedSessions) keepLimits() {
	for len(t.list) > maxTimedSessions || t.results > maxTimedResults {
		times := make([]uint64, len(t.list))
		for i := range t.list {
			times[i] = t.list[i].newest
		}
		slices.Sort(times)
		t.forgetUpTo(times[len(times)/4])
	}
}

// forgetUpTo raises the horizon, and drops the sessions that have no request after it.
func (t *timedSessions) forgetUpTo(horizon uint64) {
	t.horizon = max(t.horizon, horizon)
	t.list = slices.DeleteFunc(t.list, func(e timedSession) bool { return e.newest <= t.horizon })
	if len(t.list) < cap(t.list)/4 {
		t.list = append([]timedSession(nil), t.list...)
	}
	t.results = 0
	for i := range t.list {
		t.results += len(t.list[i].done)
	}
}

// inherit adds all that a parent shard knows. The requests of one session have different keys, so every child needs
// every session.
func (t *timedSessions) inherit(parent *timedSessions) {
	all := slices.Concat(t.list, parent.list)
	slices.SortStableFunc(all, func(a, b timedSession) int { return cmp.Compare(a.id, b.id) })
	t.list = all[:0]
	for _, e := range all {
		if len(t.list) == 0 || t.list[len(t.list)-1].id != e.id {
			t.list = append(t.list, e)
			continue
		}
		own := &t.list[len(t.list)-1]
		own.newest = max(own.newest, e.newest)
		own.raise(e.low)
		for _, d := range e.done {
			own.add(d)
		}
	}
	clear(all[len(t.list):])
	t.forgetUpTo(parent.horizon)
	t.keepLimits()
}

// setOrigin is sessions.setOrigin. t may be nil.
func (t *timedSessions) setOrigin(set api.SetID) {
	for i := 0; t != nil && i < len(t.list); i++ {
		t.list[i].setOrigin(set)
	}
}

// weight returns the number of entries in a snapshot. t may be nil.
func (t *timedSessions) weight() int {
	if t == nil {
		return 0
	}
	return len(t.list) + t.results
}

// number summarizes the sessions. t may be nil.
func (t *timedSessions) number() uint64 {
	if t == nil {
		return 0
	}
	return t.horizon + uint64(t.weight())<<44
}

// freeze returns a copy for a snapshot. It copies the results too, because requests often arrive out of order, and are
// then inserted in place. t may be nil.
func (t *timedSessions) freeze() *timedSessions {
	if t == nil {
		return nil
	}
	c := &timedSessions{slices.Clone(t.list), t.horizon, t.results}
	all := make([]sent, 0, t.results)
	for i := range c.list {
		start := len(all)
		all = append(all, c.list[i].done...)
		c.list[i].done = all[start:len(all):len(all)]
	}
	return c
}

// hasTimedSessions stands in place of the first number of a snapshot's section for sessions, from level 10 on. That
// section then follows this one:
//
//	hasTimedSessions, horizon, n, n × (id - previous, newest - horizon, low, results as in an opened session,
//	                                   for each result: length and bytes of Sent.Unmatched)
const hasTimedSessions = math.MaxUint64

// append appends that section, unless t is nil.
func (t *timedSessions) append(b []byte) []byte {
	if t == nil {
		return b
	}
	b = appendNumbers(b, hasTimedSessions, t.horizon, uint64(len(t.list)))
	last := uint64(0)
	for i := range t.list {
		e := &t.list[i]
		b = e.appendResults(appendNumbers(b, e.id-last, e.newest-t.horizon))
		for _, d := range e.done {
			b = codec.AppendText(b, d.unmatched)
		}
		last = e.id
	}
	return b
}

func readTimedSessions(r *codec.Reader) *timedSessions {
	t := &timedSessions{horizon: r.Uvarint()}
	last := uint64(0)
	for n := r.Count(4); n > 0; n-- {
		e := timedSession{id: last + r.Uvarint(), newest: t.horizon + r.Uvarint()}
		e.readResults(r)
		for i := range e.done {
			e.done[i].unmatched = r.Text()
		}
		t.results += len(e.done)
		tooMany := len(t.list) == maxTimedSessions || t.results > maxTimedResults
		if r.Bad() || tooMany || e.id <= last || e.newest <= t.horizon || e.low == 0 {
			r.Fail()
			return nil
		}
		t.list = append(t.list, e)
		last = e.id
	}
	return t
}
