package testserver

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/clock"
)

// repeat starts a task that calls f after each period, until the test ends.
func repeat(t *testing.T, c clock.Clock, period time.Duration, f func()) {
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	task := clock.StartTask(c)
	wg.Go(func() {
		defer task.End()
		for task.Wait(t.Context(), period, nil); t.Context().Err() == nil; task.Wait(t.Context(), period, nil) {
			f()
		}
	})
}

func TestAdvanceStopsAtEachPieceOfWork(t *testing.T) {
	c, runs := clock.NewOffset(), 0
	repeat(t, c, time.Hour, func() { runs++ })
	require.NoError(t, Advance(t.Context(), c, 100*time.Hour+30*time.Minute))
	require.Equal(t, 100, runs)
	require.Equal(t, 100*time.Hour+30*time.Minute, c.Ahead())
}

func TestAdvanceLimitsItsStepsIfWorkRepeatsWithoutEnd(t *testing.T) {
	c, runs := clock.NewOffset(), 0
	repeat(t, c, time.Hour, func() { runs++ })
	require.NoError(t, Advance(t.Context(), c, maxAhead))
	require.Equal(t, exactSteps+coarseSteps, runs)
	require.Equal(t, maxAhead, c.Ahead())
}

func TestAdvanceReportsWorkThatDoesNotEnd(t *testing.T) {
	c := clock.NewOffset()
	ctx, cancel := context.WithCancel(t.Context())
	repeat(t, c, time.Hour, func() {
		cancel()
		<-t.Context().Done()
	})
	require.ErrorContains(t, Advance(ctx, c, 24*time.Hour), "of 24h0m0s: context canceled")
	require.LessOrEqual(t, c.Ahead(), time.Hour)
}
