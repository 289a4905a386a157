package textfile

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// DecodeToUTF8 returns a reader that converts r from the named encoding to UTF-8. A byte order mark overrides the
// encoding, and is removed. The default, UTF-8, is passed on unchanged. Whatever is invalid in the input is invalid
// UTF-8 in the output, so the caller must check what it uses.
func DecodeToUTF8(r io.Reader, encoding string) io.Reader {
	var decoder transform.Transformer = transform.Nop
	if e, err := htmlindex.Get(encoding); err == nil && e != unicode.UTF8 {
		decoder = e.NewDecoder()
	}
	return transform.NewReader(r, noReplacement{unicode.BOMOverride(decoder)})
}

// noReplacement keeps a decoder from hiding invalid input behind U+FFFD, which is valid text. In converted output, it
// overwrites that character with invalid bytes. Output that is a copy of the input keeps it.
type noReplacement struct{ transform.Transformer }

// Transform implements transform.Transformer.
func (n noReplacement) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	written, read, err = n.Transformer.Transform(dst, src, atEOF)
	if out := dst[:written]; !bytes.HasSuffix(src[:read], out) {
		copy(out, bytes.ReplaceAll(out, []byte("\ufffd"), []byte("\xff\xff\xff")))
	}
	return written, read, err
}

// ErrNotText is the error of Check. It continues a sentence that names a line.
var ErrNotText = errors.New("is not text in the expected encoding; give the right one with --encoding, such as gbk, " +
	"windows-1252 or utf-16le. Save a workbook as CSV, and unpack a compressed file")

// Check refuses output of DecodeToUTF8 that is not text. NUL bytes are a sign of binary data, or of UTF-16 without a
// byte order mark.
func Check(text string) error {
	if !utf8.ValidString(text) || strings.Contains(text, "\x00") {
		return ErrNotText
	}
	return nil
}
