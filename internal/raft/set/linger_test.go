package set

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// workload simulates clients of a leader whose rounds take one millisecond.
type workload struct {
	starts []time.Duration // arrival times of requests that do not depend on replies
	again  time.Duration   // delay between a reply and the client's next request; 0 means no next request
}

// meanWait returns the mean request latency from the hundredth entry on.
func (c workload) meanWait(lingers bool) time.Duration {
	const step, round = 10 * time.Microsecond, time.Millisecond
	var g linger
	var waiting, flying []time.Duration
	var given, answered uint64
	var lands, sum, n time.Duration
	coming, entries := slices.Clone(c.starts), 0
	for now := step; now < 3*time.Second; now += step {
		for ; len(coming) > 0 && coming[0] <= now; coming = coming[1:] {
			waiting, given = append(waiting, now), given+1
		}
		if len(flying) > 0 && now >= lands {
			for _, came := range flying {
				if entries >= 100 {
					sum, n = sum+now-came, n+1
				}
				if c.again > 0 {
					coming = append(coming, now+c.again)
				}
			}
			if c.again > 0 {
				slices.Sort(coming)
			}
			answered, flying = answered+uint64(len(flying)), nil
			if lingers {
				g.onApplied(now, given, answered)
			}
		}
		if !g.waiting(now, given) && len(flying) == 0 && len(waiting) > 0 {
			g.onProposed(now, given)
			flying, waiting, lands, entries = waiting, nil, now+round, entries+1
		}
	}
	return sum / n
}

func every(d time.Duration, n int) (list []time.Duration) {
	for i := range n {
		list = append(list, time.Duration(i)*d)
	}
	return list
}

// atRandom returns the arrival times of a Poisson process with the given mean interval, for three seconds.
func atRandom(mean time.Duration) (list []time.Duration) {
	random := rand.New(rand.NewPCG(1, 1))
	for at := time.Duration(0); at < 3*time.Second; at += time.Duration(random.ExpFloat64() * float64(mean)) {
		list = append(list, at)
	}
	return list
}

func TestLingerShortensWaitsOrCostsLittle(t *testing.T) {
	const µs = time.Microsecond
	for name, row := range map[string]struct {
		workload
		maxRatio float64 // relative to the latency without lingering
	}{
		"one client":                {workload{every(0, 1), 100 * µs}, 1},
		"a producer and a worker":   {workload{[]time.Duration{0, 0, 500 * µs}, 100 * µs}, 0.6}, // the worker sends a delete and a receive
		"3 that work for long":      {workload{every(300*µs, 3), 5000 * µs}, 1.03},
		"pairs that do not wait":    {workload{slices.Sorted(slices.Values(slices.Repeat(every(2500*µs, 1100), 2))), 0}, 1.03},
		"64 that are back at once":  {workload{every(30*µs, 64), 200 * µs}, 0.6},
		"64 in three groups":        {workload{every(50*µs, 64), 1300 * µs}, 0.65},
		"64 that work for long":     {workload{every(300*µs, 64), 20_000 * µs}, 1.03},
		"arrivals that do not wait": {workload{every(50*µs, 60_000), 0}, 1.03},
		"few such arrivals":         {workload{every(700*µs, 4000), 0}, 1},
		"random, 500 a second":      {workload{atRandom(2000 * µs), 0}, 1.03},
		"random, 1,000 a second":    {workload{atRandom(1000 * µs), 0}, 1.03},
		"random, 3,000 a second":    {workload{atRandom(333 * µs), 0}, 1.03},
	} {
		with, without := row.meanWait(true), row.meanWait(false)
		require.LessOrEqual(t, float64(with), row.maxRatio*float64(without), "%s: %v instead of %v", name, with, without)
	}
}

func TestLingerIsBounded(t *testing.T) {
	var g linger
	g.onProposed(0, 64)
	g.onApplied(time.Second, 64, 64) // after a disk stall
	require.Equal(t, 56, g.awaited(64))
	require.Equal(t, time.Second+maxLinger, g.wake())
	require.True(t, g.waiting(g.wake()-1, 65))
	require.False(t, g.waiting(g.wake(), 65))
	require.Zero(t, g.wake())
}
