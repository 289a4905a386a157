package meta

import (
	"cmp"

	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// idSet is a sorted set of ids.
type idSet[V cmp.Ordered] = sortedmap.Map[V, struct{}]

// setMember adds id to the set, or removes it.
func setMember[V cmp.Ordered](ids *idSet[V], id V, member bool) {
	if member {
		sortedmap.Set(ids, id, struct{}{})
	} else {
		sortedmap.Delete(ids, id)
	}
}

// The following functions work on maps from a key to a set of ids. A set that is stored in a map is immutable, so a copy of the map
// is a snapshot. A stored set is never empty.

// addID adds id to the set stored under key. It copies the set, unless the table is being decoded and so has no snapshot yet.
func addID[K cmp.Ordered, V cmp.Ordered](t *tables, m *sortedmap.Map[K, *idSet[V]], key K, id V) {
	ids, ok := sortedmap.Get(m, key)
	if !ok {
		ids = &idSet[V]{}
	} else if !t.decoding {
		ids = sortedmap.Copy(ids)
	}
	sortedmap.Set(ids, id, struct{}{})
	sortedmap.Set(m, key, ids)
}

// removeID removes id from the set stored under key. If the set becomes empty, it is removed from the map.
func removeID[K cmp.Ordered, V cmp.Ordered](m *sortedmap.Map[K, *idSet[V]], key K, id V) {
	ids, ok := sortedmap.Get(m, key)
	if !ok {
		return
	}
	ids = sortedmap.Copy(ids)
	sortedmap.Delete(ids, id)
	if sortedmap.Len(ids) > 0 {
		sortedmap.Set(m, key, ids)
	} else {
		sortedmap.Delete(m, key)
	}
}

// lenOf returns the number of ids stored under key.
func lenOf[K cmp.Ordered, V cmp.Ordered](m *sortedmap.Map[K, *idSet[V]], key K) int {
	if ids, ok := sortedmap.Get(m, key); ok {
		return sortedmap.Len(ids)
	}
	return 0
}
