package awswire

import (
	"cmp"
	"reflect"
	"strings"
	"sync"
)

// field describes one field of a struct in the Query protocol.
type field struct {
	index      []int
	wrapper    string // the element that encloses a list or a map; empty if it is flattened
	name       string
	key, value string // the names of the two parts of a map's entry
	omitEmpty  bool
}

var fieldCache sync.Map // reflect.Type → []field

func fieldsOf(t reflect.Type) []field {
	if known, ok := fieldCache.Load(t); ok {
		return known.([]field)
	}
	var fields []field
	for _, f := range reflect.VisibleFields(t) {
		if f.Anonymous || !f.IsExported() {
			continue
		}
		name, entry, _ := strings.Cut(f.Tag.Get("query"), ",")
		key, value, _ := strings.Cut(entry, ",")
		wrapper, item, wrapped := strings.Cut(name, ".")
		if wrapped {
			name = item
		} else {
			wrapper = ""
		}
		fields = append(fields, field{f.Index, wrapper, cmp.Or(name, f.Name), key, value, strings.HasSuffix(f.Tag.Get("json"), ",omitempty")})
	}
	fieldCache.Store(t, fields)
	return fields
}
