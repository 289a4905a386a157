package metrics

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// TestCountersOfOtherQueues checks that these counters neither decrease nor jump when the choice of named queues changes.
func TestCountersOfOtherQueues(t *testing.T) {
	loads := map[api.QueueID]*api.Load{}
	for id := range api.QueueID(3 * maxNamedQueues) {
		loads[id] = &api.Load{Active: int64(id), All: api.Flow{Arrived: 100}}
	}
	deepest, busy := api.QueueID(3*maxNamedQueues-1), api.QueueID(7)
	loads[busy].Recent.Arrived = 1
	var r ranking
	hasName := func(id api.QueueID) bool { return id != deepest }
	others := r.rank(loads, hasName)
	require.Len(t, r.named, maxNamedQueues+1)
	require.True(t, r.named[busy])
	require.False(t, r.named[deepest])
	require.EqualValues(t, 100*(2*maxNamedQueues-1), others.All.Arrived)

	loads[busy].Recent.Arrived = 0
	loads[busy].All.Arrived += 5 // the last messages, which arrive when the queue no longer counts as busy
	loads[3].Active = deepestOf(loads) + 1
	before := others.All.Arrived
	others = r.rank(loads, hasName)
	require.False(t, r.named[busy])
	require.False(t, r.named[3], "not twice as deep as one that was there")
	require.EqualValues(t, before+5, others.All.Arrived)

	loads[3].Active *= 2
	others = r.rank(loads, hasName)
	require.True(t, r.named[3])
	require.EqualValues(t, before+5, others.All.Arrived)

	*loads[busy] = api.Load{All: api.Flow{Arrived: 2}} // this node leads the queue again
	require.EqualValues(t, before+7, r.rank(loads, hasName).All.Arrived)

	idle := loads[busy]
	delete(loads, busy)
	r.rank(loads, hasName)
	idle.All.Arrived++
	loads[busy] = idle
	require.EqualValues(t, before+8, r.rank(loads, hasName).All.Arrived, "its traffic before the idle time is not new")
}

func deepestOf(loads map[api.QueueID]*api.Load) (n int64) {
	for _, l := range loads {
		n = max(n, l.Active)
	}
	return n
}

func TestCountersOfAQueueStayWhenAShardLeaves(t *testing.T) {
	var f queueCounters
	const q = api.QueueID(1)
	term := uint64(1)
	arrived := func(bySet map[api.SetID]int64) int64 {
		for set, n := range bySet {
			f.count(shardCounts{set, q.Shard(uint8(set)), term, counts{flow: api.Flow{Arrived: n}}})
		}
		loads := map[api.QueueID]*api.Load{q: {}}
		f.applyTotals(loads)
		return loads[q].All.Arrived
	}
	require.EqualValues(t, 150, arrived(map[api.SetID]int64{1: 100, 2: 50}))
	require.EqualValues(t, 151, arrived(map[api.SetID]int64{2: 51}))
	require.EqualValues(t, 152, arrived(map[api.SetID]int64{1: 101, 2: 51}), "the set had only not answered")
	require.EqualValues(t, 155, arrived(map[api.SetID]int64{1: 3, 2: 51}), "it counts from zero")
	f.applyTotals(nil)
	require.EqualValues(t, 157, arrived(map[api.SetID]int64{1: 5, 2: 51}), "it was omitted while it was idle")
	term++
	require.EqualValues(t, 162, arrived(map[api.SetID]int64{1: 5}), "it has reached the same count in a new term")
}
