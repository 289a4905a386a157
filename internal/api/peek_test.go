package api

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPosition(t *testing.T) {
	want := Position{Ordinal: 127, Lane: 1_700_000_000_000, Seq: 1<<64 - 1}
	text, err := want.MarshalText()
	require.NoError(t, err)
	var got Position
	require.NoError(t, got.UnmarshalText(text))
	require.Equal(t, want, got)
	require.Equal(t, "127-1700000000000-18446744073709551615", string(text))
	for _, wrong := range []string{"", "1", "1-2", "1-2-3-4", "1-2-3 ", " 1-2-3", "01-2-3", "+1-2-3", "128-2-3", "300-2-3", "1--2-3", "1-2-18446744073709551616", "a-b-c"} {
		require.Error(t, got.UnmarshalText([]byte(wrong)), wrong)
	}
	require.Equal(t, want, got)

	again, err := ReadPayload[Peek](Payload(Peek{From: &want}))
	require.NoError(t, err)
	require.Equal(t, Peek{From: &want}, again)
}
