package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestSpareOnALostSetGetsASuccessorAndSnapshotsKeepBoth(t *testing.T) {
	m := relocationFixture{cluster(t), t}
	m.must(&RaiseLevel{Level: featureLostSets})
	id := m.must(&CreateQueue{Owner: owner, Name: "spared", Shards: 1}).Queue.ID
	queue := func() *api.Queue { return m.Table().QueueByID(id) }
	var lost []api.LostSet
	for nth := range 2 {
		require.Nil(t, m.Table().PlanSpare(queue(), false))
		lost = append(lost, api.LostSet{Set: queue().Shards[nth].Set, Nodes: []api.NodeID{2, 3}, AddsSpares: true})
		m.must(&SetLostSets{lost})
		add := m.Table().PlanSpare(queue(), false)
		m.must(add)
		require.Nil(t, m.ignores(add))
		require.False(t, m.Table().OnLostSet(queue().Spares()[nth]))
	}
	m.must(&DeferPurge{Queue: id})
	require.Equal(t, api.ErrParameters, m.ignores(&SetLostSets{[]api.LostSet{{Set: api.ControllerSet}}}))
	require.Equal(t, api.ErrParameters, m.ignores(&AddSpare{Shard: id.Shard(1)}))

	restored, err := DecodeState(m.Encode())
	require.NoError(t, err)
	require.Equal(t, lost, restored.LostSets())
	require.Equal(t, queue(), restored.Table().QueueByID(id))
}
