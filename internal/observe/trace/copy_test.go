package trace

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

// The subscriptions 1 and 2 deliver to the queues 3 and 4. Both copies die into queue 5, and a job moves both to queue 6, the second first.
func TestTraceOfACopyFollowsItThroughSharedQueues(t *testing.T) {
	var found Findings
	for _, e := range []struct {
		kind      event.Kind
		at, other api.QueueID
		seq       uint64
	}{
		{event.Forwarded, 1, 0, 0}, {event.Forwarded, 2, 0, 0}, {event.Arrived, 3, 1, 0}, {event.Arrived, 4, 2, 0},
		{event.Exhausted, 3, 5, 0}, {event.Exhausted, 4, 5, 0}, {event.Arrived, 5, 3, 0}, {event.Arrived, 5, 4, 1},
		{event.Picked, 5, 6, 0}, {event.Kept, 5, 0, 0}, {event.Picked, 5, 6, 1}, {event.Picked, 5, 6, 0},
		{event.Arrived, 6, 5, 0}, {event.Arrived, 6, 5, 1}, {event.Deleted, 6, 0, 0},
	} {
		found.Events = append(found.Events, MessageEvent{Kind: e.kind, Shard: e.at.Shard(0), Other: e.other.Shard(0), Seq: e.seq, N: 1})
	}
	for origin, want := range map[api.QueueID]string{
		3: " 1:published 3:arrived 3:died 5:arrived 5:moved 5:kept 5:moved 6:arrived",
		4: " 2:published 4:arrived 4:died 5:arrived 5:moved 6:arrived 6:deleted",
		9: "",
	} {
		got := ""
		for _, s := range BuildCopy(func(shard api.ShardID) bool { return shard.Queue() == origin }, found).Steps {
			got += fmt.Sprintf(" %d:%s", s.At.Shard.Queue(), s.Kind)
		}
		require.Equal(t, want, got)
	}
}
