package peers

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestOnlyTheFirstAndTheLatestPauseExcuseSilence(t *testing.T) {
	for responded, want := range map[time.Duration]time.Duration{0: 1 + 8, 15: 2 + 8, 25: 4 + 8, 35: 8, 45: 3, 50: 0} {
		p := &pauses{}
		for _, next := range []pause{{10, 11}, {20, 22}, {30, 34}, {40, 48}} {
			p = p.with(next, map[api.NodeID]time.Duration{1: min(responded, next.from)})
		}
		require.Equal(t, want, p.excused(1, responded), "last response at %d", responded)
	}
}
