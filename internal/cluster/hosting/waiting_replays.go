package hosting

import (
	"cmp"
	"context"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/raft/set"
)

// waitingReplays returns adminapi.Set.WaitingReplays for a replica with this state.
func (h *Replica) waitingReplays(ctx context.Context, table *meta.Table, state *adminapi.Set) []adminapi.WaitingReplay {
	if h.Service == nil || !state.Leading {
		return nil
	}
	var waiting []engine.WaitingReplay
	if h.onLoop(ctx, func(set.Now) { waiting = h.Service.Machine.WaitingReplays() }) != nil {
		return nil
	}
	var list []adminapi.WaitingReplay
	for _, w := range waiting {
		sub := table.SubscriptionByShard(w.Shard)
		if sub == nil || table.TopicByID(sub.Topic) == nil { // it is being deleted
			continue
		}
		topic := table.TopicByID(sub.Topic)
		list = append(list, adminapi.WaitingReplay{
			Account: cmp.Or(table.AccountName(topic.Owner), topic.Owner), Topic: topic.Name, Subscription: sub.Name,
			WaitsFor: w.WaitsFor,
		})
	}
	return list
}
