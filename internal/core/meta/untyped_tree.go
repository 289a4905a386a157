package meta

import "github.com/opencmq/cmq/internal/core/sorted"

// numberTree holds the entries of a numberMap, with untyped values.
type numberTree struct{ entries sorted.Map[uint64, any] }

func (t *numberTree) Get(key uint64) (any, bool)    { return sorted.AsMap(&t.entries).Get(key) }
func (t *numberTree) Delete(key uint64) (any, bool) { return sorted.AsMap(&t.entries).Delete(key) }
func (t *numberTree) Len() int                      { return sorted.AsMap(&t.entries).Len() }
func (t *numberTree) Values() []any                 { return sorted.AsMap(&t.entries).Values() }
func (t *numberTree) Copy() numberTree              { return numberTree{sorted.CopyMap(&t.entries)} }

func (t *numberTree) Set(key uint64, value any) (replaced bool) {
	_, replaced = sorted.AsMap(&t.entries).Set(key, value)
	return replaced
}

func (t *numberTree) Ascend(from uint64, yield func(uint64, any) bool) {
	sorted.AsMap(&t.entries).Ascend(from, yield)
}

func (t *numberTree) Descend(from uint64, yield func(uint64, any) bool) {
	sorted.AsMap(&t.entries).Descend(from, yield)
}

func (t *numberTree) MaxKey() uint64 {
	key, _, _ := sorted.AsMap(&t.entries).Max()
	return key
}

// stringTree holds the entries of a stringMap, with untyped values.
type stringTree struct{ entries sorted.Map[string, any] }

func (t *stringTree) Get(key string) (any, bool)    { return sorted.AsMap(&t.entries).Get(key) }
func (t *stringTree) Delete(key string) (any, bool) { return sorted.AsMap(&t.entries).Delete(key) }
func (t *stringTree) Len() int                      { return sorted.AsMap(&t.entries).Len() }
func (t *stringTree) Values() []any                 { return sorted.AsMap(&t.entries).Values() }
func (t *stringTree) Copy() stringTree              { return stringTree{sorted.CopyMap(&t.entries)} }
func (t *stringTree) Keys() []string                { return sorted.AsMap(&t.entries).Keys() }

func (t *stringTree) Set(key string, value any) (replaced bool) {
	_, replaced = sorted.AsMap(&t.entries).Set(key, value)
	return replaced
}

func (t *stringTree) Ascend(from string, yield func(string, any) bool) {
	sorted.AsMap(&t.entries).Ascend(from, yield)
}
