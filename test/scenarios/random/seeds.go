package random

import (
	"fmt"
	"iter"
	"maps"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// minBatch is the number of runs from which the share of exempt messages is limited. One recovery can exceed it.
const minBatch = 30

// scripts generates a number of scripts, from CMQ_RANDOM_SEED or else from first. See TestSeeds for its other variables.
func scripts(t *testing.T, first, runs uint64) iter.Seq2[uint64, script] {
	first = numberFromEnv(t, "CMQ_RANDOM_SEED", first)
	require.Less(t, first, first+runs, "the number of runs must be at least 1, and the last seed must fit into 64 bits")
	return func(yield func(uint64, script) bool) {
		started := uint64(0)
		for seed := first; started < runs && (!t.Failed() || os.Getenv("CMQ_RANDOM_CONTINUE") != ""); seed++ {
			s := generate(seed)
			if s.layout == oneCluster && os.Getenv("CMQ_RANDOM_SITES") != "" {
				continue
			}
			started++
			if !yield(seed, s) {
				return
			}
		}
	}
}

func numberFromEnv(t *testing.T, name string, otherwise uint64) uint64 {
	if os.Getenv(name) == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(os.Getenv(name), 0, 64)
	require.NoError(t, err, "%s must be a number", name)
	return n
}

// totals has the sums of the counts of several runs.
type totals map[string]int

func (total totals) add(r result) {
	total["runs"]++
	for what, n := range r.counts {
		total[what] += n
	}
}

func (total totals) printAndCheck(t *testing.T) {
	for _, what := range slices.Sorted(maps.Keys(total)) {
		fmt.Fprintf(t.Output(), "%8d  %s\n", total[what], what)
	}
	if total["runs"] >= minBatch {
		require.LessOrEqual(t, 10*total[exemptMessages], total[acknowledgedMessages],
			"more than a tenth of the acknowledged messages were exempt from the rule against loss")
	}
}
