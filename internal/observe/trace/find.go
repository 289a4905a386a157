package trace

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// maxBlocks limits the blocks read from files for one message: about one second of work.
const maxBlocks = 8192

// Query asks for the trace of a message in one set.
type Query struct {
	ID  api.MsgID
	Set api.SetID // the set whose index is searched
	// Applied is the last entry to consider. Now is the time, as shown to users, at which that entry was the last applied one.
	Applied uint64
	Now     int64
	// Nodes lists the nodes whose log has an entry.
	Nodes func(index uint64) []api.NodeID

	Attempts *api.AttemptQuery // if it is set, the query is for Index.Attempts, and has no ID
}

// Find returns the events of a message in this set. It sees only sealed blocks.
func (x *Index) Find(q Query) Findings {
	s := search{filter: newFilter(&q)}
	known := uint64(0) // all events up to this entry have been searched
	if q.ID.Set() == q.Set {
		known = max(q.ID.Index(), 1) - 1
	}
	for _, p := range x.list() {
		p.To = min(p.To, q.Applied)
		if p.To <= max(known, p.From) {
			continue
		}
		s.markMissing(Span{known, p.From})
		if p.isEmpty() && p.until > q.Now { // its events were dropped early to free space
			s.markMissing(p.Span)
		}
		if err := x.search(&s, p); err != nil {
			s.markMissing(p.Span)
			x.Scrub(p.From) // the file may only have expired meanwhile
		}
		known = p.To
	}
	s.markMissing(Span{known, q.Applied})
	return s.found
}

// search feeds the parts of an index to a filter, in order.
type search struct {
	*filter
	blocks int // number of blocks read from files
}

// markMissing records that the events of some entries are unavailable. Every query goes to every set, so a gap counts only in the
// set where the message was created or has been seen.
func (s *search) markMissing(entries Span) {
	s.found.Unrecorded = s.found.Unrecorded || s.ID.Set() == s.Set && entries.has(s.ID.Index())
	s.found.Incomplete = s.found.Incomplete || s.found.Unrecorded || entries.From < entries.To && len(s.shards) > 0
}

func (x *Index) search(s *search, p part) error {
	switch {
	case !p.saved():
		return s.readBlock(p.Span, p.block)
	case p.isEmpty():
		return nil
	}
	return x.withFile(p.From, func(f *file) error {
		if f.last < p.To {
			return errDamaged
		}
		return s.readFile(p.Span, f)
	})
}

// readFile reads the blocks listed under the filter's keys. Each block may give the message a new position, which adds keys.
func (s *search) readFile(within Span, f *file) error {
	var offsets []uint32
	for looked, next := 0, uint32(0); ; offsets = offsets[1:] {
		if looked < len(s.keys) {
			for _, k := range s.keys[looked:] {
				offsets = f.appendOffsets(offsets, k, next)
			}
			slices.Sort(offsets)
			offsets, looked = slices.Compact(offsets), len(s.keys)
		}
		if len(offsets) == 0 || f.err != nil {
			return f.err
		}
		s.blocks++
		if s.blocks > maxBlocks {
			s.found.Incomplete = true
			return nil
		}
		if err := s.readBlock(within, f.block(offsets[0])); err != nil {
			return err
		}
		next = offsets[0] + 1
	}
}

func (s *search) readBlock(within Span, block []byte) error {
	return decode(block, func(r *record) {
		if within.has(r.index) {
			s.add(r)
		}
	})
}
