package queue

import (
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/test/support/seed"
)

func allocatedBy(work func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	work()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestKeptHolesMakeNoLaterWorkExpensive(t *testing.T) {
	const holes, behind = 20_000, 100
	s := New(0, api.ShardAttributes{})
	for i := range uint64(holes) {
		s.Keep(0, 2*i, 1)
	}
	require.Less(t, allocatedBy(func() {
		for i := range uint64(behind) {
			s.Keep(0, 2*holes-1+i, 1)
		}
	}), uint64(holes), "keeping the messages behind the holes")
	require.Less(t, allocatedBy(func() { s.Stored(func(int64, uint64, uint64) bool { return true }) }), uint64(holes))
}

func spansByLane(visit func(func(lane int64, lo, hi uint64) bool)) map[int64][]span {
	lanes := make(map[int64][]span)
	visit(func(lane int64, lo, hi uint64) bool {
		lanes[lane] = append(lanes[lane], span{lo, hi})
		return true
	})
	return lanes
}

func TestStoredIsTheUnionOfLiveAndKept(t *testing.T) {
	rng := rand.New(rand.NewPCG(seed.First(t), 1))
	s := New(0, api.ShardAttributes{})
	want := make(map[int64][]span)
	note := func(lane int64, lo, hi uint64) { want[lane] = newSpans(append(want[lane], span{lo, hi})).list }
	for lane := int64(0); lane < 8; lane += 2 {
		s.Stage(lane, 0, 3)
		note(lane, 0, 3)
	}
	s.KeepLive()
	require.Equal(t, want, spansByLane(s.Stored))

	ends := map[int64]uint64{0: 3, 2: 3, 4: 3, 6: 3}
	for range 200 {
		frozen := s.Freeze()
		before := spansByLane(frozen.Stored)
		lane := rng.Int64N(8)
		lo := ends[lane] + rng.Uint64N(3)
		n := 1 + rng.Uint64N(2)
		require.Zero(t, s.Keep(lane, lo, n))
		require.Equal(t, n, s.Keep(lane, lo, n))
		ends[lane] = lo + n
		note(lane, lo, lo+n)
		require.Equal(t, want, spansByLane(s.Stored))
		require.Equal(t, before, spansByLane(frozen.Stored))
	}
	for lane, end := range ends {
		for seq := range end + 1 {
			require.Equal(t, spans{list: want[lane]}.has(seq), s.kept.has(command.LaneSeq{Lane: lane, Seq: seq}))
		}
	}
	s.Stage(4, 3, 10) // live positions that cover several kept spans
	note(4, 3, 13)
	r := codec.NewReader(s.AppendKept(nil))
	s.ReleaseKept()
	s.ReadKept(&r)
	require.NoError(t, r.End())
	require.Equal(t, want, spansByLane(s.Stored))

	visited := 0
	s.Stored(func(int64, uint64, uint64) bool {
		visited++
		return visited < 5
	})
	require.Equal(t, 5, visited)
}
