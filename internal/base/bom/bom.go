// Package bom decodes text that begins with a byte order mark, as editors and shells on Windows write it. All readers
// of configuration files and secrets use it, because the mark is invisible and would become part of a secret.
package bom

import (
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode converts data that begins with the byte order mark of UTF-8 or UTF-16 to UTF-8 without the mark. Other data is
// unchanged.
func Decode(data []byte) []byte {
	// The decoder cannot fail: it replaces incomplete characters by U+FFFD.
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	return text
}

// ReadFile is os.ReadFile followed by Decode.
func ReadFile(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return Decode(data), nil
}
