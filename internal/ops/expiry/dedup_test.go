package expiry

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestVeryLowDedupRateIsGivenPerDay(t *testing.T) {
	for maxIDs, want := range map[int]string{0: "24.3/s", 1: "1/d", 1000: "1000/d", 86400: "1/s"} {
		rate, low := DedupRate(24*time.Hour, maxIDs)
		require.True(t, low)
		require.Equal(t, want, rate)
	}
}
