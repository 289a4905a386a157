package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

func TestQueuesStayOffAKeylessNode(t *testing.T) {
	m := relocationFixture{cluster(t), t}
	m.must(&RaiseLevel{Level: featureNodeStorage})
	sortedmap.Set(m.sets, 2, &api.Set{ID: 2, Replicas: []api.NodeID{1, 2, 4}})
	record := func(node api.NodeID, mode api.EncryptionMode) {
		m.must(&SetNodeStorage{node, api.NodeStorage{Mode: mode}})
	}
	create := func(name string) *api.Queue { return m.must(&CreateQueue{Owner: owner, Name: name, Shards: 1}).Queue }

	record(1, api.EncryptionOn)
	q := create("first") // although every set has a node without a key
	require.Zero(t, m.KeylessNode(3, q.Shards), "the nodes of set 3 already have the queue")
	for _, way := range []api.RelocationMethod{api.Copying, api.Sealing} {
		move := &Relocate{Owner: owner, Name: q.Name, Epoch: 1, Way: way, Sets: []api.SetID{2}}
		require.ErrorContains(t, m.ignores(move), "node 4 of set 2 has reported no storage key")
	}
	m.must(&SetLostSets{[]api.LostSet{{Set: 1}, {Set: 3}}})
	require.Nil(t, m.Table().PlanSpare(q, true))
	m.must(&SetLostSets{[]api.LostSet{{Set: 1}}})
	m.must(m.Table().PlanSpare(q, true))
	require.EqualValues(t, 3, m.Table().QueueByID(q.ID).Spares()[0].Set)

	record(2, api.EncryptionOn)
	record(3, api.EncryptionOn)
	require.EqualValues(t, 3, create("second").Shards[0].Set)
	record(4, api.EncryptionOff)
	require.EqualValues(t, 2, create("third").Shards[0].Set)
}
