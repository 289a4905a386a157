package api

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTemporaryIDNamesItsSubject(t *testing.T) {
	const rule, mac = "RULE0123456789abcdef", "00112233445566ff"
	format := func(subject string, sources ...string) (string, bool) {
		return (&TemporaryID{Rule: rule, Expires: 1 << 31, Sources: sources, Subject: subject}).Format(func(string) string { return mac })
	}
	id, _ := format("repo:acme/shop ~ü", "key~1")
	require.Equal(t, "ASIA0123456789abcdef80000000"+mac+"_key%7E1~repo:acme%2Fshop%20%7E%C3%BC", id)
	parsed, ok := ParseTemporaryID(id)
	require.True(t, ok)
	require.Equal(t, TemporaryID{rule, 1 << 31, mac, []string{"key~1"}, "repo:acme/shop ~ü", "", 0}, parsed)
	require.Equal(t, "repo:acme/shop ~ü ("+rule+")", DescribeKey(id))

	id, _ = format("a\x1b[2J")
	require.Equal(t, id, DescribeKey(id), "control characters stay escaped")

	padding := strings.Repeat("x", 100)
	one, _ := format(padding + "1" + padding)
	two, _ := format(padding + "2" + padding)
	require.LessOrEqual(t, len(one), MaxTemporaryID)
	require.NotEqual(t, one, two)

	_, ok = format(padding, rule, rule, rule)
	require.True(t, ok)
	_, ok = format("x", rule, rule, rule, rule)
	require.False(t, ok)
	require.False(t, IsTemporaryID("ASIAIOSFODNN7EXAMPLE"))
}
