package awswire

import (
	"cmp"
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// A plan describes a type to the fast paths of DecodeJSON and AppendJSON, which are several times faster than package json. The fast
// paths give the same results as package json, and leave everything unusual to it. A type has no plan if any part of it is unusual: a
// kind that the package comment does not list, its own encoding methods, or a tag option other than omitempty.
//
// With encoding/json/v2 of Go 1.27 in their place, a node needs this much more processor time to send, receive and delete
// a message: up to a tenth for bodies of 1 KiB or less, a quarter for 64 KiB of letters, and a third or more for 16 to
// 64 KiB of JSON.
type plan struct {
	kind    kind
	elem    *plan    // of a pointer, a list or a map
	members []member // of a struct
}

type kind uint8

const (
	stringKind kind = iota
	bytesKind
	boolKind
	intKind
	pointerKind
	listKind
	mapKind
	structKind
)

// member describes one field of a struct in JSON.
type member struct {
	*plan
	index     []int
	name      string // needs no escapes
	omitEmpty bool
}

// maxMembers allows a set of members to be the bits of a uint64.
const maxMembers = 64

var planCache sync.Map // reflect.Type → *plan

// planOf returns the plan of a type, or nil if it has none.
func planOf(t reflect.Type) *plan {
	if known, ok := planCache.Load(t); ok {
		return known.(*plan)
	}
	p := newPlan(t, nil)
	planCache.Store(t, p)
	return p
}

// newPlan builds the plan of t, which is nested in the types outer.
func newPlan(t reflect.Type, outer []reflect.Type) *plan {
	if slices.Contains(outer, t) || t != reflect.TypeFor[Text]() && hasOwnEncoding(t) {
		return nil
	}
	containerOf := func(k kind) *plan {
		if elem := newPlan(t.Elem(), append(outer, t)); elem != nil {
			return &plan{kind: k, elem: elem}
		}
		return nil
	}
	switch k := t.Kind(); {
	case k == reflect.String:
		return &plan{kind: stringKind}
	case k == reflect.Bool:
		return &plan{kind: boolKind}
	case k == reflect.Int64:
		return &plan{kind: intKind}
	case k == reflect.Pointer:
		return containerOf(pointerKind)
	case k == reflect.Slice && t.Elem() == reflect.TypeFor[byte]():
		return &plan{kind: bytesKind}
	case k == reflect.Slice:
		return containerOf(listKind)
	case k == reflect.Map && t.Key() == reflect.TypeFor[string]():
		return containerOf(mapKind)
	case k == reflect.Struct:
		if p := (&plan{kind: structKind}); p.addMembers(t, nil, append(outer, t)) {
			return p
		}
	}
	return nil
}

func hasOwnEncoding(t reflect.Type) bool {
	return t == reflect.TypeFor[json.Number]() || slices.ContainsFunc([]reflect.Type{
		reflect.TypeFor[json.Marshaler](), reflect.TypeFor[json.Unmarshaler](),
		reflect.TypeFor[jsonv2.MarshalerTo](), reflect.TypeFor[jsonv2.UnmarshalerFrom](),
		reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextUnmarshaler](),
	}, reflect.PointerTo(t).Implements)
}

// addMembers adds the fields of the struct t, which is embedded at index. It returns false if a field is unusual.
func (p *plan) addMembers(t reflect.Type, index []int, outer []reflect.Type) bool {
	for f := range t.Fields() {
		at, tag := slices.Concat(index, f.Index), f.Tag.Get("json")
		switch {
		case f.Anonymous:
			if tag != "" || f.Type.Kind() != reflect.Struct || !p.addMembers(f.Type, at, outer) {
				return false
			}
		case f.IsExported() && tag != "-":
			name, omitEmpty := strings.CutSuffix(tag, ",omitempty")
			m := member{newPlan(f.Type, outer), at, cmp.Or(name, f.Name), omitEmpty}
			if m.plan == nil || !isIdentifier(m.name) || p.find([]byte(m.name)) >= 0 || len(p.members) == maxMembers {
				return false
			}
			p.members = append(p.members, m)
		}
	}
	return true
}

func isIdentifier(name string) bool {
	return strings.Trim(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_") == ""
}

// find returns the position of the member with exactly this name, or -1.
func (p *plan) find(name []byte) int {
	for i := range p.members {
		if p.members[i].name == string(name) {
			return i
		}
	}
	return -1
}
