package clock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/test/support/manualclock"
)

// onBothClocks runs a test on the real clock and on a manual clock. advance returns when all due timers have fired.
func onBothClocks(t *testing.T, test func(t *testing.T, c clock.Clock, advance func(time.Duration))) {
	t.Run("real", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			test(t, clock.Real(), synctest.Sleep)
		})
	})
	t.Run("manual", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := manualclock.New(start)
			test(t, m, func(d time.Duration) {
				synctest.Wait()
				m.Advance(d)
				synctest.Wait()
			})
		})
	})
}

func TestSinceAndUntil(t *testing.T) {
	onBothClocks(t, func(t *testing.T, c clock.Clock, advance func(time.Duration)) {
		began := clock.Instant(c)
		require.False(t, began.IsZero())
		advance(time.Minute)
		require.Equal(t, time.Minute, clock.Since(c, began))
		require.Equal(t, 59*time.Minute, clock.Until(c, began.Add(time.Hour)))
	})
}

func TestInstantIgnoresTheWallClock(t *testing.T) {
	m := manualclock.New(start)
	began := clock.Instant(m)
	m.SetWall(start.Add(time.Hour))
	require.Zero(t, clock.Since(m, began))
}

func TestSleep(t *testing.T) {
	onBothClocks(t, func(t *testing.T, c clock.Clock, advance func(time.Duration)) {
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 2)
		go func() { ended <- clock.Sleep(ctx, c, time.Minute) }()
		go func() { ended <- clock.Sleep(ctx, c, time.Hour) }()
		advance(time.Minute - 1)
		require.Empty(t, ended)
		advance(1)
		require.NoError(t, <-ended)
		cancel()
		require.ErrorIs(t, <-ended, context.Canceled)
	})
}

func TestWait(t *testing.T) {
	onBothClocks(t, func(t *testing.T, c clock.Clock, advance func(time.Duration)) {
		ctx, cancel := context.WithCancel(t.Context())
		event, ended := make(chan struct{}), make(chan bool, 3)
		go func() { ended <- clock.Wait(ctx, c, time.Minute, event) }()
		go func() { ended <- clock.Wait(ctx, c, time.Hour, event) }()
		go func() { ended <- clock.Wait(ctx, c, time.Hour, nil) }()
		advance(time.Minute - 1)
		require.Empty(t, ended)
		advance(1)
		require.False(t, <-ended)
		close(event)
		require.True(t, <-ended)
		cancel()
		require.False(t, <-ended)
	})
}

func TestTicker(t *testing.T) {
	onBothClocks(t, func(t *testing.T, c clock.Clock, advance func(time.Duration)) {
		ticker := clock.NewTicker(c, time.Second)
		ticksAfter := func(d time.Duration) (n int) {
			advance(d)
			for ; ; n++ {
				select {
				case <-ticker.C:
				default:
					return n
				}
			}
		}
		require.Equal(t, 0, ticksAfter(time.Second-1))
		require.Equal(t, 1, ticksAfter(1))
		require.Equal(t, 1, ticksAfter(time.Minute), "missed ticks are dropped")
		require.Equal(t, 1, ticksAfter(time.Second))
		ticker.Stop()
		require.Equal(t, 0, ticksAfter(time.Minute))
	})
}

func TestWithTimeout(t *testing.T) {
	onBothClocks(t, func(t *testing.T, c clock.Clock, advance func(time.Duration)) {
		type key struct{}
		parent, cancelParent := context.WithCancel(context.WithValue(t.Context(), key{}, "value"))
		ctx, cancel := clock.WithTimeout(parent, c, time.Minute)
		defer cancel()
		derived, cancelDerived := context.WithCancel(ctx)
		defer cancelDerived()
		longer, cancelLonger := clock.WithTimeout(parent, c, time.Hour)
		defer cancelLonger()
		canceled, cancelEarly := clock.WithTimeout(parent, c, time.Minute)
		cancelEarly()
		expired, cancelExpired := clock.WithTimeout(parent, c, 0)
		defer cancelExpired()
		require.Equal(t, context.DeadlineExceeded, expired.Err())
		require.Equal(t, "value", ctx.Value(key{}))

		advance(time.Minute - 1)
		require.NoError(t, ctx.Err())
		advance(1)
		<-ctx.Done()
		require.Equal(t, context.DeadlineExceeded, ctx.Err())
		require.Equal(t, context.DeadlineExceeded, context.Cause(ctx))
		require.Equal(t, context.DeadlineExceeded, derived.Err())
		require.Equal(t, context.Canceled, canceled.Err())
		require.NoError(t, longer.Err())
		cancelParent()
		require.Equal(t, context.Canceled, longer.Err())
	})
}

func TestCanceledTimeoutLeavesNoTimer(t *testing.T) {
	m := manualclock.New(start)
	ctx, cancel := clock.WithTimeout(context.Background(), m, time.Minute)
	_, has := ctx.Deadline()
	require.False(t, has, "a socket would compare the deadline with real time")
	cancel()
	_, running := m.Next()
	require.False(t, running)
}

func TestReadingAClockAllocatesNothing(t *testing.T) {
	for _, c := range []clock.Clock{clock.Real(), manualclock.New(start)} {
		require.Zero(t, testing.AllocsPerRun(100, func() { clock.Until(c, clock.Instant(c).Add(clock.Since(c, start))) }))
	}
}
