package server

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestUsageOfARecoveredSetCountsOnce(t *testing.T) {
	var history usageHistory
	counts := func(number uint64, hour int64) bool {
		list := api.AppendMetered(nil, &api.Metered{Shard: 1, Hour: hour, In: 1})
		return len(history.withoutRepeats(number, list)) > 0
	}
	require.True(t, counts(5, 100))
	require.True(t, counts(6, 100), "an hour can have several records")
	require.True(t, counts(7, 101))
	require.False(t, counts(6, 100), "the record was waiting in the recovered replica")
	require.False(t, counts(api.IndexIncrement, 101), "the lost majority has reported this hour")
	require.True(t, counts(api.IndexIncrement+1, 102))
}
