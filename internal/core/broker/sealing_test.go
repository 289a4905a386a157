package broker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// A router with an old layout may take a new child for the retired shard that had its id, and for the whole queue.
func TestNewChildRefusesEarlierLayouts(t *testing.T) {
	b, child := New(1), api.QueueID(1).Shard(0)
	b.level = api.NewestLevel
	var result Result
	open := &api.Handover{Step: api.StepOpen, Epoch: 4, Version: 1, Attributes: api.DefaultQueueAttributes().ShardAttributes}
	b.relocationStep(child, open, &result, new(Output))
	require.Nil(t, result.Err)
	require.True(t, b.Outdated(child, 1))
	require.False(t, b.Outdated(child, 4))
	require.False(t, b.Outdated(child, 0))
}
