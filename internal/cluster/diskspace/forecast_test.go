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
