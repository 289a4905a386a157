package client

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Small messages have grown the prefetch, and then large ones arrive while no handler finishes.
func TestGrownPrefetchStaysWithinItsBytes(t *testing.T) {
	const size = 100 << 10
	s := slots{usual: 32, free: 32}
	s.setExtra(maxPrefetchMessages - s.usual)
	for s.room() > 0 {
		c := s.take(MaxBatch, MaxBatch)
		some := make([]*delivery, c.n)
		for i := range some {
			some[i] = &delivery{size: size}
		}
		s.answered(c, some, time.Millisecond)
	}
	require.LessOrEqual(t, s.bytes, maxPrefetchBytes)
	require.Greater(t, s.bytes, maxPrefetchBytes-2*size)
}
