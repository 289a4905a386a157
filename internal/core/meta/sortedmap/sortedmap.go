// Package sortedmap has the sorted map in which package meta stores its tables.
//
// Two choices keep builds fast. The operations are functions, because the compiler would compile methods again for each table in every
// package that uses the metadata (see package sorted). And the B-tree stores values as any, so that all tables with the same key type
// share the B-tree's code.
package sortedmap

import (
	"cmp"

	"github.com/opencmq/cmq/internal/core/sorted"
)

// Map is a map that is sorted by key. The zero value is empty. Copy it with Copy, not by assignment. V must not be an interface type.
type Map[K cmp.Ordered, V any] struct {
	tree    sorted.Map[K, any]
	history history[K]
}

// Get returns the value of key, or the zero value and false.
func Get[K cmp.Ordered, V any](m *Map[K, V], key K) (V, bool) {
	return typed[V](sorted.AsMap(&m.tree).Get(key))
}

// Set stores value under key, and reports whether the key already had a value.
func Set[K cmp.Ordered, V any](m *Map[K, V], key K, value V) (replaced bool) {
	noteChange(m, key)
	_, replaced = sorted.AsMap(&m.tree).Set(key, value)
	return replaced
}

// Delete removes key and returns its value, or the zero value and false.
func Delete[K cmp.Ordered, V any](m *Map[K, V], key K) (V, bool) {
	noteChange(m, key)
	return typed[V](sorted.AsMap(&m.tree).Delete(key))
}

// typed converts a value from the tree to the type V. A missing value becomes the zero value.
func typed[V any](value any, found bool) (V, bool) {
	v, _ := value.(V)
	return v, found
}

// Len returns the number of entries.
func Len[K cmp.Ordered, V any](m *Map[K, V]) int { return sorted.AsMap(&m.tree).Len() }

// Copy copies m in constant time. Both maps share the nodes of the tree until either map changes them.
func Copy[K cmp.Ordered, V any](m *Map[K, V]) *Map[K, V] {
	return &Map[K, V]{sorted.CopyMap(&m.tree), copyHistory(&m.history)}
}

// MaxKey returns the largest key, or the zero value if the map is empty.
func MaxKey[K cmp.Ordered, V any](m *Map[K, V]) K {
	key, _, _ := sorted.AsMap(&m.tree).Max()
	return key
}

// KeyAt returns the key with the given rank, which must be below Len. It takes logarithmic time.
func KeyAt[K cmp.Ordered, V any](m *Map[K, V], rank int) K {
	key, _, _ := sorted.AsMap(&m.tree).GetAt(rank)
	return key
}

// Scan calls yield for all entries in ascending order, until it returns false.
func Scan[K cmp.Ordered, V any](m *Map[K, V], yield func(K, V) bool) {
	sorted.AsMap(&m.tree).Scan(func(key K, value any) bool { return yield(key, value.(V)) })
}

// Ascend calls yield for each entry with key >= from, in ascending order, until it returns false.
func Ascend[K cmp.Ordered, V any](m *Map[K, V], from K, yield func(K, V) bool) {
	sorted.AsMap(&m.tree).Ascend(from, func(key K, value any) bool { return yield(key, value.(V)) })
}

// Descend calls yield for each entry with key <= from, in descending order, until it returns false.
func Descend[K cmp.Ordered, V any](m *Map[K, V], from K, yield func(K, V) bool) {
	sorted.AsMap(&m.tree).Descend(from, func(key K, value any) bool { return yield(key, value.(V)) })
}

// Keys returns the keys in ascending order.
func Keys[K cmp.Ordered, V any](m *Map[K, V]) []K { return sorted.AsMap(&m.tree).Keys() }

// Values returns the values in the order of their keys.
func Values[K cmp.Ordered, V any](m *Map[K, V]) []V {
	values := make([]V, 0, Len(m))
	Scan(m, func(_ K, value V) bool {
		values = append(values, value)
		return true
	})
	return values
}
