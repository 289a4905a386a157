package awscall

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// ChangeOfAttributes returns the change that stores the values and removes the attributes whose value is empty. It returns nil if there
// are no values.
func ChangeOfAttributes(values map[string]string) *api.MapChange {
	if len(values) == 0 {
		return nil
	}
	change, kept := new(api.MapChange), make(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if values[name] == "" {
			change.Remove = append(change.Remove, name)
		} else {
			kept[name] = values[name]
		}
	}
	change.Set = api.NewTextMap(kept)
	return change
}

// MemoryPerJSONByte is an upper bound for the memory that decoding JSON into maps and lists takes.
const MemoryPerJSONByte = 80

// SameValue reports whether two values of an attribute are the same text, or the same JSON value. The caller must have checked their sizes,
// because decoded JSON takes up to MemoryPerJSONByte bytes for each byte.
func SameValue(a, b string) bool {
	var x, y any
	return a == b || json.Unmarshal([]byte(a), &x) == nil && json.Unmarshal([]byte(b), &y) == nil && reflect.DeepEqual(x, y)
}

// DecodeStrictly reports whether text is one JSON value that fits into the struct and has no other members.
func DecodeStrictly(text string, into any) bool {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	return json.Valid([]byte(text)) && decoder.Decode(into) == nil
}
