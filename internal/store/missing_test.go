package store

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/store/msgindex"
)

// listedRuns is a Live that yields its runs as they are listed, and then returns err.
type listedRuns struct {
	emptyLive
	runs []Run
	err  error
}

func (l listedRuns) Each(_, _ uint64, f func(Run) error) error {
	for _, run := range l.runs {
		if err := f(run); err != nil {
			return err
		}
	}
	return l.err
}

func missingOf(t *testing.T, live listedRuns) (missing []Ref) {
	s, _ := archived(t, 1)
	require.Equal(t, live.err, s.Missing(live, noThrottle, func(ref Ref) error {
		missing = append(missing, ref)
		return nil
	}))
	return missing
}

func TestMissingLooksEachMessageUpOnceInTheOrderOfTheLog(t *testing.T) {
	runs := []Run{{Index: 5, Slot: 65535, N: 1}, {Index: 11, N: 1}, {Index: 2, Slot: 63, N: 137}, {Index: 2, N: 64}}
	var want []Ref
	for slot := range uint16(200) {
		want = append(want, at(2, slot))
	}
	want = append(want, at(5, 65535))
	require.Equal(t, want, missingOf(t, listedRuns{runs: runs}))
	require.Equal(t, want, missingOf(t, listedRuns{runs: runs, err: new(msgindex.PartialError)}))
}

func TestMissingChecksMoreMessagesThanItCollectsAtOnce(t *testing.T) {
	runs := []Run{{Index: 5, N: 1}, {Index: 6, N: 1}}
	for i := range uint64(maxUnchecked) {
		runs = append(runs, Run{Index: 11 + i/1024, Slot: uint16(i % 1024 * 64), N: 1})
	}
	runs = append(runs, Run{Index: 5, N: 1}, Run{Index: 2, N: 1})
	require.Equal(t, []Ref{at(5, 0), at(6, 0), at(2, 0)}, missingOf(t, listedRuns{runs: runs}))
}
