package route

import (
	"cmp"
	"context"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// listGroups asks every shard for its largest groups, and returns the largest groups of the queue.
//
// In a queue that is not keyed, a group may have messages in several shards. Its counts then omit the shards in which it is not among
// the api.MaxListedGroups largest, and the total counts it once more for each of those shards.
func (c *call) listGroups(ctx context.Context, t *retrier, ask api.ListGroups) (*api.Reply, error) {
	limit := min(max(ask.Max, 0), api.MaxListedGroups)
	if len(t.q.Shards) > 1 {
		ask.Max = api.MaxListedGroups
	}
	var all api.GroupList
	err := t.each(ctx, func(shard api.Shard) error {
		reply, err := t.ask(ctx, shard, api.Request{Call: &ask})
		if err != nil {
			return err
		}
		part, err := api.ReadPayload[api.GroupList](reply.Payload)
		if err != nil {
			return err
		}
		all.Total += part.Total
		all.Blocked += part.Blocked
		for _, group := range part.Groups {
			group.FirstUUID = c.r.IDSalts().Of(group.First).AddTo(group.FirstUUID) // a set does not know the salts
			mergeGroup(&all, group)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(all.Groups, func(a, b api.GroupStatus) int { return cmp.Compare(b.Messages, a.Messages) })
	all.Groups = all.Groups[:min(limit, len(all.Groups))]
	return &api.Reply{Payload: api.Payload(all)}, nil
}

// mergeGroup adds one shard's part of a group to the list, whose totals already count that part. A merged group keeps the first
// message of its first shard. A blocked part is never merged, so that its reason stays with the message that causes it.
func mergeGroup(list *api.GroupList, part api.GroupStatus) {
	i := slices.IndexFunc(list.Groups, func(g api.GroupStatus) bool {
		return g.GroupID == part.GroupID && g.Priority == part.Priority && g.Blocked == api.NotBlocked && part.Blocked == api.NotBlocked
	})
	if i < 0 {
		list.Groups = append(list.Groups, part)
		return
	}
	group := &list.Groups[i]
	group.Messages += part.Messages
	group.InFlight += part.InFlight
	group.Shared = group.Shared || part.Shared
	list.Total--
}
