package trace

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

// No key of a file leads to the attempts of a subscription, so the search reads all blocks, the newest first. It meets
// the parts of an attempt in this order: its result, the endpoint's response, the receive with its number, and the
// arrival of its message, which has the id.

// maxResultBlocks limits the blocks in which one search looks for results. It reads on for their other parts, up to
// maxBlocks.
const maxResultBlocks = maxBlocks / 4

// Attempts lists the attempts that q.Attempts selects. Like Find, it sees only sealed blocks.
func (x *Index) Attempts(q Query) api.AttemptList {
	s := attemptSearch{AttemptQuery: *q.Attempts, open: make(map[position]*openAttempts)}
	known := q.Applied // the events after this entry have been searched
	for _, p := range slices.Backward(x.list()) {
		p.To = min(p.To, q.Applied)
		if p.To <= p.From {
			continue
		}
		droppedEarly := p.isEmpty() && p.until > q.Now
		s.noteGap(p.To < known || droppedEarly)
		known = p.From
		if p.isEmpty() {
			continue
		}
		intact := x.read(p, s.newestFirst, func(block []byte) bool { return s.readBlock(p.Span, block) })
		s.noteGap(!intact)
		if s.isDone() {
			break
		}
	}
	s.noteGap(known > 0) // the oldest traces are missing, as after a restore
	return s.found
}

// attemptSearch collects attempts from events in reverse order.
type attemptSearch struct {
	api.AttemptQuery
	found  api.AttemptList
	open   map[position]*openAttempts
	closed bool // no further result is added
	blocks int  // number of blocks read
}

// openAttempts are the attempts at one position that lack their message's id.
type openAttempts struct {
	indexes      []int // in attemptSearch.found; not empty
	lacksReceive bool  // the last of them lacks its number and duration too
}

func (s *attemptSearch) isDone() bool { return (s.closed && len(s.open) == 0) || s.blocks >= maxBlocks }

func (s *attemptSearch) noteGap(isGap bool) {
	s.found.Incomplete = s.found.Incomplete || (isGap && !s.closed)
}

// newestFirst lists the blocks of a file that begin no later than s.Until. Each block starts with the index and the
// time of its first entry.
func (s *attemptSearch) newestFirst(f *file) (offsets []uint32) {
	for at := int64(0); at < f.table; {
		head := f.read(at, 4+1+2*binary.MaxVarintLen64)
		if f.err != nil {
			break
		}
		_, indexBytes := binary.Uvarint(head[5:])
		if first, _ := binary.Varint(head[5+max(indexBytes, 0):]); s.Until != 0 && first > s.Until {
			break
		}
		offsets = append(offsets, uint32(at))
		at += 4 + int64(binary.LittleEndian.Uint32(head)) + checkSize
	}
	slices.Reverse(offsets)
	return offsets
}

// readBlock reports whether the search continues.
func (s *attemptSearch) readBlock(within Span, block []byte) bool {
	var records []record
	var begins int64
	_ = decode(block, func(r *record) { // its checksum has been verified
		if !within.has(r.index) || (s.Until != 0 && r.time > s.Until) {
			return
		}
		if begins == 0 {
			begins = r.time
		}
		if r.Shard == s.Shard {
			records = append(records, *r)
		}
	})
	if begins == 0 {
		return true
	}
	for i := range slices.Backward(records) {
		s.add(&records[i])
	}
	s.blocks++
	switch {
	case s.closed:
	case begins < s.Since:
		s.closed = true
	case s.blocks >= maxResultBlocks:
		s.closed = true
		s.found.Stopped = begins
	}
	return !s.isDone()
}

func (s *attemptSearch) add(r *record) {
	switch r.Kind {
	case event.Deleted, event.LockChanged, event.LockEnded, event.Released, event.Failed:
		if result, reported := r.By.PushResult(); reported && s.Outcome.Selects(result.Accepted) {
			for n := r.N; n > 0; n-- {
				s.addResult(position{r.Shard, r.Lane, r.Seq + n - 1}, r.time, result)
			}
		}
	case event.HandlerFailed:
		s.eachOpen(r, func(_ position, o *openAttempts) {
			if o.lacksReceive {
				s.last(o).Response = r.Text
			}
		})
	case event.Received:
		s.eachOpen(r, func(_ position, o *openAttempts) {
			if a := s.last(o); o.lacksReceive {
				a.Number = int(r.Count)
				a.Took = max(a.Time-r.time, 0)
				o.lacksReceive = false
			}
		})
	default:
		if r.Kind.Places() {
			s.eachOpen(r, func(p position, o *openAttempts) {
				for _, i := range o.indexes {
					s.found.Attempts[i].ID = r.ID + api.MsgID(p.seq-r.Seq)
				}
				delete(s.open, p)
			})
		}
	}
}

func (s *attemptSearch) last(o *openAttempts) *api.PushAttempt {
	return &s.found.Attempts[o.indexes[len(o.indexes)-1]]
}

func (s *attemptSearch) addResult(p position, time int64, result api.PushResult) {
	o := s.open[p]
	switch {
	case s.closed || time < s.Since:
		return
	case o != nil && o.lacksReceive: // the same result was logged again
		return
	case len(s.found.Attempts) >= s.Max:
		s.closed = true
		s.found.Stopped = time
		return
	case o == nil:
		o = new(openAttempts)
		s.open[p] = o
	}
	o.indexes = append(o.indexes, len(s.found.Attempts))
	o.lacksReceive = true
	attempt := api.PushAttempt{Time: time, Accepted: result.Accepted, Answer: result.Answer}
	s.found.Attempts = append(s.found.Attempts, attempt)
}

// eachOpen visits the open positions of an event, in no particular order.
func (s *attemptSearch) eachOpen(r *record, visit func(position, *openAttempts)) {
	if r.N > uint64(len(s.open)) {
		for p, o := range s.open {
			if p.lane == r.Lane && p.seq-r.Seq < r.N {
				visit(p, o)
			}
		}
		return
	}
	for n := range r.N {
		p := position{r.Shard, r.Lane, r.Seq + n}
		if o := s.open[p]; o != nil {
			visit(p, o)
		}
	}
}

// PageOfAttempts merges the lists of several sets into the page that begins at a position. Each list must have been
// asked for limit + from.Skip attempts, and the lists must have the same order for each page.
func PageOfAttempts(lists []api.AttemptList, from api.AttemptPosition, limit int) (page api.AttemptPage) {
	var all []api.PushAttempt
	stopped := int64(0)
	for _, list := range lists {
		all = append(all, list.Attempts...)
		stopped = max(stopped, list.Stopped)
		page.Incomplete = page.Incomplete || list.Incomplete
	}
	slices.SortStableFunc(all, func(a, b api.PushAttempt) int { return cmp.Compare(b.Time, a.Time) })
	all = slices.DeleteFunc(all, func(a api.PushAttempt) bool { return a.Time < stopped })
	first := 0
	for first < min(from.Skip, len(all)) && all[first].Time == from.Until {
		first++
	}
	end := min(first+limit, len(all))
	page.Attempts = all[first:end]
	page.Next.Until = stopped
	if end < len(all) {
		page.Next.Until = all[end].Time
	}
	for _, a := range all[:end] {
		if a.Time == page.Next.Until {
			page.Next.Skip++
		}
	}
	return page
}
