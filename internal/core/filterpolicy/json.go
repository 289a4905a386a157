package filterpolicy

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// maxNesting is the maximum depth of arrays and objects in a JSON text.
const maxNesting = 1000

var errNesting = fmt.Errorf("arrays and objects are nested more than %d levels deep", maxNesting)

type kind uint8

const (
	kindString kind = iota
	kindNumber
	kindKeyword // true, false or null
	kindArray
	kindObject
)

// value is a JSON value. Unlike the result of json.Unmarshal, it keeps the order of members, so that errors are deterministic.
type value struct {
	kind   kind
	key    string // set if the value is a member of an object
	text   string // the decoded string; for other kinds, the JSON text
	number float64
	items  []value // the elements or members
}

func (v *value) isNull() bool { return v.kind == kindKeyword && v.text == "null" }

// String returns the value as JSON for use in a message, shortened if it is long.
func (v *value) String() string {
	if v.kind == kindString {
		return strconv.Quote(shorten(v.text))
	}
	return shorten(v.text)
}

// shorten limits text from a client to a length that suits a message.
func shorten(text string) string {
	const limit = 100
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "..."
}

// parseJSON parses a complete JSON text.
func parseJSON(text []byte) (value, error) {
	if !json.Valid(text) {
		err := json.Unmarshal(text, new(json.RawMessage)) // gives the reason
		if strings.Contains(err.Error(), "exceeded max depth") {
			err = errNesting // package json has its own, higher limit
		}
		return value{}, err
	}
	r := reader{text: string(text)}
	return r.value(0)
}

// reader reads a JSON text that is known to be valid.
type reader struct {
	text   string
	offset int
}

// peek skips white space and separators, and returns the next byte.
func (r *reader) peek() byte {
	for {
		switch c := r.text[r.offset]; c {
		case ' ', '\t', '\r', '\n', ',', ':':
			r.offset++
		default:
			return c
		}
	}
}

func (r *reader) value(depth int) (value, error) {
	switch r.peek() {
	case '{':
		return r.container(kindObject, depth+1)
	case '[':
		return r.container(kindArray, depth+1)
	case '"':
		text, err := r.string()
		return value{kind: kindString, text: text}, err
	case 't', 'f', 'n':
		return value{kind: kindKeyword, text: r.word()}, nil
	}
	text := r.word()
	number, err := strconv.ParseFloat(text, 64)
	if errors.Is(err, strconv.ErrRange) {
		err = nil // the number is an infinity, which compares correctly
	}
	return value{kind: kindNumber, text: text, number: number}, err
}

func (r *reader) container(k kind, depth int) (value, error) {
	if depth > maxNesting {
		return value{}, errNesting
	}
	start, result := r.offset, value{kind: k}
	r.offset++
	for c := r.peek(); c != '}' && c != ']'; c = r.peek() {
		var key string
		var err error
		if k == kindObject {
			if key, err = r.string(); err != nil {
				return value{}, err
			}
		}
		item, err := r.value(depth)
		if err != nil {
			return value{}, err
		}
		item.key = key
		result.items = append(result.items, item)
	}
	r.offset++
	result.text = r.text[start:r.offset]
	return result, nil
}

func (r *reader) string() (string, error) {
	start, escaped := r.offset, false
	for r.offset++; r.text[r.offset] != '"'; r.offset++ {
		if r.text[r.offset] == '\\' {
			escaped = true
			r.offset++
		}
	}
	r.offset++
	if !escaped {
		return r.text[start+1 : r.offset-1], nil
	}
	var text string
	err := json.Unmarshal([]byte(r.text[start:r.offset]), &text)
	return text, err
}

// word reads a number or a keyword.
func (r *reader) word() string {
	start := r.offset
	for r.offset < len(r.text) && r.text[r.offset] > ' ' && r.text[r.offset] != ',' && r.text[r.offset] != ']' && r.text[r.offset] != '}' {
		r.offset++
	}
	return r.text[start:r.offset]
}
