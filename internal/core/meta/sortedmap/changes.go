package sortedmap

import (
	"cmp"
	"slices"
)

// Revision identifies the content of a map within this process. Copies of a map have equal revisions only if no change lies between them.
type Revision struct {
	lineage *byte // equal for a map and its unchanged copies; nil before the first copy
	changes int   // since the lineage began
}

// history has the keys of a map's latest changes.
type history[K cmp.Ordered] struct {
	Revision
	keys   []K  // oldest first; copies share the array, so only the original appends to it
	isCopy bool // a change begins a new lineage
}

// A history has up to minHistory keys plus a quarter of the map's size, and then forgets the older half. So within one lineage, Changed
// reads the whole map only after more changes than an eighth of its entries.
const minHistory = 1024

func noteChange[K cmp.Ordered, V any](m *Map[K, V], key K) {
	h := &m.history
	if h.isCopy {
		*h = history[K]{}
	}
	if h.lineage == nil {
		return
	}
	if len(h.keys) >= minHistory+Len(m)/4 {
		h.keys = slices.Clone(h.keys[len(h.keys)/2:])
	}
	h.keys, h.changes = append(h.keys, key), h.changes+1
}

func copyHistory[K cmp.Ordered](h *history[K]) history[K] {
	if h.lineage == nil {
		h.lineage = new(byte)
	}
	return history[K]{h.Revision, h.keys, true}
}

// RevisionOf returns the revision of a map that Copy has returned, and that has not changed since.
func RevisionOf[K cmp.Ordered, V any](m *Map[K, V]) Revision { return m.history.Revision }

// Changed returns, sorted, the keys whose values differ between two maps, including the keys that only one of them has. If both are
// copies of the same map, the work is proportional to the changes between them.
func Changed[K cmp.Ordered, V comparable](a, b *Map[K, V]) (keys []K) {
	older, newer := &a.history, &b.history
	if older.changes > newer.changes {
		older, newer = newer, older
	}
	if n := newer.changes - older.changes; older.lineage != nil && older.lineage == newer.lineage && n <= len(newer.keys) {
		keys = slices.Clone(newer.keys[len(newer.keys)-n:])
	} else {
		keys = append(Keys(a), Keys(b)...)
	}
	slices.Sort(keys)
	return slices.DeleteFunc(slices.Compact(keys), func(key K) bool {
		inA, hasA := Get(a, key)
		inB, hasB := Get(b, key)
		return hasA == hasB && inA == inB
	})
}
