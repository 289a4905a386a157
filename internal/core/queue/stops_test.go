package queue

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/codec"
)

func TestManyStopsMakeNoMessageOlderAndNoneMuchYounger(t *testing.T) {
	const minute, hour = 60_000, 3_600_000
	random, now := rand.New(rand.NewPCG(1, 2)), int64(1)
	var kept, all Stops
	for range 20_000 {
		length := random.Int64N(10 * minute)
		kept = kept.set(true, now).set(false, now+length)
		all = append(all, Interval{now, now + length})
		now += length + random.Int64N(10*minute)
	}
	require.Len(t, kept, maxStops)
	for sent := now; all.Age(sent, now) < maxAge; sent -= hour {
		require.LessOrEqual(t, kept.Age(sent, now), all.Age(sent, now))
		require.Greater(t, kept.Age(sent, now), all.Age(sent, now)-12*hour)
	}
	reader := codec.NewReader(kept.set(true, now).append(nil))
	require.Equal(t, kept.set(true, now), readStops(&reader))
	require.NoError(t, reader.End())
}
