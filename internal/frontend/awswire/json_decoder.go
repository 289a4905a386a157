package awswire

import (
	"encoding/base64"
	"encoding/hex"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// decoder is the fast path of DecodeJSON. It reads the JSON that SDKs write. Its methods return false for all other input, whether or
// not it is valid: null, a member that is unknown or repeated, too many values, invalid UTF-8, an unpaired surrogate, and every error.
type decoder struct {
	rest      []byte // the text that has not been read
	unescaped []byte // the buffer for the latest string that has escapes or is not ASCII
	commas    int    // between the values that have been read
}

// decodeFast sets v, which must be zero, from a complete JSON text. If it returns false, it may have set parts of v.
func decodeFast(text []byte, v reflect.Value) bool {
	d, p := decoder{rest: text}, planOf(v.Type())
	if p == nil || !d.value(p, v) {
		return false
	}
	d.skipSpace()
	return len(d.rest) == 0
}

func (d *decoder) skipSpace() {
	for len(d.rest) > 0 && (d.rest[0] == ' ' || d.rest[0] == '\n' || d.rest[0] == '\r' || d.rest[0] == '\t') {
		d.rest = d.rest[1:]
	}
}

// consume reads the token if it is next.
func (d *decoder) consume(token string) bool {
	d.skipSpace()
	if len(d.rest) < len(token) || string(d.rest[:len(token)]) != token {
		return false
	}
	d.rest = d.rest[len(token):]
	return true
}

func (d *decoder) value(p *plan, v reflect.Value) bool {
	switch p.kind {
	case stringKind:
		text, ok := d.string()
		v.SetString(d.keep(text))
		return ok
	case bytesKind:
		text, ok := d.string()
		data, err := base64.StdEncoding.AppendDecode([]byte{}, text)
		v.SetBytes(data)
		return ok && err == nil
	case boolKind:
		v.SetBool(d.consume("true"))
		return v.Bool() || d.consume("false")
	case intKind:
		n, ok := d.integer()
		v.SetInt(n)
		return ok
	case pointerKind:
		v.Set(reflect.New(v.Type().Elem()))
		return d.value(p.elem, v.Elem())
	case listKind:
		return d.list(p, v)
	case mapKind:
		return d.entries(p, v)
	}
	return d.members(p, v)
}

// sequence reads an array or an object, and calls item to read each of its items.
func (d *decoder) sequence(opening, closing string, item func() bool) bool {
	if !d.consume(opening) {
		return false
	}
	if d.consume(closing) {
		return true
	}
	for item() {
		if !d.consume(",") {
			return d.consume(closing)
		}
		d.commas++
		if d.commas == maxValues {
			break
		}
	}
	return false
}

func (d *decoder) list(p *plan, v reflect.Value) bool {
	v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	return d.sequence("[", "]", func() bool {
		n := v.Len()
		if n == 1 { // a batch has up to ten entries
			v.Grow(9)
		}
		v.Grow(1)
		v.SetLen(n + 1)
		return d.value(p.elem, v.Index(n))
	})
}

func (d *decoder) entries(p *plan, v reflect.Value) bool {
	v.Set(reflect.MakeMap(v.Type()))
	return d.sequence("{", "}", func() bool {
		name, ok := d.string()
		key, value := reflect.ValueOf(string(name)), reflect.New(v.Type().Elem()).Elem()
		ok = ok && d.consume(":") && d.value(p.elem, value)
		v.SetMapIndex(key, value)
		return ok
	})
}

func (d *decoder) members(p *plan, v reflect.Value) bool {
	var seen uint64
	return d.sequence("{", "}", func() bool {
		name, ok := d.string()
		i := p.find(name)
		if !ok || i < 0 || seen&(1<<i) != 0 {
			return false
		}
		seen |= 1 << i
		return d.consume(":") && d.value(p.members[i].plan, v.FieldByIndex(p.members[i].index))
	})
}

// integer reads the sign and the digits of a number. The caller fails at a fraction or an exponent, because it expects a delimiter.
func (d *decoder) integer() (int64, bool) {
	d.skipSpace()
	first := 0 // the position of the first digit
	if len(d.rest) > 0 && d.rest[0] == '-' {
		first = 1
	}
	end := first
	for end < len(d.rest) && '0' <= d.rest[end] && d.rest[end] <= '9' {
		end++
	}
	leadingZero := end > first+1 && d.rest[first] == '0'
	n, err := strconv.ParseInt(string(d.rest[:end]), 10, 64)
	d.rest = d.rest[end:]
	return n, err == nil && !leadingZero
}

// string reads a string. The result is valid until the next call.
func (d *decoder) string() (text []byte, ok bool) {
	if !d.consume(`"`) {
		return nil, false
	}
	n := unescapedPrefix(d.rest)
	if n < len(d.rest) && d.rest[n] == '"' {
		text, d.rest = d.rest[:n], d.rest[n+1:]
		return text, true
	}
	text = slices.Grow(d.unescaped[:0], len(d.rest)) // this is enough for all later strings too
	d.unescaped, ok = d.restOfString(append(text, d.rest[:n]...), d.rest[n:])
	return d.unescaped, ok
}

// keep converts the result of the latest call of string. If that fills most of the buffer, keep gives the buffer away instead of copying.
func (d *decoder) keep(text []byte) string {
	if len(text) <= cap(d.unescaped)/2 || len(d.unescaped) == 0 || &text[0] != &d.unescaped[0] {
		return string(text)
	}
	d.unescaped = nil
	return StringOf(text)
}

// restOfString appends the characters of a string to text, and reads the closing quote.
func (d *decoder) restOfString(text, rest []byte) (_ []byte, ok bool) {
	for len(rest) > 0 {
		size := 0
		switch c := rest[0]; {
		case c == '"':
			d.rest = rest[1:]
			return text, true
		case c == '\\' && len(rest) > 1 && rest[1] == '"': // by far the most frequent escape
			text, size = removeBackslashes(text, rest)
		case c == '\\':
			var r rune
			r, size = unescape(rest)
			text = utf8.AppendRune(text, r)
		case c < utf8.RuneSelf:
			text, size = appendUnescaped(text, rest)
		default:
			_, size = utf8.DecodeRune(rest)
			if size == 1 {
				return nil, false
			}
			text = append(text, rest[:size]...)
		}
		if size == 0 { // a control character or an invalid escape
			break
		}
		rest = rest[size:]
	}
	return nil, false
}

// The characters that have an escape of two bytes, and the second bytes of these escapes.
const (
	shortEscaped = "\"\\/\b\f\n\r\t"
	shortEscapes = `"\/bfnrt`
)

// unescape decodes the escape or the surrogate pair with which text begins. size is 0 if it is invalid.
func unescape(text []byte) (r rune, size int) {
	if len(text) < 2 {
		return 0, 0
	}
	if i := strings.IndexByte(shortEscapes, text[1]); i >= 0 {
		return rune(shortEscaped[i]), 2
	}
	first, ok := codeUnit(text)
	switch {
	case !ok:
		return 0, 0
	case !utf16.IsSurrogate(first):
		return first, 6
	}
	second, ok := codeUnit(text[6:])
	r = utf16.DecodeRune(first, second)
	if !ok || r == utf8.RuneError {
		return 0, 0
	}
	return r, 12
}

// codeUnit decodes the \u escape with which text begins.
func codeUnit(text []byte) (unit rune, ok bool) {
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return 0, false
	}
	var b [2]byte
	_, err := hex.Decode(b[:], text[2:6])
	return rune(b[0])<<8 | rune(b[1]), err == nil
}
