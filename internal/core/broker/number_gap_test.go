package broker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestSkippedNumbersAreInTheSnapshotOfEveryLevel(t *testing.T) {
	for level := api.SetLevel(api.FirstLevel); level <= api.NewestLevel; level++ {
		for _, othersAhead := range []bool{false, true} {
			b, id := New(1), api.QueueID(1).Shard(0)
			b.level = level
			attributes := api.ShardAttributes{MsgRetention: time.Hour, DeadLetter: api.DeadLetterPolicy{Queue: 2, MaxReceiveCount: 1}}
			b.OpenLostShard(Member{ID: id, Version: 1, Attributes: attributes})
			b.shards[id].Arrive(0, 1)
			require.Nil(t, b.shards[id].ChangeMessage(&api.ChangeMessage{Change: api.ChangeDeadLetter}))

			gap := api.NumberGap{Entries: api.IndexIncrement, OthersAhead: othersAhead}
			b.SkipNumbers(gap)
			b, err := Decode(1, b.Encode())
			require.NoError(t, err)
			require.Greater(t, b.shards[id].HighestCounter(), gap.Counters())
			require.Greater(t, b.shards[id].OpenSession(1), gap.Counters())
			number, dead := b.TransferHead(id, 2)
			require.Len(t, dead, 1)
			require.Equal(t, othersAhead, number >= gap.Counters(), "a restore must not duplicate a dead letter")
			number, _ = b.Records(0)
			require.Equal(t, othersAhead && level >= featureUsageMetering, number >= gap.Counters())
		}
	}
}
