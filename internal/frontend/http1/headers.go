package http1

import (
	"bytes"
	"iter"
)

// Headers are the header lines of a request, each of which ends with CRLF.
type Headers []byte

// All yields the name of each header as it was sent, and its value without surrounding spaces.
func (h Headers) All() iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		for line := range bytes.Lines(h) {
			colon := bytes.IndexByte(line, ':')
			if colon > 0 && !yield(line[:colon], trimSpace(line[colon+1:])) {
				return
			}
		}
	}
}

// Get returns the value of the first header with this name, or nil. name must be in lower case.
func (h Headers) Get(name string) []byte {
	for line := range bytes.Lines(h) {
		if len(line) > len(name) && line[len(name)] == ':' && equalFold(line[:len(name)], name) {
			return trimSpace(line[len(name)+1:])
		}
	}
	return nil
}

// Last is like Get, but returns the last value. A proxy adds its header after those that the client has sent.
func (h Headers) Last(name string) (value []byte) {
	for line := range bytes.Lines(h) {
		if v := Headers(line).Get(name); v != nil {
			value = v
		}
	}
	return value
}

// trimSpace removes spaces, tabs and line ends. It returns nil if nothing else is left. Unlike bytes.Trim it builds no table, and
// unlike bytes.TrimSpace it keeps the spaces of Unicode.
func trimSpace(b []byte) []byte {
	isSpace := func(c byte) bool { return c == ' ' || c == '\t' || c == '\r' || c == '\n' }
	for len(b) > 0 && isSpace(b[0]) {
		b = b[1:]
	}
	if len(b) == 0 {
		return nil
	}
	for isSpace(b[len(b)-1]) {
		b = b[:len(b)-1]
	}
	return b
}
