package broker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// The metadata reaches a feature level before the sets do, so a spare shard can be opened on a set that lacks its level.
func TestSpareShardOwnsNoHashRangeAtAnyLevel(t *testing.T) {
	id := api.QueueID(9).Shard(api.SpareOrdinal(api.FirstSite, 0))
	for _, level := range []api.SetLevel{featureSpareRetirement - 1, api.NewestLevel} {
		r := newRig(t)
		require.Nil(t, r.one(start, command.Op{Call: &api.RaiseLevel{Level: level}}).Err)
		open := &api.OpenShard{Version: 1, Attributes: api.DefaultQueueAttributes().ShardAttributes}
		require.Nil(t, r.one(start, command.Op{Shard: id, Call: open}).Err)
		_, active := r.b.HashRange(id)
		require.False(t, active, "level %d", level)
	}
}
