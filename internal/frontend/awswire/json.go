package awswire

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"unicode/utf8"
	"unsafe"
)

// Text is a string that must reach the server unchanged, such as a message body. Package json replaces invalid UTF-8 and unpaired
// surrogates with U+FFFD. A Text with such content is invalid UTF-8 instead, so that ValidText refuses it.
type Text string

// Bytes returns the text without copying it. The result must not be modified.
func (t Text) Bytes() []byte { return unsafe.Slice(unsafe.StringData(string(t)), len(t)) }

// StringOf returns a message body as a string without copying it. The body must not be modified afterwards.
func StringOf(body []byte) string { return unsafe.String(unsafe.SliceData(body), len(body)) }

// UnmarshalJSONFrom implements jsonv2.UnmarshalerFrom. An error of UnmarshalJSON would not name the member.
func (t *Text) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	if d.PeekKind() != '"' {
		return jsonv2.UnmarshalDecode(d, (*string)(t))
	}
	literal, err := d.ReadValue()
	if err != nil {
		return err
	}
	if bytes.IndexByte(literal, '\\') < 0 {
		*t = Text(literal[1 : len(literal)-1])
		return nil
	}
	if err := json.Unmarshal(literal, (*string)(t)); err != nil {
		return err
	}
	if !utf8.Valid(literal) || hasUnpairedSurrogate(literal) {
		*t += "\xff"
	}
	return nil
}

// hasUnpairedSurrogate examines the \u escapes of a valid JSON string.
func hasUnpairedSurrogate(literal []byte) bool {
	for {
		i := bytes.IndexByte(literal, '\\')
		if i < 0 {
			return false
		}
		_, size := unescape(literal[i:])
		if size == 0 {
			return true
		}
		literal = literal[i+size:]
	}
}

// maxValues limits the values in a JSON request. A decoded list can be a hundred times larger than its text.
const maxValues = 1024

// countCommas counts the commas of a JSON text that are not in strings.
func countCommas(text []byte) (n int) {
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case c == '\\':
			i++
		case c == ',' && !inString:
			n++
		}
	}
	return n
}

// DecodeJSON fills the zero struct that into points to. It ignores unknown members, and treats an empty body as an empty object. The
// result shares no memory with body.
func DecodeJSON(body []byte, into any) error {
	if len(body) == 0 {
		return nil
	}
	v := reflect.ValueOf(into).Elem()
	if decodeFast(body, v) {
		return nil
	}
	if countCommas(body) >= maxValues {
		return fmt.Errorf("the body has more than %d values", maxValues)
	}
	v.SetZero()
	err := json.Unmarshal(body, into)
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && mismatch.Field != "" {
		return fmt.Errorf("the member %s has the wrong type, or is out of range", Quote(mismatch.Field))
	}
	if err != nil {
		return fmt.Errorf("the body is not a valid JSON object of this action: %w", err)
	}
	return nil
}

// EncodeJSON encodes a struct.
func EncodeJSON(v any) []byte { return AppendJSON(nil, v) }

// AppendJSON appends the encoding of a struct.
func AppendJSON(out []byte, v any) []byte {
	if p := planOf(reflect.TypeOf(v)); p != nil {
		return appendValue(out, p, reflect.ValueOf(v))
	}
	return appendSlow(out, v)
}

// appendSlow encodes a value whose type has no plan.
func appendSlow(to []byte, v any) []byte {
	out := bytes.NewBuffer(to)
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		panic("BUG: " + err.Error())
	}
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}
