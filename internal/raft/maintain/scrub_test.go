package maintain

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestScrubberStartsARepairBeforeItsPassEnds(t *testing.T) {
	r := withManyFiles(t)
	for _, name := range r.segments()[1 : maxDamaged+4] {
		require.NoError(t, r.disk.Flip(name, 8<<10, 1))
	}
	r.m.ScrubRate = 1 << 20
	r.m.scrub.startSoon()
	r.elapse(time.Second)
	require.NotEmpty(t, r.m.scrub.damaged)
	require.Zero(t, r.m.ScrubStats().Passes)
	require.False(t, r.m.Completeness().Complete())

	for r.m.ScrubStats().Passes == 0 {
		r.elapse(time.Second)
	}
	require.True(t, r.m.scrub.unlisted, "the end of the pass must not forget the files beyond maxDamaged")
}
