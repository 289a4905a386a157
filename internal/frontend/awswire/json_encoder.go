package awswire

import (
	"encoding/base64"
	"encoding/hex"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// appendValue is the fast path of AppendJSON.
func appendValue(out []byte, p *plan, v reflect.Value) []byte {
	switch p.kind {
	case stringKind:
		return appendString(out, v.String())
	case boolKind:
		return strconv.AppendBool(out, v.Bool())
	case intKind:
		return strconv.AppendInt(out, v.Int(), 10)
	case structKind:
		return appendMembers(out, p, v)
	}
	switch {
	case v.IsNil():
		return append(out, "null"...)
	case p.kind == bytesKind:
		return append(base64.StdEncoding.AppendEncode(append(out, '"'), v.Bytes()), '"')
	case p.kind == listKind:
		return appendList(out, p, v)
	case p.kind == mapKind:
		return appendEntries(out, p, v)
	}
	return appendValue(out, p.elem, v.Elem())
}

// appendComma appends a comma, unless the array or the object has no item yet.
func appendComma(out []byte) []byte {
	if last := out[len(out)-1]; last == '[' || last == '{' {
		return out
	}
	return append(out, ',')
}

func appendList(out []byte, p *plan, v reflect.Value) []byte {
	out = append(out, '[')
	for i := range v.Len() {
		out = appendValue(appendComma(out), p.elem, v.Index(i))
	}
	return append(out, ']')
}

func appendEntries(out []byte, p *plan, v reflect.Value) []byte {
	out = append(out, '{')
	for _, key := range sortedKeys(v) {
		out = append(appendString(appendComma(out), key.String()), ':')
		out = appendValue(out, p.elem, v.MapIndex(key))
	}
	return append(out, '}')
}

func sortedKeys(m reflect.Value) []reflect.Value {
	keys := m.MapKeys()
	slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
	return keys
}

func appendMembers(out []byte, p *plan, v reflect.Value) []byte {
	out = append(out, '{')
	for _, m := range p.members {
		if value := v.FieldByIndex(m.index); !m.omitEmpty || !m.isEmpty(value) {
			out = append(append(append(appendComma(out), '"'), m.name...), `":`...)
			out = appendValue(out, m.plan, value)
		}
	}
	return append(out, '}')
}

// isEmpty reports whether omitempty omits the value.
func (p *plan) isEmpty(v reflect.Value) bool {
	switch p.kind {
	case bytesKind, listKind, mapKind:
		return v.Len() == 0
	case structKind:
		return false
	}
	return v.IsZero()
}

// appendString quotes text. Like package json, it writes invalid UTF-8 as U+FFFD, and escapes the two line separators of JavaScript.
func appendString(out []byte, text string) []byte {
	out = append(growFor(out, text), '"')
	n := unescapedPrefix(text)
	out, text = append(out, text[:n]...), text[n:]
	for len(text) > 0 {
		size := 1
		switch c := text[0]; {
		case c == '"' || c == '\\':
			out, size = addBackslashes(append(out, '\\', c), text[1:])
			size++
		case c >= ' ' && c < utf8.RuneSelf:
			out, size = appendUnescaped(out, text)
		default:
			out, size = appendCharacter(out, text)
		}
		text = text[size:]
	}
	return append(out, '"')
}

// growFor makes room for a text with many escapes. Growing step by step would copy a large message five times.
func growFor(out []byte, text string) []byte { return slices.Grow(out, len(text)+len(text)/4) }

// appendCharacter appends the first character of text, which is not printable ASCII, and returns its size.
func appendCharacter(out []byte, text string) (_ []byte, size int) {
	r, size := utf8.DecodeRuneInString(text)
	if r == utf8.RuneError {
		return utf8.AppendRune(out, r), size
	}
	if size > 1 && r != '\u2028' && r != '\u2029' {
		return append(out, text[:size]...), size
	}
	if i := strings.IndexByte(shortEscaped, text[0]); i >= 0 {
		return append(out, '\\', shortEscapes[i]), size
	}
	return hex.AppendEncode(append(out, `\u`...), []byte{byte(r >> 8), byte(r)}), size
}
