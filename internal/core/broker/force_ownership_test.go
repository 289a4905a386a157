package broker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestRecoveryLeavesADeferredPurgeToTheLeader(t *testing.T) {
	b, id := New(1), api.QueueID(1).Shard(0)
	force := func(version uint64, purgedBefore int64) uint64 {
		spec := api.OpenShard{Version: version, Attributes: api.ShardAttributes{PurgedBefore: purgedBefore}}
		b.ForceOwnership(Ownership{Unit: id, Role: Active, Epoch: 2}, []Member{{ID: id, OpenShard: spec}}, new(Output))
		_, version, _ = b.Attributes(id)
		return version
	}
	require.EqualValues(t, 1, force(1, 0))
	require.EqualValues(t, 2, force(2, 0))
	require.EqualValues(t, 2, force(3, 1000))
}
