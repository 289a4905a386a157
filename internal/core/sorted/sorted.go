// Package sorted declares the types with which the state machines store B-trees in struct fields. It exists to keep builds fast.
//
// The Go compiler compiles all methods of an instantiated generic type again in every package that can reach that type through fields
// or method signatures, even unexported ones. The types of package btree have about 60 methods each, and most packages of the server can
// reach the state machines. Fields of btree's own types would add several seconds to the compilation of each of these packages.
//
// Map and Tree have the memory layout of btree's types, but no methods. AsMap converts a *Map to a *btree.Map, and AsTree
// converts a *Tree to a *btree.BTreeG, at no run-time cost:
//
//	sorted.AsMap(&d.lanes).Set(due, lane)
//
// No exported type of the state machines may reach a type of btree through fields or method signatures; TestExportedTypesReachNoBTree
// checks that. Local variables, and unexported functions that are not methods, may use btree's types directly.
package sorted

import (
	"cmp"

	"github.com/tidwall/btree"
)

// Map stores a btree.Map. The zero value is an empty map. Copy it with CopyMap, not by assignment.
type Map[K cmp.Ordered, V any] btree.Map[K, V]

// AsMap gives access to the methods of m.
func AsMap[K cmp.Ordered, V any](m *Map[K, V]) *btree.Map[K, V] { return (*btree.Map[K, V])(m) }

// CopyMap copies m in constant time. Both maps share their nodes until either map changes them.
func CopyMap[K cmp.Ordered, V any](m *Map[K, V]) Map[K, V] { return Map[K, V](*AsMap(m).Copy()) }

// Tree stores a btree.BTreeG. Create it with NewTree.
type Tree[T any] btree.BTreeG[T]

// NewTree returns an empty tree that is ordered by less. The tree is not safe for concurrent use.
func NewTree[T any](less func(a, b T) bool) *Tree[T] {
	return (*Tree[T])(btree.NewBTreeGOptions(less, btree.Options{NoLocks: true}))
}

// AsTree gives access to the methods of t.
func AsTree[T any](t *Tree[T]) *btree.BTreeG[T] { return (*btree.BTreeG[T])(t) }

// CopyTree copies t in constant time. Both trees share their nodes until either tree changes them.
func CopyTree[T any](t *Tree[T]) *Tree[T] { return (*Tree[T])(AsTree(t).Copy()) }
