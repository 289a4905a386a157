package textfile

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

func TestInputIsDecodedExactlyOrRefused(t *testing.T) {
	const refused = "refused"
	for name, row := range map[string]struct{ encoding, input, want string }{
		"empty":                  {"", "", ""},
		"one byte":               {"", "a", "a"},
		"U+FFFD in UTF-8":        {"", "a\ufffd", "a\ufffd"},
		"U+FFFD in named UTF-8":  {"utf8", "a\ufffd", "a\ufffd"},
		"U+FFFD after a mark":    {"gbk", "\ufeff\ufffd", "\ufffd"},
		"little-endian mark":     {"gbk", "\xff\xfe\xe9\x00\x3d\xd8\x00\xde", "é😀"},
		"big-endian mark":        {"", "\xfe\xff\x00\xe9", "é"},
		"named UTF-16":           {"utf-16be", "\x00\xe9", "é"},
		"GBK":                    {"gbk", "\xb6\xa9\xb5\xa5", "订单"},
		"GBK, not named":         {"", "\xb6\xa9\xb5\xa5", refused},
		"invalid GBK":            {"gbk", "caf\xe9\n", refused},
		"invalid named UTF-8":    {"utf-8", "caf\xe9", refused},
		"invalid after a mark":   {"", "\ufeffcaf\xe9", refused},
		"UTF-16 without a mark":  {"", "a\x00", refused},
		"UTF-16 that is cut off": {"", "\xff\xfea\x00b", refused},
		"half a surrogate pair":  {"", "\xff\xfe\x00\xd8a\x00", refused},
		"damage in a long input": {"gbk", strings.Repeat("\xb6\xa9", 5000) + "\xff", refused},
	} {
		byteByByte := iotest.OneByteReader(strings.NewReader(row.input))
		for _, r := range []io.Reader{strings.NewReader(row.input), byteByByte} {
			data, err := io.ReadAll(DecodeToUTF8(r, row.encoding))
			require.NoError(t, err, name)
			got := string(data)
			if Check(got) != nil {
				got = refused
			}
			require.Equal(t, row.want, got, name)
		}
	}
}
