package flagvalue

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTimes(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	for s, want := range map[string]int64{"90s": 1_699_999_910, "1699999999": 1_699_999_999, "2023-11-14T22:13:20Z": 1_700_000_000} {
		at, err := ParseTime("to", s, now)
		require.NoError(t, err)
		require.Equal(t, want, at.Unix())
	}
}
