package api

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Replicas that were built by different versions of Go must apply a log entry alike, but the standard library changes
// how it escapes JSON, and follows new versions of Unicode. The functions of this file keep the results of Go 1.26,
// which has Unicode 15.0. The core uses them wherever such a result reaches replicated state.

// StablePayload is Payload for a record that replicas encode themselves. It writes each invalid byte of a string as
// the escape \ufffd. The texts in v must have the type string.
func StablePayload(v any) []byte {
	payload, err := jsonv2.Marshal(v, json.DefaultOptionsV1(), jsonv2.WithMarshalers(stableStrings))
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return payload
}

var stableStrings = jsonv2.MarshalFunc(func(text string) ([]byte, error) {
	invalid := func(r rune, size int) bool { return r == utf8.RuneError && size == 1 }
	quote := func(valid string) string { return string(Payload(valid)) }
	return []byte(quoteInParts(text, quote, invalid)), nil
})

// StableQuote is strconv.Quote for Unicode 15.0.
func StableQuote(text string) string {
	return quoteInParts(text, strconv.Quote, func(r rune, _ int) bool { return isAfterUnicode15(r) })
}

// quoteInParts writes the characters that mustEscape selects as hexadecimal escapes, and leaves the text between them
// to quote. size is the number of bytes that the character has in text.
func quoteInParts(text string, quote func(string) string, mustEscape func(r rune, size int) bool) string {
	out, start := []byte{'"'}, 0
	appendUpTo := func(end int) {
		quoted := quote(text[start:end])
		out = append(out, quoted[1:len(quoted)-1]...)
	}
	for i := range text {
		r, size := utf8.DecodeRuneInString(text[i:])
		if !mustEscape(r, size) {
			continue
		}
		appendUpTo(i)
		start = i + size
		if r > 0xffff {
			out = fmt.Appendf(out, `\U%08x`, r)
		} else {
			out = fmt.Appendf(out, `\u%04x`, r)
		}
	}
	appendUpTo(len(text))
	return string(append(out, '"'))
}

// StableEqualFold is strings.EqualFold for Unicode 15.0.
func StableEqualFold(a, b string) bool {
	if !strings.EqualFold(a, b) { // later versions only add pairs of characters
		return false
	}
	for _, x := range a {
		y, size := utf8.DecodeRuneInString(b)
		b = b[size:]
		if x != y && (foldsAfterUnicode15(x) || foldsAfterUnicode15(y)) {
			return false
		}
	}
	return true
}

// foldsAfterUnicode15 is true for at least one character of each pair that is equal only in later versions. Unicode
// 15.1 has added three pairs of older characters.
func foldsAfterUnicode15(r rune) bool {
	return r == 0x1fd3 || r == 0x1fe3 || r == 0xfb05 || isAfterUnicode15(r)
}

func isAfterUnicode15(r rune) bool {
	if r < afterUnicode15[0].first {
		return false
	}
	i, _ := slices.BinarySearchFunc(afterUnicode15, r, func(x runeRange, r rune) int { return int(x.last - r) })
	return i < len(afterUnicode15) && afterUnicode15[i].first <= r
}

// runeRange includes both ends, like the ranges in Unicode's data files.
type runeRange struct{ first, last rune }

// afterUnicode15 has the printable characters that Unicode 15.1 to 17.0 have added, in order. When Go moves to a later
// version, TestStableTextKeepsUnicode15 fails until its characters are added here.
var afterUnicode15 = []runeRange{
	{0x88f, 0x88f}, {0x897, 0x897}, {0xc5c, 0xc5c}, {0xcdc, 0xcdc}, {0x1acf, 0x1add}, {0x1ae0, 0x1aeb},
	{0x1b4e, 0x1b4f}, {0x1b7f, 0x1b7f}, {0x1c89, 0x1c8a}, {0x20c1, 0x20c1}, {0x2427, 0x2429}, {0x2b96, 0x2b96},
	{0x2ffc, 0x2fff}, {0x31e4, 0x31e5}, {0x31ef, 0x31ef}, {0xa7cb, 0xa7cf}, {0xa7d2, 0xa7d2}, {0xa7d4, 0xa7d4},
	{0xa7da, 0xa7dc}, {0xa7f1, 0xa7f1}, {0xfbc3, 0xfbd2}, {0xfd90, 0xfd91}, {0xfdc8, 0xfdce}, {0x105c0, 0x105f3},
	{0x10940, 0x10959}, {0x10d40, 0x10d65}, {0x10d69, 0x10d85}, {0x10d8e, 0x10d8f}, {0x10ec2, 0x10ec7},
	{0x10ed0, 0x10ed8}, {0x10efa, 0x10efc}, {0x11380, 0x11389}, {0x1138b, 0x1138b}, {0x1138e, 0x1138e},
	{0x11390, 0x113b5}, {0x113b7, 0x113c0}, {0x113c2, 0x113c2}, {0x113c5, 0x113c5}, {0x113c7, 0x113ca},
	{0x113cc, 0x113d5}, {0x113d7, 0x113d8}, {0x113e1, 0x113e2}, {0x116d0, 0x116e3}, {0x11b60, 0x11b67},
	{0x11bc0, 0x11be1}, {0x11bf0, 0x11bf9}, {0x11db0, 0x11ddb}, {0x11de0, 0x11de9}, {0x11f5a, 0x11f5a},
	{0x13460, 0x143fa}, {0x16100, 0x16139}, {0x16d40, 0x16d79}, {0x16ea0, 0x16eb8}, {0x16ebb, 0x16ed3},
	{0x16ff2, 0x16ff6}, {0x187f8, 0x187ff}, {0x18cff, 0x18cff}, {0x18d09, 0x18d1e}, {0x18d80, 0x18df2},
	{0x1cc00, 0x1ccfc}, {0x1cd00, 0x1ceb3}, {0x1ceba, 0x1ced0}, {0x1cee0, 0x1cef0}, {0x1e5d0, 0x1e5fa},
	{0x1e5ff, 0x1e5ff}, {0x1e6c0, 0x1e6de}, {0x1e6e0, 0x1e6f5}, {0x1e6fe, 0x1e6ff}, {0x1f6d8, 0x1f6d8},
	{0x1f777, 0x1f77a}, {0x1f8b2, 0x1f8bb}, {0x1f8c0, 0x1f8c1}, {0x1f8d0, 0x1f8d8}, {0x1fa54, 0x1fa57},
	{0x1fa89, 0x1fa8a}, {0x1fa8e, 0x1fa8f}, {0x1fabe, 0x1fabe}, {0x1fac6, 0x1fac6}, {0x1fac8, 0x1fac8},
	{0x1facd, 0x1facd}, {0x1fadc, 0x1fadc}, {0x1fadf, 0x1fadf}, {0x1fae9, 0x1faea}, {0x1faef, 0x1faef},
	{0x1fbcb, 0x1fbef}, {0x1fbfa, 0x1fbfa}, {0x2b73a, 0x2b73f}, {0x2cea2, 0x2cead}, {0x2ebf0, 0x2ee5d},
	{0x323b0, 0x33479},
}
