package flagvalue

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSizes(t *testing.T) {
	for text, want := range map[string]int{
		"0": 0, "65536": 65536, "64K": 65536, "64k": 65536, "64KB": 65536, "64KiB": 65536, "64 KiB": 65536, "1M": 1 << 20, "1mb": 1 << 20, "2GiB": 2 << 30, "7B": 7,
		"0x1B": 27, "65_536": 65536, "010": 10, "010K": 10240,
		"": -1, "K": -1, "64X": -1, "64KK": -1, "64iB": -1, "-1": -1, "1.5K": 1536, "9223372036854775807": 9223372036854775807, "9223372036854775807K": -1,
	} {
		got := Size(-1)
		err := got.Set(text)
		require.Equal(t, want, int(got), text)
		require.Equal(t, want == -1, err != nil, text)
	}
}
