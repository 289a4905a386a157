package meta

// The tables are sorted maps that can be copied in O(1): a copy shares the nodes of the tree until either side changes them.
//
// The compiler compiles the methods of numberMap and stringMap for each table again, in every package that uses Table (see package sorted).
// So these methods only convert types, and leave the work to numberTree and stringTree, which are not generic.

// number is an id or a sequence number.
type number interface{ ~uint16 | ~uint64 }

// sortedMap has the methods that numberMap and stringMap share, for functions that work on both.
type sortedMap[K, V any] interface {
	Get(key K) (V, bool)
	Set(key K, value V) (replaced bool)
	Delete(key K) (V, bool)
	Len() int
	Scan(yield func(K, V) bool)
}

// typed converts an untyped value from a tree to its real type. A missing value becomes the zero value.
func typed[V any](value any, found bool) (V, bool) {
	v, _ := value.(V)
	return v, found
}

// numberMap is a sorted map whose keys are numbers. The zero value is empty.
type numberMap[K number, V any] struct{ tree numberTree }

func (m *numberMap[K, V]) Get(key K) (V, bool)    { return typed[V](m.tree.Get(uint64(key))) }
func (m *numberMap[K, V]) Delete(key K) (V, bool) { return typed[V](m.tree.Delete(uint64(key))) }
func (m *numberMap[K, V]) Len() int               { return m.tree.Len() }
func (m *numberMap[K, V]) Copy() *numberMap[K, V] { return &numberMap[K, V]{m.tree.Copy()} }

func (m *numberMap[K, V]) Set(key K, value V) (replaced bool) { return m.tree.Set(uint64(key), value) }

// MaxKey is the largest key, or 0 if the map is empty.
func (m *numberMap[K, V]) MaxKey() K { return K(m.tree.MaxKey()) }

// Scan calls yield for all entries in ascending order, until it returns false.
func (m *numberMap[K, V]) Scan(yield func(K, V) bool) { m.Ascend(0, yield) }

// Ascend is Scan for the keys that are at least from.
func (m *numberMap[K, V]) Ascend(from K, yield func(K, V) bool) {
	m.tree.Ascend(uint64(from), func(key uint64, value any) bool { return yield(K(key), value.(V)) })
}

// Descend calls yield for the keys that are at most from, in descending order, until it returns false.
func (m *numberMap[K, V]) Descend(from K, yield func(K, V) bool) {
	m.tree.Descend(uint64(from), func(key uint64, value any) bool { return yield(K(key), value.(V)) })
}

func (m *numberMap[K, V]) Keys() []K {
	keys := make([]K, 0, m.Len())
	m.tree.Ascend(0, func(key uint64, _ any) bool {
		keys = append(keys, K(key))
		return true
	})
	return keys
}

func (m *numberMap[K, V]) Values() []V { return typedValues[V](m.tree.Values()) }

// stringMap is a sorted map whose keys are strings. The zero value is empty. Its methods are those of numberMap.
type stringMap[V any] struct{ tree stringTree }

func (m *stringMap[V]) Get(key string) (V, bool)        { return typed[V](m.tree.Get(key)) }
func (m *stringMap[V]) Delete(key string) (V, bool)     { return typed[V](m.tree.Delete(key)) }
func (m *stringMap[V]) Len() int                        { return m.tree.Len() }
func (m *stringMap[V]) Copy() *stringMap[V]             { return &stringMap[V]{m.tree.Copy()} }
func (m *stringMap[V]) Keys() []string                  { return m.tree.Keys() }
func (m *stringMap[V]) Values() []V                     { return typedValues[V](m.tree.Values()) }
func (m *stringMap[V]) Scan(yield func(string, V) bool) { m.Ascend("", yield) }

func (m *stringMap[V]) Set(key string, value V) (replaced bool) { return m.tree.Set(key, value) }

func (m *stringMap[V]) Ascend(from string, yield func(string, V) bool) {
	m.tree.Ascend(from, func(key string, value any) bool { return yield(key, value.(V)) })
}

func typedValues[V any](untyped []any) []V {
	values := make([]V, len(untyped))
	for i, value := range untyped {
		values[i] = value.(V)
	}
	return values
}
