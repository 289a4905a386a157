package meta

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// recovered returns a copy of the state as a recovery leaves it.
func recovered(t *testing.T, s *State) *State {
	older, err := DecodeState(s.Encode())
	require.NoError(t, err)
	older.SkipNumbers(api.NumberGap{Entries: api.IndexIncrement, OthersAhead: true})
	older, err = DecodeState(older.Encode())
	require.NoError(t, err)
	return older
}

func TestRecoveredMetadataSkipsNumbersAtEveryLevel(t *testing.T) {
	for level := api.ClusterLevel(api.FirstLevel); level <= api.NewestLevel; level++ {
		lost := cluster(t)
		require.Nil(t, lost.Apply(&RaiseLevel{level}, start).Err)
		require.Nil(t, lost.Apply(&CreateQueue{Owner: owner, Name: "old", Shards: 1}, start).Err)
		s, create := recovered(t, lost), &CreateQueue{Owner: owner, Name: "new", Shards: 1}
		forgotten := lost.Apply(create, start).Queue.ID
		require.Greater(t, s.Apply(create, start).Queue.ID, forgotten+idBlockSize)

		old := s.Table().Queue(owner, "old")
		require.Greater(t, old.Version, uint64(lostChanges))
		require.Equal(t, level >= featureRelocation, old.Placement.CounterFloor > api.IndexIncrement)
		require.Equal(t, level >= featureLostSets, old.Attributes.SpareFloor > api.IndexIncrement)
		if level >= featureSites { // the snapshots of level 1 have no gaps
			require.False(t, s.Table().Deleted(forgotten.Shard(0)))
			require.True(t, s.Table().MayHaveLost(forgotten.Shard(0)))
		}
	}
}

func TestRecoveryKeepsTheChainOfWaitingAuditRecords(t *testing.T) {
	s := cluster(t)
	require.Nil(t, s.Apply(&RaiseLevel{api.NewestLevel}, start).Err)
	require.Nil(t, s.Apply(&SetQuotas{1, Quotas{Queues: 1, Topics: 1, Subscriptions: 1, Audit: time.Hour}}, start).Err)
	require.Nil(t, s.Apply(&SetZone{1, "before"}, start).Err)
	waiting := s.auditRecords.Len()
	s = recovered(t, s)
	require.Nil(t, s.Apply(&SetZone{1, "after"}, start).Err)

	first, list := s.Records(api.AuditLedger, 99)
	require.Greater(t, first, uint64(api.IndexIncrement))
	require.Len(t, list, waiting+1)
	previous := ""
	for i, record := range list {
		r, err := api.ReadPayload[api.Audited](record.Body)
		require.NoError(t, err)
		require.Equal(t, first+uint64(i), r.Number)
		require.Equal(t, previous, r.Previous)
		previous = fmt.Sprintf("%x", sha256.Sum256(record.Body))
	}
}
