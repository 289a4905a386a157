package repair

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

func TestWindowsCoverTheSpansWithinTheLimit(t *testing.T) {
	for name, c := range map[string]struct{ spans, want []span }{
		"small spans share a window": {[]span{{7, 8, 60}, {1, 2, 30}, {4, 6, 30}}, []span{{1, 6, 60}, {7, 8, 60}}},
		"overlapping spans are divided": {
			[]span{{0, 20, 125}, {5, 25, 125}}, []span{{0, 10, 100}, {10, 20, 100}, {20, 25, 50}},
		},
		"an entry is not divided": {[]span{{3, 5, 600}}, []span{{3, 4, 300}, {4, 5, 300}}},
	} {
		require.Equal(t, c.want, windowsOf(c.spans, 100), name)
	}
}

// scatteredLive has a range of 1 MiB for each of its entries, and counts the walks.
type scatteredLive struct{ entries, walks uint64 }

func (l *scatteredLive) Weigh(f func(lo, hi, bytes uint64)) error {
	for i := range l.entries {
		f(2*i, 2*i+1, 1<<20)
	}
	return nil
}

func (l *scatteredLive) Each(uint64, uint64, func(store.Run) error) error {
	l.walks++
	return nil
}

func TestLargerStateTakesNoMoreWalks(t *testing.T) {
	for _, scale := range []uint64{1, 4} {
		live := &scatteredLive{entries: scale * 128}
		d := &Download{Snapshot: make([]byte, scale*8<<20)}
		d.Live = func([]byte, []msgindex.File) (store.Live, error) { return live, nil }
		finishStep := func() {
			step := d.takeStep()
			require.NoError(t, step.Run())
			step.Then()
		}
		d.findWindows()
		finishStep()
		for len(d.windows) > 0 {
			d.scanWindow()
			finishStep()
		}
		require.EqualValues(t, 4, live.walks)
	}
}
