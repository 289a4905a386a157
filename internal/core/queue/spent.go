package queue

import (
	"encoding/binary"
	"slices"

	"github.com/tidwall/btree"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// spent is compact storage for spent lanes: delayed lanes whose messages are all deleted and can all be rewound. There
// is one for each due time within the rewind window, until those of a second are folded into one; before level 2 there
// may be millions.
//
// Most spent lanes never change again until they leave the rewind window. Here each takes about six bytes, and the totals are known
// without a scan. A lane is taken out before it is changed.
type spent struct {
	pages   sorted.Map[int64, spentPage] // by the first lane's due
	n       int                          // lanes
	deleted uint64                       // messages that a rewind can restore
}

// spentPage holds several lanes, ordered by due time. Pages are never modified in place, so copies may share them.
//
// Each lane is five varints of encoding/binary: due minus the previous lane's due; low minus the previous lane's low (zigzag
// encoded); and floor, age and tail, each minus low.
type spentPage []byte

// pageSize is the size at which a page is split. Adding or removing a lane copies about that many bytes.
const pageSize = 512

// isSpent reports whether all messages of a delayed lane are deleted and its watermarks describe it completely.
func (l *lane) isSpent() bool {
	return api.DueTimeOf(l.id) != 0 && l.cursor == l.tail && l.live == 0 && l.holes == nil
}

// next decodes the page's first lane, given the lane before it. At the end it returns a zero lane.
func (p spentPage) next(before *lane) (l lane, rest spentPage) {
	if len(p) == 0 {
		return lane{}, nil
	}
	var v [5]uint64
	for i := range v {
		n := 0
		v[i], n = binary.Uvarint(p)
		p = p[n:]
	}
	low := before.low + (v[1]>>1 ^ -(v[1] & 1))
	return lane{
		id: before.id + int64(v[0]), low: low, floor: low + v[2], age: low + v[3], cursor: low + v[4], tail: low + v[4],
	}, p
}

// with appends l to a page whose last lane is before. It ignores a zero lane.
func (p spentPage) with(before, l *lane) spentPage {
	if l.id == 0 {
		return p
	}
	low := l.low - before.low
	return appendNumbers(p, uint64(l.id-before.id), low<<1^uint64(int64(low)>>63), l.floor-l.low, l.age-l.low, l.tail-l.low)
}

// at splits the page at due. It returns the lanes before due, the last of those, the first lane at or after due, and the rest.
func (p spentPage) at(due int64) (head spentPage, before, l lane, rest spentPage) {
	l, rest = p.next(&lane{})
	for l.id != 0 && l.id < due {
		head, before = p[:len(p)-len(rest)], l
		l, rest = rest.next(&before)
	}
	return head, before, l, rest
}

// page returns the page to which a lane belongs, or nil if there are no pages.
func (p *spent) page(due int64) (first int64, at spentPage) {
	sorted.AsMap(&p.pages).Descend(due, func(k int64, v spentPage) bool {
		first, at = k, v
		return false
	})
	if at == nil {
		first, at, _ = sorted.AsMap(&p.pages).Min()
	}
	return first, at
}

// put replaces the page whose first lane had the due time old.
func (p *spent) put(old int64, with spentPage) {
	first, _ := with.next(&lane{})
	if first.id != old {
		sorted.AsMap(&p.pages).Delete(old)
	}
	if len(with) > 0 {
		sorted.AsMap(&p.pages).Set(first.id, with)
	}
}

// add inserts a spent lane, which must not be stored yet.
func (p *spent) add(l *lane) {
	p.n++
	p.deleted += l.tail - l.floor
	first, old := p.page(l.id)
	head, before, after, rest := old.at(l.id)
	if len(old) >= pageSize {
		if len(head) > 0 {
			p.put(first, head)
		} else {
			after, rest = lane{}, nil // the later lanes stay in the old page
		}
		head, before, first = nil, lane{}, l.id
	}
	both := make(spentPage, 0, len(head)+len(rest)+64)
	both = append(both, head...).with(&before, l).with(l, &after)
	p.put(first, append(both, rest...))
}

// take removes and returns a lane, or nil if it is not stored.
func (p *spent) take(due int64) *lane {
	first, old := p.page(due)
	head, before, l, rest := old.at(due)
	if due == 0 || l.id != due {
		return nil
	}
	p.n--
	p.deleted -= l.tail - l.floor
	after, rest := rest.next(&l)
	left := append(make(spentPage, 0, len(old)), head...).with(&before, &after)
	p.put(first, append(left, rest...))
	return &l
}

// get returns a lane, or nil if it is not stored.
func (p *spent) get(due int64) *lane {
	if w := walkSpent(p, due); due != 0 && w.lane.id == due {
		return &w.lane
	}
	return nil
}

// before visits the lanes that fell due at or before due, the last one first, until visit returns false.
func (p *spent) before(due int64, visit func(*lane) bool) {
	sorted.AsMap(&p.pages).Descend(due, func(_ int64, page spentPage) bool {
		var lanes []lane
		for l, rest := page.next(&lane{}); l.id != 0 && l.id <= due; l, rest = rest.next(&l) {
			lanes = append(lanes, l)
		}
		for i := range slices.Backward(lanes) {
			if !visit(&lanes[i]) {
				return false
			}
		}
		return true
	})
}

// resetAges resets the age watermark of all lanes.
func (p *spent) resetAges() {
	old := *p
	*p = spent{}
	for w := walkSpent(&old, 0); w.lane.id != 0; w.next() {
		w.lane.age = w.lane.low
		p.add(&w.lane)
	}
}

// copy returns a copy that another goroutine may read.
func (p *spent) copy() spent { return spent{sorted.CopyMap(&p.pages), p.n, p.deleted} }

// spentWalk iterates over spent lanes by due time.
type spentWalk struct {
	lane  lane // the current lane; a zero lane marks the end
	rest  spentPage
	pages btree.MapIter[int64, spentPage]
}

// walkSpent begins a walk at the first lane that fell due at or after due.
func walkSpent(p *spent, due int64) (w spentWalk) {
	first, _ := p.page(due)
	w.pages = sorted.AsMap(&p.pages).Iter()
	if w.pages.Seek(first) {
		w.rest = w.pages.Value()
		for w.next(); w.lane.id != 0 && w.lane.id < due; w.next() {
		}
	}
	return w
}

func (w *spentWalk) next() {
	if len(w.rest) == 0 {
		w.lane = lane{}
		if w.pages.Next() {
			w.rest = w.pages.Value()
		}
	}
	w.lane, w.rest = w.rest.next(&w.lane)
}
