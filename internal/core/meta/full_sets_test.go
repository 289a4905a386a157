package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestNewQueuesAvoidNearlyFullSetsUnlessTheOthersAreLost(t *testing.T) {
	m := relocationFixture{cluster(t), t}
	m.must(&RaiseLevel{Level: api.NewestLevel})
	sets := m.Table().DataSets()
	m.must(&SetNearlyFullSets{sets[1:]})
	place := func(name string) api.SetID {
		return m.must(&CreateQueue{Owner: owner, Name: name, Shards: 1}).Queue.Shards[0].Set
	}
	require.Equal(t, sets[0], place("first"))
	require.Equal(t, sets[0], place("second"))
	m.must(&SetLostSets{[]api.LostSet{{Set: sets[0]}}})
	require.Contains(t, sets[1:], place("third"))

	for _, invalid := range [][]api.SetID{{api.ControllerSet}, {99}, {2, 1}} {
		require.Equal(t, api.ErrParameters, m.ignores(&SetNearlyFullSets{invalid}))
	}
	restored, err := DecodeState(m.Encode())
	require.NoError(t, err)
	require.Equal(t, sets[1:], restored.NearlyFullSets())
}
