package sortedmap

import (
	"cmp"
	"slices"
	"sync/atomic"
)

// Revision identifies the content of a map within this process. Copies of a map have equal revisions only if no change lies between them.
type Revision *revision

// revision is an element of a linked list. The links point to later revisions, so the list is kept only as far back as somebody has a
// copy of the map.
type revision struct {
	keys any // []K, which have changed since the previous revision
	next atomic.Pointer[revision]
}

// history is a map's place in the list of revisions.
type history[K cmp.Ordered] struct {
	last    *revision // of the last copy; nil: the next revision begins a new list
	changed []K       // since last
	length  int       // of the list, in keys
}

// A list of revisions ends after minListLength keys plus a quarter of the map's size. That bounds the memory that an old copy keeps
// in use. Changed then reads the whole map once, which averages four entries for each change.
const minListLength = 1024

func noteChange[K cmp.Ordered, V any](m *Map[K, V], key K) {
	switch h := &m.history; {
	case h.last == nil:
	case h.length > minListLength+Len(m)/4:
		*h = history[K]{}
	default:
		h.changed, h.length = append(h.changed, key), h.length+1
	}
}

// closeRevision gives the current content a revision, unless it has one.
func closeRevision[K cmp.Ordered](h *history[K]) {
	switch {
	case h.last == nil:
		h.last = new(revision)
	case h.changed != nil:
		next := &revision{keys: h.changed}
		h.last.next.CompareAndSwap(nil, next) // if two copies are changed, the second one begins a new list
		h.last, h.changed = next, nil
	}
}

// RevisionOf returns the revision of a map that Copy has returned, and that has not changed since.
func RevisionOf[K cmp.Ordered, V any](m *Map[K, V]) Revision { return m.history.last }

// Changed returns, sorted, the keys whose values differ between two maps, including the keys that only one of them has. Both maps must be
// unchanged results of Copy. If one descends from the other, the work is proportional to the changes between them.
func Changed[K cmp.Ordered, V comparable](a, b *Map[K, V]) []K {
	keys, linked := keysBetween[K](a.history.last, b.history.last)
	if !linked {
		keys, linked = keysBetween[K](b.history.last, a.history.last)
	}
	if !linked {
		keys = append(Keys(a), Keys(b)...)
	}
	slices.Sort(keys)
	return slices.DeleteFunc(slices.Compact(keys), func(key K) bool {
		inA, hasA := Get(a, key)
		inB, hasB := Get(b, key)
		return hasA == hasB && inA == inB
	})
}

func keysBetween[K cmp.Ordered](from, to *revision) (keys []K, linked bool) {
	for from != to {
		if from = from.next.Load(); from == nil {
			return nil, false
		}
		keys = append(keys, from.keys.([]K)...)
	}
	return keys, true
}
