package diskspace

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDiskForecast(t *testing.T) {
	const gib = 1 << 30
	start := time.Unix(1_800_000_000, 0)
	after := func(minutes int, free func(minute int) uint64) *int64 {
		f := &diskForecast{every: time.Minute}
		for s := range minutes * 60 {
			f.record(start.Add(time.Duration(s)*time.Second), free(s/60))
		}
		return f.fullIn(10 * gib)
	}
	sinks := func(m int) uint64 { return uint64(500-m) * gib }
	require.Nil(t, after(5, sinks), "too early to say")
	require.EqualValues(t, (500-119-10)*60, *after(120, sinks))
	require.Nil(t, after(120, func(m int) uint64 { return uint64(400-m/100*200) * gib }), "one large file")
	require.Nil(t, after(120, func(int) uint64 { return 400 * gib }))
	require.Nil(t, after(120, func(m int) uint64 { return uint64(100+m) * gib }), "it gets emptier")
	require.Nil(t, after(120, func(m int) uint64 { return 100_000*gib - uint64(m) }), "in years")
}

// The alarm fires below one day, and clears above two.
func TestForecastIsSteadyUnderASteadyLoad(t *testing.T) {
	const gib, day = 1 << 30, 24 * 60 * 60
	start := time.Unix(1_800_000_000, 0)
	for name, c := range map[string]struct{ period, amplitude int }{
		"snapshots":            {period: 31, amplitude: 2 * gib},
		"rare snapshots":       {period: 610, amplitude: 2 * gib},
		"backlogs":             {period: 7 * 60, amplitude: 10 * gib},
		"half-hourly backlogs": {period: 29 * 60, amplitude: 10 * gib},
	} {
		for _, leak := range []int{0, gib / 200} { // bytes per second
			if leak > 0 && c.period > 15*60 {
				continue // a cycle that is longer than a quarter of the samples hides a slower growth at times
			}
			f := &diskForecast{every: time.Minute}
			for s := range 4 * 3600 {
				free := 110*gib - s*leak - s%c.period*c.amplitude/c.period
				f.record(start.Add(time.Duration(s)*time.Second), uint64(free))
				left := f.fullIn(2 * gib)
				switch {
				case s < 3600:
				case leak == 0:
					require.Nil(t, left, "%s, second %d", name, s)
				default:
					require.NotNil(t, left, "%s, second %d", name, s)
					require.Less(t, *left, int64(day), "%s, second %d", name, s)
				}
			}
		}
	}
}

func TestForecastFollowsASuddenBacklogAndItsDrain(t *testing.T) {
	const gib = 1 << 30
	f := &diskForecast{every: time.Minute}
	now := time.Unix(1_800_000_000, 0)
	stay := func(minutes int, free uint64) *int64 {
		for range minutes {
			now = now.Add(time.Minute)
			f.record(now, free)
		}
		return f.fullIn(2 * gib)
	}
	require.Nil(t, stay(60, 100*gib))
	require.Nil(t, stay(1, 95*gib))
	require.Less(t, *stay(1, 90*gib), int64(24*60*60))
	require.Nil(t, stay(15, 100*gib))
}
