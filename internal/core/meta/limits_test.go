package meta

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// TestLargestQuotaOfAnyNodeApplies checks that the start order of the nodes does not matter.
func TestLargestQuotaOfAnyNodeApplies(t *testing.T) {
	s := cluster(t)
	set := func(node api.NodeID, queues int) *api.Error {
		return s.Apply(&SetQuotas{node, Quotas{queues, 10, 10, 0, 0}}, start).Err
	}
	require.Equal(t, api.ErrParameters, set(1, 2), "before the level that knows it")
	require.Nil(t, s.Apply(&RaiseLevel{featureConfiguredLimits}, start).Err)
	require.Equal(t, 1000, s.Table().Quotas().Queues, "the bootstrap limit applies until a node reports its own")
	require.Nil(t, set(1, 2))
	create(t, s, "a", api.QueueSettings{})
	create(t, s, "b", api.QueueSettings{})
	third := &CreateQueue{Owner: owner, Name: "c", Shards: 1}
	require.Equal(t, api.ErrQueueLimit, s.Apply(third, start).Err)
	require.Nil(t, set(2, 3))
	require.Nil(t, set(1, 2))
	require.Equal(t, Quotas{3, 10, 10, 0, 0}, s.Table().Quotas())
	require.Equal(t, Quotas{2, 10, 10, 0, 0}, s.Table().QuotasOf(1))
	restored, err := DecodeState(s.Encode())
	require.NoError(t, err)
	for _, s := range []*State{s, restored} {
		require.Nil(t, s.Apply(third, start).Err)
		require.Nil(t, s.Apply(&SetQuotas{2, Quotas{1, 1, 1, 0, 0}}, start).Err, "less than there are: nothing is taken away")
		require.Equal(t, Quotas{2, 10, 10, 0, 0}, s.Table().Quotas())
	}
	require.Equal(t, s.Digest(), restored.Digest())
	require.Equal(t, api.ErrParameters, set(1, 0))
	require.Equal(t, api.ErrParameters, set(0, 1))
}

// TestLedgerHasNoName checks that a ledger is opened and changed like a queue, is found only by id, and counts towards no limit.
func TestLedgerHasNoName(t *testing.T) {
	s := cluster(t)
	require.Nil(t, s.Apply(&RaiseLevel{featureUsageMetering}, start).Err)
	require.Nil(t, s.Apply(&SetQuotas{Node: 1, Quotas: Quotas{Queues: 1, Topics: 1, Subscriptions: 1, Usage: time.Hour}}, 5).Err)
	l := s.Table().QueueByID(api.UsageLedger)
	require.Equal(t, time.Hour, l.Attributes.MsgRetention)
	require.Equal(t, []Task{{Kind: OpenShard, Shard: l.Shards[0].ID, Set: l.Shards[0].Set, Version: 1}}, s.Table().Tasks())
	require.Empty(t, s.Table().AllQueues())
	require.Empty(t, s.Table().Queues(api.Operators))

	require.Nil(t, s.Apply(&CompleteTask{Shard: l.Shards[0].ID, Version: 1}, 6).Err)
	require.Nil(t, s.Apply(&SetQuotas{Node: 2, Quotas: Quotas{Queues: 1, Topics: 1, Subscriptions: 1, Usage: 2 * time.Hour}}, 7).Err)
	tasks := s.Table().Tasks()
	require.Len(t, tasks, 1)
	require.Equal(t, SetShard, tasks[0].Kind)
	require.Equal(t, 2*time.Hour, specOf(s.Table(), tasks[0]).Attributes.MsgRetention)

	again, err := DecodeState(s.Encode())
	require.NoError(t, err)
	require.Equal(t, s.Digest(), again.Digest())
	require.Equal(t, 2*time.Hour, again.Table().Quotas().Usage)
}
