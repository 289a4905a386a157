package filterpolicy

import (
	"encoding/json"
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
	kind      kind
	converted bool    // number is set
	unread    bool    // an array whose items are not set yet; see reader.lazy
	key       string  // set if the value is a member of an object
	text      string  // the decoded string; for other kinds, the JSON text
	number    float64 // converted on first use, which can take a thousand times as long as reading the text
	items     []value // the elements or members
}

func (v *value) isNull() bool { return v.kind == kindKeyword && v.text == "null" }

func (v *value) isUnconverted() bool { return v.kind == kindNumber && !v.converted }

// convertNumbers sets number in v and in all values inside it. It returns false if the budget is used up.
func (v *value) convertNumbers(budget *Budget) bool {
	if v.isUnconverted() {
		if !budget.spend(stepsToConvert(v.text)) {
			return false
		}
		v.number, _ = strconv.ParseFloat(v.text, 64) // the only possible error gives an infinity, which compares correctly
		v.converted = true
	}
	for i := range v.items {
		if !v.items[i].convertNumbers(budget) {
			return false
		}
	}
	return true
}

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
func parseJSON(text []byte, budget *Budget) (value, error) { return new(reader).parse(text, budget) }

// readItems sets the items of an unread array. If the budget is used up, it leaves the array empty.
func (v *value) readItems(budget *Budget) {
	r := reader{text: v.text}
	if r.measure(budget) == nil {
		array, _ := r.value() // the text is valid
		v.items = array.items
	}
	v.unread = false
}

func (r *reader) parse(text []byte, budget *Budget) (value, error) {
	if !budget.spend(stepsPerByte * int64(len(text))) {
		return value{}, errExhausted
	}
	if !json.Valid(text) {
		if !budget.spend(stepsPerByte * int64(len(text))) {
			return value{}, errExhausted
		}
		err := json.Unmarshal(text, new(json.RawMessage)) // gives the reason
		if strings.Contains(err.Error(), "exceeded max depth") {
			err = errNesting // package json has its own, higher limit
		}
		return value{}, err
	}
	r.text = string(text)
	if err := r.measure(budget); err != nil {
		return value{}, err
	}
	return r.value()
}

// reader reads a JSON text that is known to be valid.
type reader struct {
	text   string
	offset int
	sizes  []int32 // the number of items of each array and object that has not been read yet, in the order of the text
	free   []value // memory for these items

	// lazy leaves long arrays of scalars unread, so that data such as samples costs only its bytes unless a policy tests it. In sizes,
	// such an array has the negated offset of its end.
	lazy bool
}

// minUnreadItems is the length from which a lazy reader leaves an array unread.
const minUnreadItems = 16

// measure sets sizes and free. It charges the budget for all values before they take any memory.
func (r *reader) measure(budget *Budget) error {
	var open []int // the enclosing arrays and objects, as indexes of sizes
	values, steps := 0, 0
	for r.offset = 0; r.offset < len(r.text); r.offset++ {
		switch r.text[r.offset] {
		case '"':
			if literal, escaped := r.literal(); escaped {
				steps += stepsPerEscaped + 2*len(literal)
			}
			r.offset--
		case '[', '{':
			if len(open) == maxNesting {
				return errNesting
			}
			open, r.sizes = append(open, len(r.sizes)), append(r.sizes, 0)
			r.offset++
			if c := r.peek(); c != ']' && c != '}' {
				r.sizes[len(r.sizes)-1]++
				values++
			}
			r.offset--
		case ',':
			r.sizes[open[len(open)-1]]++
			values++
		case ']', '}':
			closed := open[len(open)-1]
			open = open[:len(open)-1]
			if r.lazy && r.text[r.offset] == ']' && closed == len(r.sizes)-1 && r.sizes[closed] >= minUnreadItems {
				values -= int(r.sizes[closed])
				r.sizes[closed] = -int32(r.offset + 1)
			}
		}
	}
	if !budget.spend(int64(steps + stepsPerValue*values)) {
		return errExhausted
	}
	r.offset, r.free = 0, make([]value, values)
	return nil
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

func (r *reader) value() (value, error) {
	switch r.peek() {
	case '{':
		return r.container(kindObject)
	case '[':
		return r.container(kindArray)
	case '"':
		text, err := r.string()
		return value{kind: kindString, text: text}, err
	case 't', 'f', 'n':
		return value{kind: kindKeyword, text: r.word()}, nil
	}
	return value{kind: kindNumber, text: r.word()}, nil
}

func (r *reader) container(k kind) (_ value, err error) {
	start, size := r.offset, int(r.sizes[0])
	r.sizes = r.sizes[1:]
	if size < 0 {
		r.offset = -size
		return value{kind: k, text: r.text[start:r.offset], unread: true}, nil
	}
	items := r.free[:size]
	r.free = r.free[size:]
	r.offset++
	for i := range items {
		var key string
		if k == kindObject {
			r.peek()
			key, err = r.string()
			if err != nil {
				return value{}, err
			}
		}
		items[i], err = r.value()
		if err != nil {
			return value{}, err
		}
		items[i].key = key
	}
	r.peek()
	r.offset++
	return value{kind: k, text: r.text[start:r.offset], items: items}, nil
}

// literal reads a string, and returns it with its quotes.
func (r *reader) literal() (literal string, escaped bool) {
	start := r.offset
	for r.offset++; r.text[r.offset] != '"'; r.offset++ {
		if r.text[r.offset] == '\\' {
			escaped = true
			r.offset++
		}
	}
	r.offset++
	return r.text[start:r.offset], escaped
}

func (r *reader) string() (string, error) {
	literal, escaped := r.literal()
	if !escaped {
		return literal[1 : len(literal)-1], nil
	}
	var text string
	err := json.Unmarshal([]byte(literal), &text)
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
