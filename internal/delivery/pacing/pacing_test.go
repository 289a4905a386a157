package pacing

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWhichStatusesPauseAndWhichLowerTheConcurrency(t *testing.T) {
	for status, want := range map[int]struct {
		paused bool
		limit  int
	}{
		429: {true, 1}, 503: {true, 1}, 0: {false, 1}, 500: {false, 1}, 502: {false, 1}, 504: {false, 1},
		302: {false, 8}, 404: {false, 8}, 422: {false, 8 + OpenAfter},
	} {
		b, w := new(Breaker), NewWindow(8, 100)
		for range OpenAfter {
			require.False(t, b.IsOpen(), status)
			b.Record(OfStatus(status), false)
			w.Record(w.Begin(1), OfStatus(status), time.Millisecond)
		}
		require.Equal(t, want.paused, b.IsOpen(), status)
		require.Equal(t, want.limit, w.Limit(), status)
	}
}

func TestAnyCallThatTheHandlerTakesEndsThePause(t *testing.T) {
	for _, r := range []Result{Overloaded, Failed, Rejected, Succeeded} {
		var b Breaker
		require.Equal(t, MinPause, b.Record(Unreached, false))
		require.Zero(t, b.Record(r, true))
		require.False(t, b.IsOpen())
	}
}

func TestCallsThatFailTogetherHalveTheLimitOnce(t *testing.T) {
	w := NewWindow(16, 100)
	for _, call := range []Call{w.Begin(1), w.Begin(2), w.Begin(3)} {
		w.Record(call, Overloaded, time.Second)
	}
	require.Equal(t, 8, w.Limit())
}

func TestLimitExceedsTheBaseOnlyWhileItIsUsed(t *testing.T) {
	w := NewWindow(1, 100)
	for range 1000 {
		w.Record(w.Begin(1), Succeeded, time.Millisecond)
	}
	require.Equal(t, BaseConcurrency, w.Limit())
	for range 1000 {
		w.Record(w.Begin(w.Limit()), Succeeded, time.Millisecond)
	}
	require.Equal(t, 100, w.Limit())
	w.Restart()
	require.Equal(t, BaseConcurrency, w.Limit())
}

func TestLimitRisesAgainForAHandlerThatHasBecomeSlower(t *testing.T) {
	w := NewWindow(1, 100)
	for range 100 {
		w.Record(w.Begin(w.Limit()), Succeeded, time.Millisecond)
	}
	for range 1000 {
		w.Record(w.Begin(w.Limit()), Succeeded, 50*time.Millisecond)
	}
	require.Equal(t, 100, w.Limit())
}

func TestRestartDoesNotRaiseTheLimitOfASlowHandler(t *testing.T) {
	for latency, want := range map[time.Duration]int{time.Second: 16, safeLatency: 8} {
		w := NewWindow(16, 100)
		w.Record(w.Begin(1), Succeeded, latency)
		w.Record(w.Begin(1), Overloaded, 2*safeLatency)
		w.Restart()
		require.Equal(t, want, w.Limit(), latency)
	}
}

func TestCallOfAReplacedWindowIsIgnored(t *testing.T) {
	old, w := NewWindow(1, 100), NewWindow(1, 100)
	old.Record(old.Begin(1), Succeeded, time.Millisecond)
	w.Record(old.Begin(1), Succeeded, time.Millisecond)
	require.Equal(t, 1, w.Limit())
}
