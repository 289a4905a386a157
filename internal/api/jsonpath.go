package api

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"
)

// JSONPath selects one value in a JSON text. It is the subset of JSONPath (RFC 9535) that addresses a single value:
//
//	order.items[0].sku
//	$.order['a name with dots.'][0]
//
// Array indexes start at 0. There are no wildcards, slices, searches or conditions, and the leading "$" is optional. The empty
// string is not a valid path.
type JSONPath string

// jsonStep selects the member name of an object or, if name is nil, the element index of an array.
type jsonStep struct {
	name  *string
	index int
}

var errJSONPath = errors.New("this is not a JSON path such as order.items[0].sku")

// Valid reports whether p is a well-formed, non-empty path.
func (p JSONPath) Valid() bool {
	_, err := p.steps()
	return err == nil && p != ""
}

func (p JSONPath) steps() (steps []jsonStep, err error) {
	rest := string(p)
	if whole, ok := strings.CutPrefix(rest, "$"); ok && (whole == "" || whole[0] == '.' || whole[0] == '[') {
		rest = strings.TrimPrefix(whole, ".")
		if whole == "." || strings.HasPrefix(whole, ".[") {
			return nil, errJSONPath
		}
	}
	for begin := true; rest != ""; begin = false {
		var s jsonStep
		switch {
		case strings.HasPrefix(rest, "['") || strings.HasPrefix(rest, `["`):
			name, behind, ok := strings.Cut(rest[2:], rest[1:2]+"]")
			if !ok {
				return nil, errJSONPath
			}
			s.name, rest = &name, behind
		case rest[0] == '[':
			number, behind, ok := strings.Cut(rest[1:], "]")
			s.index, err = strconv.Atoi(number)
			if err != nil || !ok || strconv.Itoa(s.index) != number || s.index < 0 {
				return nil, errJSONPath
			}
			rest = behind
		default:
			if !begin {
				if rest[0] != '.' {
					return nil, errJSONPath
				}
				rest = rest[1:]
			}
			end := strings.IndexAny(rest, ".[")
			if end < 0 {
				end = len(rest)
			}
			name := rest[:end]
			if name == "" || strings.ContainsAny(name, `*]'"`) {
				return nil, errJSONPath
			}
			s.name, rest = &name, rest[end:]
		}
		steps = append(steps, s)
	}
	return steps, nil
}

// Matcher returns a function that reports whether a text is JSON with a value at the path. If value is not nil, the JSON value must
// also equal it; see valueEquals.
func (p JSONPath) Matcher(value *string) (func(text []byte) bool, error) {
	steps, err := p.steps()
	return func(text []byte) bool { return hasValueAt(text, steps, value) }, err
}

func hasValueAt(text []byte, steps []jsonStep, value *string) bool {
	found, ok := valueAt(text, steps)
	return ok && (value == nil || valueEquals(found, *value))
}

func valueAt(text json.RawMessage, steps []jsonStep) (json.RawMessage, bool) {
	if len(steps) == 0 {
		return text, json.Valid(text)
	}
	for _, s := range steps {
		if s.name == nil {
			var elements []json.RawMessage
			if json.Unmarshal(text, &elements) != nil || s.index >= len(elements) {
				return nil, false
			}
			text = elements[s.index]
			continue
		}
		var members map[string]json.RawMessage
		if json.Unmarshal(text, &members) != nil {
			return nil, false
		}
		member, ok := members[*s.name]
		if !ok {
			return nil, false
		}
		text = member
	}
	return text, true
}

// valueEquals compares a JSON value with a user's text. A string is compared after decoding. Any other value, such as a number,
// true, false or null, is compared as it is written.
func valueEquals(value json.RawMessage, wanted string) bool {
	var text *string
	if json.Unmarshal(value, &text) == nil && text != nil {
		return *text == wanted
	}
	return strings.TrimSpace(string(value)) == wanted
}
