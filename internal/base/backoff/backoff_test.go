package backoff

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/clock"
)

func TestAttemptsPauseLongerUntilTheContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		began, seconds := time.Now(), map[int]float64{}
		for attempt := range Attempts(ctx, clock.Real(), time.Second, 5*time.Second) {
			seconds[attempt] = time.Since(began).Seconds()
		}
		require.Equal(t, map[int]float64{1: 0, 2: 1, 3: 3, 4: 7, 5: 12, 6: 17}, seconds)
		require.Equal(t, 20*time.Second, time.Since(began))
	})
}

func TestPausesStayWithinTheirLimits(t *testing.T) {
	require.Equal(t, time.Second, Next(0, time.Second, time.Minute))
	require.Equal(t, time.Second, After(0, time.Second, time.Minute))
	require.Equal(t, time.Minute, After(math.MaxInt, time.Second, time.Minute))
	require.Zero(t, Jitter(0))
	for range 100 {
		require.InDelta(t, 0.75, Jitter(time.Second).Seconds(), 0.25)
	}
}
