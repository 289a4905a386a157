package broker

import (
	"maps"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/queue"
)

// requireMemoryAddsUp checks the running sums of memory against a count of all shards.
func requireMemoryAddsUp(t require.TestingT, b *Broker) {
	var sum queue.Memory
	byUnit := map[api.ShardID]queue.Memory{}
	for id, s := range b.shards {
		if used := s.Memory(); used.WithHoles() > 0 {
			unit := byUnit[s.unit(id)]
			unit.Add(used, 1)
			byUnit[s.unit(id)] = unit
			sum.Add(used, 1)
		}
	}
	require.Equal(t, sum, b.Memory())
	require.Equal(t, byUnit, maps.Collect(b.MemoryByUnit))
}
