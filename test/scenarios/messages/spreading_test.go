package messages

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/placement"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// TestQueueThatBecomesOrderedIsMerged checks that this happens even if load-based relocation is disabled.
func TestQueueThatBecomesOrderedIsMerged(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 3)
		ctx := nodetest.Context(t)
		n := c.Node(1)
		await := func(what string, is func(*meta.Table) bool) {
			for changed := n.MetadataCache.Changed(); !is(n.Meta.Table()); changed = n.MetadataCache.Changed() {
				clock.Wait(context.Background(), clock.Real(), placement.CheckInterval, changed)
				require.NoError(t, ctx.Err(), what)
			}
		}
		active := func(shards int) func(*meta.Table) bool {
			return func(table *meta.Table) bool {
				return len(table.Queue("1", "q").ActiveShards()) == shards && len(table.Relocations()) == 0
			}
		}
		_, err := n.Calls().CreateQueue(ctx, "1", "q", api.QueueSettings{})
		require.NoError(t, err)
		await("opened", func(table *meta.Table) bool { return len(table.Tasks()) == 0 })
		require.NoError(t, n.Meta.Change(ctx, &meta.Relocate{Owner: "1", Name: "q", Epoch: 1, Way: api.Sealing, Sets: []api.SetID{1, 2, 3}}))
		await("split", active(3))

		_, err = n.Meta.SetQueue(ctx, "1", "q", api.QueueSettings{MaxInFlight: new(int64(1))})
		require.NoError(t, err)
		await("merged", active(1))
		require.Contains(t, n.Meta.Table().EndedRelocations()[1].Reason, "maxInFlight is 1")
	})
}
