package pacing

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var start = time.Unix(1_700_000_000, 0)

func TestWhichStatusesPauseAndWhichLowerTheConcurrency(t *testing.T) {
	for status, want := range map[int]struct {
		paused bool
		limit  int
	}{
		429: {true, 1}, 503: {true, 1}, 0: {false, 1}, 500: {false, 1}, 502: {true, 1}, 504: {false, 1},
		302: {false, 8}, 404: {false, 8}, 422: {false, 8 + OpenAfter},
	} {
		b, w := new(Breaker), NewWindow(8, 100)
		for range OpenAfter {
			require.False(t, b.IsOpen(), status)
			b.Record(start, Outcome{Result: OfStatus(status)})
			w.Record(w.Begin(1), Outcome{Result: OfStatus(status)}, time.Millisecond)
		}
		require.Equal(t, want.paused, b.IsOpen(), status)
		require.Equal(t, want.limit, w.Limit(), status)
	}
}

func TestAnyCallThatTheHandlerTakesEndsThePause(t *testing.T) {
	for _, r := range []Result{Overloaded, Failed, Rejected, Succeeded} {
		var b Breaker
		b.Record(start, Outcome{Result: Unreached})
		require.True(t, b.IsOpen())
		b.Record(start, Outcome{Result: r, Probe: true})
		require.False(t, b.IsOpen())
		require.False(t, b.MaybeHold(start))
	}
}

func TestCallsThatFailTogetherHalveTheLimitOnce(t *testing.T) {
	w := NewWindow(16, 100)
	for _, call := range []Call{w.Begin(1), w.Begin(2), w.Begin(3), w.Begin(4)} {
		w.Record(call, Outcome{Result: Overloaded}, time.Second)
	}
	require.Equal(t, 8, w.Limit())
}

func TestOnlyErrorsThatComeCloseTogetherHalveTheLimit(t *testing.T) {
	for name, c := range map[string]struct {
		limit   int
		results string // e: a first attempt gets 500; r: a retry does; a dot: a success
		want    int
	}{
		"isolated errors":                {32, "e........e", 32},
		"close errors":                   {32, "e.......e", 16},
		"an error with a low limit":      {errorSpacing - 1, "e", 3},
		"retries among successes":        {32, "errr.rrrr.r", 32},
		"retries that overload together": {32, "rrrrr", 16},
	} {
		w := NewWindow(c.limit, c.limit)
		for _, result := range c.results {
			o := Outcome{Result: Overloaded, Retry: result == 'r'}
			if result == '.' {
				o.Result = Succeeded
			}
			w.Record(w.Begin(1), o, time.Millisecond)
		}
		require.Equal(t, c.want, w.Limit(), name)
	}
}

func TestSecondRoundOfTimeoutsHalvesTheLimitTwice(t *testing.T) {
	w := NewWindow(16, 100)
	for _, want := range []int{16, 4, 1, 1} {
		w.Record(w.Begin(1), Outcome{Result: Overloaded}, 2*safeLatency)
		require.Equal(t, want, w.Limit())
	}
}

func TestLimitExceedsTheBaseOnlyWhileItIsUsed(t *testing.T) {
	w := NewWindow(1, 100)
	for range 1000 {
		w.Record(w.Begin(1), Outcome{Result: Succeeded}, time.Millisecond)
	}
	require.Equal(t, BaseConcurrency, w.Limit())
	for range 1000 {
		w.Record(w.Begin(w.Limit()), Outcome{Result: Succeeded}, time.Millisecond)
	}
	require.Equal(t, 100, w.Limit())
	w.Restart()
	require.Equal(t, BaseConcurrency, w.Limit())
}

func TestLimitRisesAgainForAHandlerThatHasBecomeSlower(t *testing.T) {
	w := NewWindow(1, 100)
	for range 100 {
		w.Record(w.Begin(w.Limit()), Outcome{Result: Succeeded}, time.Millisecond)
	}
	for range 1000 {
		w.Record(w.Begin(w.Limit()), Outcome{Result: Succeeded}, 50*time.Millisecond)
	}
	require.Equal(t, 100, w.Limit())
}

func TestRestartDoesNotRaiseTheLimitOfASlowHandler(t *testing.T) {
	for latency, want := range map[time.Duration]int{time.Second: 16, safeLatency: 8} {
		w := NewWindow(16, 100)
		w.Record(w.Begin(1), Outcome{Result: Succeeded}, latency)
		w.Record(w.Begin(1), Outcome{Result: Overloaded}, 2*safeLatency)
		w.Restart()
		require.Equal(t, want, w.Limit(), latency)
	}
}

func TestCallOfAReplacedWindowIsIgnored(t *testing.T) {
	old, w := NewWindow(1, 100), NewWindow(1, 100)
	old.Record(old.Begin(1), Outcome{Result: Succeeded}, time.Millisecond)
	w.Record(old.Begin(1), Outcome{Result: Succeeded}, time.Millisecond)
	require.Equal(t, 1, w.Limit())
}

func TestRetriesThatGet502NeitherOpenNorCloseTheBreaker(t *testing.T) {
	var b Breaker
	for range 2 * OpenAfter {
		b.Record(start, Outcome{Result: BadGateway, Retry: true})
	}
	require.False(t, b.IsOpen())
	b.Record(start, Outcome{Result: Unreached})
	b.Record(start, Outcome{Result: BadGateway, Retry: true, Probe: true})
	require.True(t, b.IsOpen())
}

// refusing returns a breaker that has recorded n refusals in a row.
func refusing(n int) (b Breaker) {
	for range n {
		b.Record(start, Outcome{Result: Unavailable})
	}
	return b
}

func TestTimesOfTheNextProbes(t *testing.T) {
	for name, c := range map[string]struct {
		Outcome
		probes       int
		fresh, retry time.Duration // seconds until a new message is called, and one that has failed before
	}{
		"the first probe":      {Outcome{Result: Unavailable}, 1, 1, 2},
		"the third":            {Outcome{Result: BadGateway}, 3, 1, 8},
		"a long outage":        {Outcome{Result: Unavailable}, 50, 1, 30},
		"retries that get 502": {Outcome{Result: BadGateway, Retry: true}, 3, 1, 8},
		"Retry-After":          {Outcome{Result: Unavailable, HasRetryAfter: true}, 50, 1, 1},
		"status 429":           {Outcome{Result: Throttled}, 50, 1, 1},
		"retries that get 429": {Outcome{Result: Throttled, HasRetryAfter: true, Retry: true}, 3, 1, 8},
		"429 with one attempt": {Outcome{Result: Throttled, HasRetryAfter: true, SlowProbes: true}, 3, 8, 8},
		"only one attempt":     {Outcome{Result: Unavailable, SlowProbes: true}, 3, 8, 8},
		"an unreached handler": {Outcome{Result: Unreached}, 3, 8, 8},
	} {
		b := refusing(OpenAfter) // allows a probe after a second
		c.Probe = true
		for range c.probes {
			b.Record(start, c.Outcome)
		}
		require.Equal(t, start.Add(c.fresh*time.Second), b.ProbeAt(), name)
		require.True(t, b.MaybeHold(start.Add(c.retry*time.Second-1)), name)
		require.False(t, b.MaybeHold(start.Add(c.retry*time.Second)), name)
	}
}

func TestOnlyFiveRefusalsIn32CallsPauseOtherMessages(t *testing.T) {
	for successes, want := range map[int]time.Duration{27: MinPause, 28: 0} {
		for _, result := range []Result{Throttled, Unavailable} {
			b := refusing(OpenAfter - 1)
			for range successes {
				b.Record(start, Outcome{Result: Succeeded})
			}
			b.Record(start, Outcome{Result: result})
			require.Equal(t, want, b.Throttle(Outcome{Result: result}), successes)
		}
	}
}

func TestFrequentRefusalsOfNewMessagesPauseAllForASecond(t *testing.T) {
	b := refusing(OpenAfter)
	b.Record(start, Outcome{Result: Succeeded})
	for i, step := range []struct {
		Outcome
		pause time.Duration
	}{
		{Outcome{Result: Throttled}, MinPause},
		{Outcome{Result: Throttled, HasRetryAfter: true}, MinPause},
		{Outcome{Result: Throttled, Retry: true}, 0},
		{Outcome{Result: Unavailable}, 0},
		{Outcome{Result: Succeeded}, 0},
		{Outcome{Result: Unavailable}, MinPause},
		{Outcome{Result: Unavailable}, 0},
		{Outcome{Result: Succeeded}, 0},
		{Outcome{Result: Throttled}, MinPause},
	} {
		b.Record(start, step.Outcome)
		require.Equal(t, step.pause, b.Throttle(step.Outcome), "step %d", i)
	}
}
