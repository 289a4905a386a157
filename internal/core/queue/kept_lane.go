package queue

import (
	"github.com/tidwall/btree"

	"github.com/opencmq/cmq/internal/core/sorted"
)

// keptLane is the kept positions of one lane, a set that grows only at its end. Growing takes constant time however
// many spans there are, because the only span that can change is stored apart from the list. The zero value is empty.
type keptLane struct {
	// earlier is ascending, and its spans touch neither each other nor last. Its elements never change, so a frozen
	// shard may share the list while the original appends to it.
	earlier []span
	last    span
}

// extended returns the set with p, which must not begin before the set ends. The result may share its list with l, so
// extended must not be called on l a second time.
func (l keptLane) extended(p span) keptLane {
	switch {
	case l.len() == 0:
		l.last = p
	case l.last.hi == p.lo:
		l.last.hi = p.hi
	default:
		l.earlier = append(l.earlier, l.last)
		l.last = p
	}
	return l
}

// len returns the number of spans.
func (l keptLane) len() int {
	if l.last.lo == l.last.hi {
		return 0
	}
	return len(l.earlier) + 1
}

// at returns the span with an index below len.
func (l keptLane) at(i int) span {
	if i < len(l.earlier) {
		return l.earlier[i]
	}
	return l.last
}

func (l keptLane) has(seq uint64) bool {
	return (l.last.lo <= seq && seq < l.last.hi) || spans{list: l.earlier}.has(seq)
}

// keptCursor reads the spans of all kept lanes, in the order of Shard.Live.
type keptCursor struct {
	lanes btree.MapIter[int64, keptLane]
	index int  // of the span in its lane
	valid bool // false: all spans have been read
}

func newKeptCursor(k *kept) *keptCursor {
	c := &keptCursor{lanes: sorted.AsMap(&k.lanes).Iter()}
	c.valid = c.lanes.First()
	return c
}

func (c *keptCursor) lane() int64 { return c.lanes.Key() }

func (c *keptCursor) span() span { return c.lanes.Value().at(c.index) }

// before reports whether the current span begins before a position.
func (c *keptCursor) before(lane int64, seq uint64) bool {
	return c.lane() < lane || (c.lane() == lane && c.span().lo < seq)
}

func (c *keptCursor) advance() {
	c.index++
	if c.index == c.lanes.Value().len() {
		c.index = 0
		c.valid = c.lanes.Next()
	}
}

// spanJoiner joins spans that overlap or touch, and passes the results to yield until that returns false. It must get
// the spans by lane, and within a lane by first position.
type spanJoiner struct {
	yield   func(lane int64, lo, hi uint64) bool
	lane    int64
	held    span // the next span may extend it
	stopped bool
}

func (j *spanJoiner) add(lane int64, p span) {
	if lane == j.lane && p.lo <= j.held.hi && j.held.lo < j.held.hi {
		j.held.hi = max(j.held.hi, p.hi)
		return
	}
	j.flush()
	j.lane = lane
	j.held = p
}

// flush passes on the last span.
func (j *spanJoiner) flush() {
	if !j.stopped && j.held.lo < j.held.hi {
		j.stopped = !j.yield(j.lane, j.held.lo, j.held.hi)
	}
}
