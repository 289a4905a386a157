package hosting

import (
	"cmp"
	"context"
	"slices"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/raft/set"
)

// diskUsers returns adminapi.Set.DiskUsers for a replica with this state. A full node hands over its leaderships, so the
// leader also answers for the disks of the other replicas.
func (h *Replica) diskUsers(ctx context.Context, table *meta.Table, state *adminapi.Set) (list []adminapi.DiskUser) {
	full := state.Full > 0 || slices.ContainsFunc(state.Replicas, func(r adminapi.Replica) bool { return r.Full > 0 })
	if h.Service == nil || !state.Leading || !full {
		return nil
	}
	var users []engine.DiskUser
	if h.onLoop(ctx, func(set.Now) { users = h.Service.Machine.DiskUsers() }) != nil {
		return nil
	}
	for _, u := range users {
		named := adminapi.DiskUser{
			Bytes: u.Bytes, Messages: u.Messages, Delayed: u.Delayed, Rewindable: u.Rewindable,
			Prepared: u.Prepared, Failed: u.Failed, Leaving: u.Leaving,
			DeliveriesWait: u.DeliveriesWait,
		}
		q, sub := table.QueueByID(u.Shard.Queue()), table.SubscriptionByShard(u.Shard)
		switch ofHistory := table.TopicOfHistory(u.Shard); {
		case q != nil:
			named.Account, named.Queue = q.Owner, q.Name
		case ofHistory != nil:
			named.Account = ofHistory.Owner
			named.Topic = ofHistory.Name
		case sub != nil && table.TopicByID(sub.Topic) != nil:
			topic := table.TopicByID(sub.Topic)
			named.Account, named.Topic, named.Subscription = topic.Owner, topic.Name, sub.Name
		default:
			continue // it is being deleted
		}
		named.Account = cmp.Or(table.AccountName(named.Account), named.Account)
		list = append(list, named)
	}
	return list
}
