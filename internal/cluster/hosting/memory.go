package hosting

import (
	"cmp"
	"context"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/core/queue"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/raft/set"
)

const (
	// maxMemoryUsers is the length of adminapi.MemoryBudget.Largest.
	maxMemoryUsers = 5
	// memoryUsersPerSet is enough to include every placement unit with 1 % of the budget, so that the shards of a large
	// queue add up.
	memoryUsersPerSet = 50
)

// LargestMemoryUsers returns the queues and topics that take the most memory in the replicas, the largest first. It omits
// a replica whose loop does not respond before ctx ends.
func LargestMemoryUsers(ctx context.Context, table *meta.Table, replicas []*Replica) (list []adminapi.MemoryUser) {
	sums := map[api.QueueID]queue.Memory{}
	for _, h := range replicas {
		for _, user := range h.largestMemoryUsers(ctx) {
			sum := sums[user.Unit.Queue()]
			sum.Add(user.Memory, 1)
			sums[user.Unit.Queue()] = sum
		}
	}
	for id, sum := range sums {
		user := adminapi.MemoryUser{Name: id.String(), Bytes: uint64(sum.WithHoles()), Mostly: sum.Mostly().String()}
		if sum.Holes > sum.ByKind[sum.Mostly()] {
			user.Mostly = adminapi.MostlyHoles
		}
		if q := table.QueueByID(id); q != nil {
			user.Account, user.Name = q.Owner, q.Name
		} else if t := table.TopicByID(api.TopicID(id)); t != nil {
			user.Account, user.Name, user.Topic = t.Owner, t.Name, true
		}
		list = append(list, user)
	}
	slices.SortFunc(list, func(a, b adminapi.MemoryUser) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.String(), b.String()))
	})
	return list[:min(len(list), maxMemoryUsers)]
}

func (h *Replica) largestMemoryUsers(ctx context.Context) []engine.MemoryUser {
	if h.Service == nil {
		return nil
	}
	var users []engine.MemoryUser
	err := h.onLoop(ctx, func(set.Now) { users = h.Service.Machine.LargestMemoryUsers(memoryUsersPerSet) })
	if err != nil {
		return nil
	}
	return users
}
