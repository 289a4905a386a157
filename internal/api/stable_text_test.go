package api

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"testing"
	"unicode"

	"github.com/stretchr/testify/require"
)

// The sums are those of strconv.IsPrint and unicode.SimpleFold in Go 1.26.12. Never change them: add the characters of
// the new version of Unicode to afterUnicode15.
func TestStableTextKeepsUnicode15(t *testing.T) {
	printable, pairs := sha256.New(), sha256.New()
	for r := range rune(unicode.MaxRune + 1) {
		if strconv.IsPrint(r) && StableQuote(string(r)) == strconv.Quote(string(r)) {
			fmt.Fprintf(printable, "%x\n", r)
		}
		for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
			if StableEqualFold(string(r), string(other)) {
				fmt.Fprintf(pairs, "%x %x\n", r, other)
			}
		}
	}
	require.Equal(t, "bcadbcc872e93563a5a1689ff9b4b41c87f958cbc551a248e90105e138ecb48e", fmt.Sprintf("%x", printable.Sum(nil)))
	require.Equal(t, "dd9179ff5029e2a41fcdf6ea1697f8be1a07c45eb8ec42f694f520a0e211bb2a", fmt.Sprintf("%x", pairs.Sum(nil)))
}

func TestStableEqualFoldComparesEachCharacter(t *testing.T) {
	require.True(t, StableEqualFold("\u212a\ua7cb\xffÉ", "k\ua7cb\ufffdé"))
	require.False(t, StableEqualFold("\u212a\ua7cb", "k\u0264"))
	require.False(t, StableEqualFold("a", "ab"))
}

func TestStableQuoteEscapesLaterCharacters(t *testing.T) {
	require.Equal(t, `"é\"\xff\ua7cb\U0001fae9\n"`, StableQuote("é\"\xff\ua7cb\U0001fae9\n"))
}

func TestStablePayloadEscapesOnlyInvalidBytes(t *testing.T) {
	record := ValueChange{Field: "\xff<\ufffd\xe4\xb8\"\u2028", New: `\ufffd`}
	want := `{"field":"\ufffd\u003c` + "\ufffd" + `\ufffd\ufffd\"\u2028","new":"\\ufffd"}`
	require.Equal(t, want, string(StablePayload(&record)))
}
