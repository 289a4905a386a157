package meta

// idSet is a sorted set of ids.
type idSet[V number] = numberMap[V, struct{}]

// Maps from an id to a set of ids. A set that is in a map is never changed, so that a copy of the map is a snapshot, and
// is never empty.

// with gives a copy of the set under the key that has the id as well.
func with[K any, V number](m sortedMap[K, *idSet[V]], key K, id V) *idSet[V] {
	ids, ok := m.Get(key)
	if ok {
		ids = ids.Copy()
	} else {
		ids = &idSet[V]{}
	}
	ids.Set(id, struct{}{})
	return ids
}

// without takes the id out of the set under the key, and the set out of the map if it was the last one.
func without[K any, V number](m sortedMap[K, *idSet[V]], key K, id V) {
	ids, ok := m.Get(key)
	if !ok {
		return
	}
	ids = ids.Copy()
	if ids.Delete(id); ids.Len() > 0 {
		m.Set(key, ids)
	} else {
		m.Delete(key)
	}
}

// lenOf is how many ids there are under the key.
func lenOf[K any, V number](m sortedMap[K, *idSet[V]], key K) int {
	if ids, ok := m.Get(key); ok {
		return ids.Len()
	}
	return 0
}
