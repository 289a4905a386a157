package broker

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// The reference model's prepared messages: a list that every query scans.

func (s *modelShard) prepare(now int64, c *api.Prepare, first uint16) *api.Error {
	if !s.a.Transaction.On {
		return api.ErrTransaction
	}
	if max := s.a.MaxMsgHeapNum; max > 0 && int64(s.heap()+len(c.Bodies)) > max {
		return api.ErrHeapFull
	}
	for i, body := range c.Bodies {
		m := &modelPrepared{id: api.NewMsgID(3, s.index, first+uint16(i)), bytes: uint32(len(body)), interval: c.Interval.Milliseconds(), origin: c.Origin}
		m.next = now + s.pause(m)
		s.prepared = append(s.prepared, m)
	}
	return nil
}

func (m *modelPrepared) half() PreparedMessage {
	return PreparedMessage{ID: m.id, Index: m.id.Index(), Slot: m.id.Slot(), Bytes: m.bytes}
}

// pause is the time between two queries.
func (s *modelShard) pause(m *modelPrepared) int64 {
	if m.interval > 0 {
		return m.interval
	}
	return max(s.a.Transaction.FirstQueryInterval.Milliseconds(), 1)
}

func (s *modelShard) find(id api.MsgID) *modelPrepared {
	for _, m := range s.prepared {
		if m.id == id {
			return m
		}
	}
	return nil
}

func (s *modelShard) decide(c *api.Decide, r *Result) (placed []Placed) {
	for _, d := range c.Decisions {
		m := s.find(d.ID)
		if m == nil {
			r.Errors = append(r.Errors, s.earlierDecision(d.ID))
			continue
		}
		if c.Remember {
			s.decided = append(s.decided, d)
		}
		r.Errors = append(r.Errors, nil)
		s.prepared = slices.DeleteFunc(s.prepared, func(o *modelPrepared) bool { return o == m })
		if d.Commit {
			p := s.place(0, d.ID.Slot(), 1)[0]
			p.Index, p.Bytes, p.id = d.ID.Index(), m.bytes, d.ID
			placed = append(placed, p)
		}
	}
	return placed
}

func (s *modelShard) earlierDecision(id api.MsgID) *api.Error {
	switch {
	case slices.Contains(s.decided, api.Decision{ID: id, Commit: true}):
		return api.ErrAlreadyCommitted
	case slices.Contains(s.decided, api.Decision{ID: id}):
		return api.ErrAlreadyRolledBack
	}
	return api.ErrNotPrepared
}

// undecidedAt returns when the message's last query times out if each remaining query is sent on time.
func (s *modelShard) undecidedAt(m *modelPrepared) int64 {
	at := m.next
	for count, last := m.count, m.last; !last; last = count >= s.a.Transaction.MaxQueryCount {
		count++
		at += s.pause(m)
	}
	return at
}

func (s *modelShard) ask(now int64, ids []api.MsgID) (list []api.Query) {
	for _, id := range ids {
		m := s.find(id)
		if m == nil || m.last || m.next > now {
			continue
		}
		m.count++
		m.next, m.last = now+s.pause(m), m.count >= s.a.Transaction.MaxQueryCount
		list = append(list, api.Query{ID: id, Count: m.count, Origin: m.origin})
	}
	return list
}

// undecided counts the messages whose last query has timed out, or would have.
func (s *modelShard) undecided(now int64) (n int64) {
	for _, m := range s.prepared {
		if s.undecidedAt(m) <= now {
			n++
		}
	}
	return n
}

// list returns the prepared messages as an operator sees them.
func (s *modelShard) list(now int64, after api.MsgID, undecided bool, limit int) (list []api.Prepared) {
	for _, m := range s.prepared {
		over := s.undecidedAt(m) <= now
		if m.id <= after || undecided && !over || len(list) == limit {
			continue
		}
		p := api.Prepared{ID: m.id, Bytes: int(m.bytes), Queries: m.count, Origin: m.origin}
		if !m.last || m.next > now {
			p.Next = time.UnixMilli(m.next)
			p.Unasked = over
		}
		list = append(list, p)
	}
	return list
}

// due lists the messages that are due for a query at now, the longest overdue first.
func (s *modelShard) due(now int64) (ids []api.MsgID) {
	list := slices.Clone(s.prepared)
	slices.SortStableFunc(list, func(a, b *modelPrepared) int { return int(a.next - b.next) })
	for _, m := range list {
		if !m.last && m.next <= now {
			ids = append(ids, m.id)
		}
	}
	return ids
}

func (s *modelShard) nextQuery() (at int64) {
	for _, m := range s.prepared {
		if !m.last && (at == 0 || m.next < at) {
			at = m.next
		}
	}
	return at
}

func (s *modelShard) nextUndecided(now int64) (at int64) {
	for _, m := range s.prepared {
		if end := s.undecidedAt(m); end > now && (at == 0 || end < at) {
			at = end
		}
	}
	return at
}
