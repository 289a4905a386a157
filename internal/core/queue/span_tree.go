package queue

import (
	"iter"
	"math"
	"slices"
	"sort"
)

// spanTree is a set of positions that may have millions of spans, such as the holes that a selective job leaves. It is
// immutable like spans, but a change copies only one path of a B+ tree, and a query reads only the range that it names.
// The shape of the tree depends on its history and must not be observable.
type spanTree struct {
	root  *spanNode // nil: the set is empty
	start uint64    // the positions of root below it have been removed from the set
	n     uint64    // number of positions in the set
}

// spanNode is a leaf with a list, or an inner node with children. It is never empty. The spans of two leaves may touch.
type spanNode struct {
	spans    // n includes the positions of the children
	children []*spanNode
	end      uint64 // of the last span
	count    int    // number of spans, including those of the children
}

// spanFanout is the maximum number of spans or children of a node. A change then copies 1 to 2 KB.
const spanFanout = 32

func newLeaf(list []span) *spanNode {
	node := &spanNode{list: list, end: list[len(list)-1].hi, count: len(list)}
	for _, p := range list {
		node.n += p.hi - p.lo
	}
	return node
}

func newInnerNode(children []*spanNode) *spanNode {
	node := &spanNode{children: children, end: children[len(children)-1].end}
	for _, child := range children {
		node.n += child.n
		node.count += child.count
	}
	return node
}

func newSpanTree(s spans) spanTree {
	if s.n == 0 {
		return spanTree{}
	}
	var level []*spanNode
	for list := range slices.Chunk(s.list, spanFanout) {
		level = append(level, newLeaf(list))
	}
	for len(level) > 1 {
		var parents []*spanNode
		for children := range slices.Chunk(level, spanFanout) {
			parents = append(parents, newInnerNode(children))
		}
		level = parents
	}
	return spanTree{root: level[0], n: s.n}
}

// with returns the union of the set and s. Its cost is linear in s.
func (t spanTree) with(s spans) spanTree {
	if s.n == 0 {
		return t
	}
	if t.n == 0 || s.list[0].lo < t.start {
		return newSpanTree(union(t.all(), s))
	}
	for _, p := range s.list {
		for _, gap := range t.gaps(p.lo, p.hi).list {
			nodes := t.root.add(gap)
			t.root = nodes[0]
			if len(nodes) > 1 {
				t.root = newInnerNode(nodes)
			}
			t.n += gap.hi - gap.lo
		}
	}
	return t
}

// add returns the one or two nodes that replace the node when p is added, which must not overlap it.
func (node *spanNode) add(p span) []*spanNode {
	if node.children == nil {
		return split(node.plus(p).list, newLeaf)
	}
	i := min(node.childAfter(p.lo), len(node.children)-1)
	return split(slices.Concat(node.children[:i], node.children[i].add(p), node.children[i+1:]), newInnerNode)
}

// split makes one node of the items, or two if they are too many.
func split[T any](items []T, newNode func([]T) *spanNode) []*spanNode {
	if len(items) <= spanFanout {
		return []*spanNode{newNode(items)}
	}
	half := len(items) / 2
	return []*spanNode{newNode(slices.Clone(items[:half])), newNode(slices.Clone(items[half:]))}
}

// childAfter returns the index of the first child that has a position at or above seq.
func (node *spanNode) childAfter(seq uint64) int {
	return sort.Search(len(node.children), func(i int) bool { return node.children[i].end > seq })
}

// from returns the part of the set at or above lo. It rebuilds the tree when half of that has been removed.
func (t spanTree) from(lo uint64) spanTree {
	n := t.countFrom(lo)
	if n == t.n {
		return t
	}
	t.start, t.n = lo, n
	if n <= t.root.n/2 {
		return newSpanTree(t.all())
	}
	return t
}

// countFrom counts the positions at or above lo.
func (t spanTree) countFrom(lo uint64) uint64 {
	if t.n == 0 || lo >= t.root.end {
		return 0
	}
	lo = max(lo, t.start)
	n, node := t.root.n, t.root
	for node.children != nil {
		i := node.childAfter(lo)
		for _, before := range node.children[:i] {
			n -= before.n
		}
		node = node.children[i]
	}
	for _, p := range node.list {
		n -= min(p.hi, lo) - min(p.lo, lo)
	}
	return n
}

// has reports whether a position is in the set.
func (t spanTree) has(seq uint64) bool {
	if t.n == 0 || seq < t.start || seq >= t.root.end {
		return false
	}
	node := t.root
	for node.children != nil {
		node = node.children[node.childAfter(seq)]
	}
	return node.has(seq)
}

// walk visits the maximal spans of the set's part in [lo, hi), in ascending order or, if back is set, in descending order.
func (t spanTree) walk(lo, hi uint64, back bool) iter.Seq[span] {
	return func(yield func(span) bool) {
		within := span{max(lo, t.start), hi}
		if t.n == 0 || within.lo >= within.hi {
			return
		}
		var held span // the next span may extend it
		more := t.root.walk(within, back, func(p span) bool {
			previous := held
			held = p
			if previous.lo == previous.hi {
				return true
			}
			if previous.hi == p.lo || p.hi == previous.lo {
				held = span{min(previous.lo, p.lo), max(previous.hi, p.hi)}
				return true
			}
			return yield(previous)
		})
		if more && held.lo < held.hi {
			yield(held)
		}
	}
}

// walk visits the parts of the node's spans that lie within a range, and returns false as soon as yield does.
func (node *spanNode) walk(within span, back bool, yield func(span) bool) bool {
	first := node.childAfter(within.lo)
	children := node.children[first:min(node.childAfter(within.hi-1)+1, len(node.children))]
	for i := range children {
		if back {
			i = len(children) - 1 - i
		}
		if !children[i].walk(within, back, yield) {
			return false
		}
	}
	for i := range node.list {
		if back {
			i = len(node.list) - 1 - i
		}
		p := span{max(node.list[i].lo, within.lo), min(node.list[i].hi, within.hi)}
		if p.lo < p.hi && !yield(p) {
			return false
		}
	}
	return true
}

// firstFrom returns the first span of the set's part at or above lo, or the zero span if that part is empty.
func (t spanTree) firstFrom(lo uint64) span {
	for p := range t.walk(lo, math.MaxUint64, false) {
		return p
	}
	return span{}
}

// within returns the part of the set in [lo, hi).
func (t spanTree) within(lo, hi uint64) (s spans) {
	for p := range t.walk(lo, hi, false) {
		s.list = append(s.list, p)
		s.n += p.hi - p.lo
	}
	return s
}

// gaps returns the positions in [lo, hi) that are not in the set.
func (t spanTree) gaps(lo, hi uint64) spans {
	if t.n == 0 && lo < hi { // as in almost every lane
		return spans{[]span{{lo, hi}}, hi - lo}
	}
	return newSpans([]span{{lo, hi}}).minus(t.within(lo, hi))
}

// all returns the whole set. Its cost is linear in the set, so work that repeats must not call it.
func (t spanTree) all() spans { return t.within(0, math.MaxUint64) }

// weight counts the spans that the tree keeps in memory, which include those below start.
func (t spanTree) weight() int {
	if t.n == 0 {
		return 0
	}
	return t.root.count
}
