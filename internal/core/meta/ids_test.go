package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

func TestIDsOfOneAccountDoNotDependOnOthers(t *testing.T) {
	s := cluster(t)
	require.Nil(t, s.Apply(&RaiseLevel{featureUsers}, start).Err)
	addSecondAccount(t, s)
	queue := func(owner, name string) api.QueueID {
		r := s.Apply(&CreateQueue{Owner: owner, Name: name, Shards: 1}, start+30)
		require.Nil(t, r.Err)
		return r.Queue.ID
	}
	first, second := queue("1", "a"), queue("20", "a")
	require.EqualValues(t, 1, first)
	require.EqualValues(t, 1, uint32(second))
	require.EqualValues(t, second+1, s.Apply(&CreateTopic{Owner: "20", Name: "t"}, start+30).Topic.ID)
	s, err := DecodeState(s.Encode())
	require.NoError(t, err)
	require.Equal(t, []api.QueueID{first + 1, second + 2}, []api.QueueID{queue("1", "b"), queue("20", "b")})

	require.Nil(t, s.Apply(&DeleteQueue{Owner: "20", Name: "a"}, start+30).Err)
	for id, deleted := range map[api.QueueID]bool{second: true, second + 2: false, second + 3: false, first + 2: false} {
		require.Equal(t, deleted, s.Table().Deleted(id.Shard(0)), id)
	}

	n := second >> countBits
	for _, r := range []idRange{{"another with the same hash", second}, {"20", (n+1)<<countBits - 1}} {
		sortedmap.Set(s.idRanges, n, r)
		require.Equal(t, (n+1)<<countBits+1, s.nextID("20"))
	}
}
