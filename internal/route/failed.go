package route

import (
	"cmp"
	"context"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// EvictFailed removes failed messages of the owner's subscriptions until at most room are left, going by the last result
// of StoredMessages. The subscriptions with the most go first. Every node calls it, so each request says how many
// messages stay, and not how many go.
func (r *Router) EvictFailed(ctx context.Context, owner string, room int64) {
	r.count.mu.Lock()
	list := slices.Clone(r.count.failed[owner])
	r.count.mu.Unlock()
	slices.SortFunc(list, func(a, b failedCount) int { return cmp.Or(cmp.Compare(a.n, b.n), cmp.Compare(a.id, b.id)) })
	for _, f := range list {
		leave := min(f.n, room)
		room -= leave
		for excess := f.n - leave; excess > 0; excess -= api.MaxFailedPerChange {
			call := &api.ChangeFailed{Action: api.EvictFailed, Leave: uint64(leave)}
			if _, err := r.Follow(ctx, api.Request{Shard: f.id.Shard(0), Call: call}); err != nil {
				r.log.Debug("failed messages above an account's quota could not be removed yet", "account", owner, "err", err)
				break
			}
		}
	}
}

// failedCount is the number of a subscription's failed messages.
type failedCount struct {
	id    api.QueueID
	owner string
	n     int64
}

func (c *messageCount) failedByOwner() map[string][]failedCount {
	all := make(map[string][]failedCount)
	for _, f := range c.failed {
		all[f.owner] = append(all[f.owner], f)
	}
	return all
}
