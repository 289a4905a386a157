package console

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestOnlyADurationWithinTheWindowFollowsItsStart(t *testing.T) {
	for name, row := range map[string]struct {
		start rewindStart
		calls []int64 // Unix seconds
	}{
		"the whole window":  {rewindStart{time.Unix(900, 0), 100 * time.Second, 100 * time.Second}, []int64{910, 911}},
		"a part of it":      {rewindStart{time.Unix(950, 0), 50 * time.Second, 100 * time.Second}, []int64{950}},
		"more than it":      {rewindStart{time.Unix(899, 0), 101 * time.Second, 100 * time.Second}, []int64{899}},
		"a time outside it": {rewindStart{time.Unix(900, 0), 0, 100 * time.Second}, []int64{900}},
	} {
		now := time.UnixMilli(1010_999)
		var calls []int64
		err := row.start.use(func() time.Time { return now }, func(from time.Time) error {
			calls = append(calls, from.Unix())
			now = now.Add(time.Second)
			return api.ErrReplayTime(now)
		})
		require.ErrorIs(t, err, api.ErrRewindTime, name)
		require.Equal(t, row.calls, calls, name)
	}
}
