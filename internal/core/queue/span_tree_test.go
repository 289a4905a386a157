package queue

import (
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/test/support/seed"
)

func TestSpanTreeAgreesWithSpans(t *testing.T) {
	const end = 30_000 // enough spans for three levels
	rng := rand.New(rand.NewPCG(seed.First(t), 1))
	var tree spanTree
	var want spans
	low := uint64(0)
	for round := range 120 {
		old, before := tree, want
		var added []span
		for range 60 {
			lo := low + rng.Uint64N(end)
			added = append(added, span{lo, lo + 1 + rng.Uint64N(uint64(1+round/10))})
		}
		switch round % 40 {
		case 9, 19:
			low += rng.Uint64N(end / 10)
		case 29:
			added = append(added, span{low - 1, low})
		case 39:
			low += end * 2 / 3
		}
		tree, want = tree.with(newSpans(slices.Clone(added))), union(want, newSpans(added))
		if round%40 != 29 {
			tree, want = tree.from(low), want.from(low)
		}
		require.True(t, slices.Equal(want.list, tree.all().list))
		require.True(t, slices.Equal(before.list, old.all().list), "an earlier version has changed")
		require.Equal(t, want.n, tree.n)
		for range 20 {
			lo := rng.Uint64N(low + end)
			hi := lo + rng.Uint64N(500)
			part := want.within(newSpans([]span{{lo, hi}}))
			require.Equal(t, want.has(lo), tree.has(lo))
			require.Equal(t, want.from(lo).n, tree.countFrom(lo))
			require.True(t, slices.Equal(part.list, tree.within(lo, hi).list))
			backward := slices.Collect(tree.walk(lo, hi, true))
			slices.Reverse(backward)
			require.True(t, slices.Equal(part.list, backward))
		}
	}
}

// take lets a job move or delete the messages of the main lane in [lo, hi) that it selects, one by one.
func take(s *Shard, to api.QueueID, lo, hi uint64, selects func(seq uint64) bool) {
	for seq := lo; seq < hi; seq++ {
		if selects(seq) {
			s.pick(command.Picked{To: to, Seq: seq, N: 1})
			s.Forget(s.transfers.number())
		}
	}
}

func TestPagesOfAViewAddUpToTheWholeList(t *testing.T) {
	const n = 600
	rng := rand.New(rand.NewPCG(seed.First(t), 2))
	s := New(0, api.ShardAttributes{Rewind: time.Hour})
	s.Arrive(0, n)
	states := slices.Repeat([]api.State{api.StateReady}, n)
	for seq := range uint64(n) {
		switch rng.IntN(4) {
		case 0:
			take(&s, 0, seq, seq+1, func(uint64) bool { return true })
			states[seq] = api.StateDeleted
		case 1:
			take(&s, 9, seq, seq+1, func(uint64) bool { return true })
			states[seq] = ""
		}
	}
	for i := range 100 { // as if their locks had ended
		s.returned.add(run{seq: s.main.next(), n: 1, count: uint32(1 + i%2)})
	}
	for _, state := range []api.State{api.StateAll, api.StateReady, api.StateDeleted} {
		for _, back := range []bool{false, true} {
			whole, end := s.View(0, state, nil, back).Messages(n)
			require.Nil(t, end)
			got := make([]api.State, n)
			for _, r := range whole {
				copy(got[r.Seq:], slices.Repeat([]api.State{r.State}, int(r.N)))
			}
			for seq, want := range states {
				if state != api.StateAll && state != want {
					want = ""
				}
				require.Equal(t, want, got[seq], "position %d in a view of %s", seq, state)
			}
			for _, size := range []int{1, 3, 50} {
				view := s.View(0, state, nil, back)
				runs, next := view.Messages(size)
				for next != nil {
					var page []ViewRun
					page, next = view.From(*next).Messages(size)
					runs = append(runs, page...)
				}
				require.Equal(t, whole, runs, "%s, back %v, pages of %d", state, back, size)
			}
		}
	}
}

func TestStepOfAJobCostsTheSameAmongManyHoles(t *testing.T) {
	everySecond := func(seq uint64) bool { return seq%2 == 1 }
	for name, c := range map[string]struct{ earlier, selects func(seq uint64) bool }{
		"every second":      {nil, everySecond},
		"runs of twenty":    {nil, func(seq uint64) bool { return seq%40 >= 20 }},
		"after another job": {func(seq uint64) bool { return seq%4 == 2 }, everySecond},
	} {
		for _, to := range []api.QueueID{0, 9} {
			bytes := func(n uint64) uint64 {
				s := New(0, api.ShardAttributes{Rewind: time.Hour})
				s.Arrive(0, int(2*n))
				if c.earlier != nil {
					take(&s, to, 0, 2*n, c.earlier)
				}
				take(&s, to, 0, n, c.selects)
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				for at := n; at < n+1024; at += 32 {
					s.View(0, api.StateAll, &command.LaneSeq{Seq: at}, false).Messages(16)
					s.View(0, api.StateReady, &command.LaneSeq{Seq: math.MaxUint64}, true).Messages(16)
					take(&s, to, at, at+32, c.selects)
					s.Skipped(0)
					s.main.next()
				}
				runtime.ReadMemStats(&after)
				return after.TotalAlloc - before.TotalAlloc
			}
			require.Less(t, bytes(40_000), 2*bytes(4000), "%s, to queue %d", name, to)
		}
	}
}
