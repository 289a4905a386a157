package sortedmap

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChangedAgreesWithAComparisonOfAllEntries(t *testing.T) {
	const keys = 200
	rng := rand.New(rand.NewPCG(1, 2))
	current := new(Map[int, int])
	copies := []*Map[int, int]{Copy(current)}
	for round := range 2000 {
		if round%300 == 299 { // an old copy gets a second descendant
			current = Copy(copies[rng.IntN(len(copies))])
		}
		for range rng.IntN(12) {
			if key := rng.IntN(keys); rng.IntN(3) == 0 {
				Delete(current, key)
			} else {
				Set(current, key, rng.IntN(3))
			}
		}
		a, b := Copy(current), copies[max(0, len(copies)-1-rng.IntN(20))]
		copies = append(copies, a)
		var want []int
		for key := range keys {
			inA, hasA := Get(a, key)
			if inB, hasB := Get(b, key); hasA != hasB || inA != inB {
				want = append(want, key)
			}
		}
		require.Equal(t, want, append([]int(nil), Changed(a, b)...), "round %d", round)
		require.Equal(t, want, append([]int(nil), Changed(b, a)...), "round %d", round)
	}
}

func TestChangedFindsAChangeThatTheHistoryHasForgotten(t *testing.T) {
	m := new(Map[int, int])
	old := Copy(m)
	Set(m, 1, 1)
	for i := range 10 * minHistory {
		Set(m, 0, i)
	}
	require.LessOrEqual(t, len(m.history.keys), minHistory)
	require.Equal(t, []int{0, 1}, Changed(old, Copy(m)))
}
