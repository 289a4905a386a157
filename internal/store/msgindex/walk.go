package msgindex

import (
	"errors"
	"iter"
	"sort"
)

func (f *Frozen) walker(throttle func(int) error) *reader {
	if f.merged == nil {
		panic("BUG: references are walked that were not merged")
	}
	return &reader{l: f.l, v: f.merged, throttle: throttle, scan: true}
}

// FrozenView returns a Frozen for calling Weigh and Each on the map's current snapshot, without the runs added since. It is for a
// map that was opened only to find the messages that a snapshot needs. It must not be installed.
func (l *Log) FrozenView() *Frozen { return &Frozen{l: l, merged: l.current()} }

// Weigh estimates how the live bytes are distributed over the Raft log. It calls out with ranges of entries [lo, hi) and their
// approximate live bytes. Every entry with a live message is in one of the ranges. Weigh does not read chunks that are entirely
// live. For delayed lanes, it scales each level's histogram by the share of runs that the Merge estimated as needed. Call it after
// Merge.
func (f *Frozen) Weigh(live Live, throttle func(bytes int) error, out func(lo, hi, bytes uint64)) error {
	r := f.walker(throttle)
	err := live.Shards(func(shard uint64, lanes iter.Seq[[]Span]) error {
		m := f.merged.lane(shard)
		if m == nil {
			return nil
		}
		for spans := range lanes {
			if spans[0].Lane != 0 { // the main lane comes first
				break
			}
			return weighLane(r, m, spans, out)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, lv := range f.merged.levels {
		for i, bytes := range lv.bytes {
			if bytes > 0 {
				lo := (lv.base + uint64(i)) << lv.shift
				out(lo, lo+1<<lv.shift, share(bytes, lv.live, lv.runs))
			}
		}
	}
	return nil
}

// share returns bytes * part / whole without overflow, and at least 1.
func share(bytes, part, whole uint64) uint64 {
	if part >= whole {
		return bytes
	}
	return max(1, uint64(float64(bytes)*float64(part)/float64(whole)))
}

// weighLane is Weigh for one main lane. It treats an unreadable chunk as entirely live.
func weighLane(r *reader, m *mainLane, all []Span, out func(lo, hi, bytes uint64)) error {
	for i := range m.chunks {
		c := &m.chunks[i]
		spans := overlapping(all, c.seq, c.end())
		if len(spans) == 0 {
			continue
		}
		whole := spans[0].Lo <= c.seq && spans[0].Hi >= c.end()
		if !whole {
			runs, err := r.chunk(m, i)
			if err == nil {
				weighRuns(r, runs, spans, out)
				continue
			}
			if !isDamage(err) {
				return err
			}
		}
		out(c.index, c.last()+1, c.bytes)
	}
	return nil
}

func weighRuns(in *reader, runs []Run, spans []Span, out func(lo, hi, bytes uint64)) {
	var lo, hi, bytes uint64
	in.clip(runs, spans, func(r Run) error {
		if hi == 0 {
			lo = r.Index
		}
		lo, hi = min(lo, r.Index), max(hi, r.Index+1)
		bytes += uint64(r.Bytes)
		return nil
	})
	if hi > 0 {
		out(lo, hi, bytes)
	}
}

// clip calls f for the parts of the runs that lie in the spans. It visits only the spans near the runs, because a lane
// may have millions.
func (r *reader) clip(runs []Run, spans []Span, f func(Run) error) error {
	if len(runs) == 0 {
		return nil
	}
	spans = overlapping(spans, runs[0].Seq, runs[len(runs)-1].end())
	r.l.visitedSpans.Add(uint64(len(spans)))
	for _, s := range spans {
		for runs = from(runs, s.Lo); len(runs) > 0 && runs[0].Seq < s.Hi; runs = runs[1:] {
			if err := f(runs[0].slice(s.Lo, s.Hi)); err != nil {
				return err
			}
			if runs[0].end() > s.Hi { // the next span may begin in the same run
				break
			}
		}
	}
	return nil
}

// Each calls out for the live runs in the entries [lo, hi), sorted by shard, lane and position. It skips damaged references and then
// returns a *PartialError. Call it after Merge.
func (f *Frozen) Each(live Live, lo, hi uint64, throttle func(bytes int) error, out func(k Key, r Run) error) error {
	r := f.walker(throttle)
	e := liveWalker{r: r, lo: lo, hi: hi, out: out}
	for _, lv := range f.merged.levels {
		e.cursors = append(e.cursors, &cursor{r: r.scanner(), lv: lv})
	}
	err := live.Shards(func(shard uint64, lanes iter.Seq[[]Span]) error {
		for spans := range lanes {
			if err := e.lane(Key{Shard: shard, Lane: spans[0].Lane}, spans); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil && len(e.partial.Damage) > 0 {
		err = &e.partial
	}
	return err
}

type liveWalker struct {
	r       *reader
	lo, hi  uint64
	cursors []*cursor
	out     func(Key, Run) error
	partial PartialError
}

func (e *liveWalker) lane(k Key, spans []Span) error {
	if k.Lane == 0 {
		return e.main(k, spans)
	}
	for _, c := range e.cursors {
		skip := func(b *entry) bool { return b.index >= e.hi || b.last() < e.lo }
		err := c.lane(k, skip, func(runs []Run, b *entry, damage *DamageError) error {
			if damage == nil {
				return e.emit(k, runs, spans)
			}
			if len(overlapping(spans, damage.Lo, damage.Hi)) > 0 {
				e.partial.add(damage, b.index, b.last()+1)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (e *liveWalker) main(k Key, spans []Span) error {
	m := e.r.v.lane(k.Shard)
	if m == nil {
		return nil
	}
	for i := m.at(spans[0].Lo); i < len(m.chunks); i++ {
		c := &m.chunks[i]
		if c.index >= e.hi || c.last() < e.lo || len(overlapping(spans, c.seq, c.end())) == 0 {
			continue
		}
		runs, err := e.r.chunk(m, i)
		if damage, ok := errors.AsType[*DamageError](err); ok {
			e.partial.add(damage, c.index, c.last()+1)
			continue
		}
		if err == nil {
			err = e.emit(k, runs, spans)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// overlapping returns the spans that have a position in [lo, hi).
func overlapping(spans []Span, lo, hi uint64) []Span {
	spans = spans[sort.Search(len(spans), func(i int) bool { return spans[i].Hi > lo }):]
	return spans[:sort.Search(len(spans), func(i int) bool { return spans[i].Lo >= hi })]
}

func (e *liveWalker) emit(k Key, runs []Run, spans []Span) error {
	return e.r.clip(runs, spans, func(r Run) error {
		if r.Index < e.lo || r.Index >= e.hi {
			return nil
		}
		return e.out(k, r)
	})
}

// ByLane divides the sorted spans of one shard into its lanes, as Live lists them.
func ByLane(spans []Span) iter.Seq[[]Span] {
	return func(yield func([]Span) bool) {
		for rest := spans; len(rest) > 0; {
			n := sort.Search(len(rest), func(i int) bool { return rest[i].Lane != rest[0].Lane })
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}
