package api

import (
	"bytes"
	"encoding/json"
	"unicode"
	"unicode/utf8"
)

// maxNesting limits how many levels of JSON inside JSON strings a search decodes.
const maxNesting = 4

// wordSearch finds a word in message bodies, ignoring case and JSON escapes. It is not safe for concurrent use.
type wordSearch struct {
	lowered []byte // the word with ASCII letters in lower case; it may be binary and match part of a character
	folded  []byte // the word, see appendFolded
	buffer  []byte // reused for folded bodies
}

func newWordSearch(word []byte) *wordSearch {
	return &wordSearch{lowered: appendLowered(nil, word), folded: appendFolded(nil, word)}
}

// in reports whether a body contains the word, as the body is written or with its JSON strings decoded.
func (s *wordSearch) in(body []byte) bool {
	return len(s.lowered) == 0 || s.inText(body) || s.inDecoded(body, maxNesting)
}

// inText reports whether a text contains the word in any case.
func (s *wordSearch) inText(text []byte) bool {
	s.buffer = appendLowered(s.buffer[:0], text)
	if isASCII(text) {
		return bytes.Contains(s.buffer, s.folded)
	}
	if bytes.Contains(s.buffer, s.lowered) {
		return true
	}
	s.buffer = appendFolded(s.buffer[:0], text)
	return bytes.Contains(s.buffer, s.folded)
}

// inDecoded reports whether a text contains the word after the escapes in its JSON strings are decoded. The text as a whole need not be
// JSON: it may be several lines of JSON, or a log line. A string that holds JSON is decoded again, up to depth times.
func (s *wordSearch) inDecoded(text []byte, depth int) bool {
	if depth == 0 || bytes.IndexByte(text, '\\') < 0 {
		return false
	}
	decoded := make([]byte, 0, len(text))
	for len(text) > 0 {
		var before, quoted []byte
		before, quoted, text = splitAtString(text)
		decoded = append(decoded, before...)
		var value string
		if bytes.IndexByte(quoted, '\\') < 0 || json.Unmarshal(quoted, &value) != nil {
			decoded = append(decoded, quoted...)
			continue
		}
		if inner := []byte(value); json.Valid(inner) && s.inDecoded(inner, depth-1) {
			return true
		}
		decoded = append(append(append(decoded, '"'), value...), '"')
	}
	return s.inText(decoded)
}

// splitAtString splits a text around its first string in double quotes. If there is none, before is the whole text.
func splitAtString(text []byte) (before, quoted, after []byte) {
	start := bytes.IndexByte(text, '"')
	for i := start + 1; start >= 0 && i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return text[:start], text[start : i+1], text[i+1:]
		}
	}
	return text, nil, nil
}

// appendFolded appends a text in a form that is equal for texts that differ only in case. Bytes that are not UTF-8 stay as they are.
func appendFolded(to, text []byte) []byte {
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		switch {
		case size == 1:
			to = append(to, lowerASCII(text[0]))
		case r >= 0x2E80 && r < 0xA640: // Chinese and Japanese have no case, and the lookup is slow
			to = append(to, text[:size]...)
		case r == 'ß' || r == 'ẞ':
			to = append(to, "ss"...)
		default:
			to = utf8.AppendRune(to, unicode.ToLower(unicode.ToUpper(r))) // several lower-case letters may share a capital, as σ and ς do
		}
		text = text[size:]
	}
	return to
}

// appendLowered appends a text with its ASCII letters in lower case.
func appendLowered(to, text []byte) []byte {
	to = append(to, text...)
	for i := len(to) - len(text); i < len(to); i++ {
		to[i] = lowerASCII(to[i])
	}
	return to
}

func isASCII(text []byte) bool {
	for _, c := range text {
		if c >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

func lowerASCII(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c | 0x20
	}
	return c
}

// containsIgnoreCase reports whether a text contains a word, ignoring the case of ASCII letters. The word must not be empty or
// contain ASCII capitals. It must be short, because the time grows with the product of both lengths.
func containsIgnoreCase(text, word []byte) bool {
	small, large := word[0], word[0]
	if 'a' <= small && small <= 'z' {
		large &^= 0x20
	}
	for i := 0; i+len(word) <= len(text); i++ {
		if c := text[i]; (c == small || c == large) && equalLowered(text[i:i+len(word)], word) {
			return true
		}
	}
	return false
}

func equalLowered(text, word []byte) bool {
	for i, c := range text {
		if lowerASCII(c) != word[i] {
			return false
		}
	}
	return true
}
