package queue

import (
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

func TestMemoryOfHolesIsCloseToTheHeap(t *testing.T) {
	const n = 40_000
	for name, to := range map[string]api.QueueID{"deleted": 0, "moved, so that no rewind restores them": 9} {
		s := New(0, api.ShardAttributes{Rewind: time.Hour})
		s.Arrive(0, n)
		runtime.GC() // pools survive one collection
		before := inUse()
		take(&s, to, 0, n, func(seq uint64) bool { return seq%2 == 1 })
		heap := inUse() - before
		t.Logf("%s: %d holes take %d bytes, and count as %d", name, n/2, heap, s.Memory().Holes)
		require.InEpsilon(t, heap, s.Memory().Holes, 0.35, name)
		require.Zero(t, s.Memory().Total, name)
		runtime.KeepAlive(&s)
	}
}

func TestLongHoleTakesNoMoreMemoryThanAShortOne(t *testing.T) {
	s := New(0, api.ShardAttributes{})
	s.Arrive(0, 1000)
	take(&s, 0, 1, 1000, func(uint64) bool { return true })
	require.EqualValues(t, laneHolesMemory+spanMemory, s.Memory().Holes)
}

func TestAddsHolesPredictsTheStep(t *testing.T) {
	const n = 7
	inSet := func(set int) func(uint64) bool { return func(seq uint64) bool { return set>>seq&1 == 1 } }
	for earlier := range 1 << n {
		for leaving := range 1 << n {
			s := New(0, api.ShardAttributes{})
			s.Arrive(0, n)
			take(&s, 0, 0, n, inSet(earlier))
			var step []command.Picked
			for seq := range uint64(n) {
				if inSet(leaving)(seq) {
					step = append(step, command.Picked{Seq: seq, N: 1})
				}
			}
			before, predicted := len(s.main.skip().all().list), s.AddsHoles(step)
			take(&s, 0, 0, n, inSet(leaving))
			if after := len(s.main.skip().all().list); predicted != (after > before) {
				t.Fatalf("taking %07b after %07b: %d holes became %d, but AddsHoles was %v",
					leaving, earlier, before, after, predicted)
			}
		}
	}
}
