package route

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/search"
)

// A mirror that has not received a subscription's shard yet cannot tell to which topic the shard's id belongs. It
// answers as if the shard existed at neither site, so the router asks it where the topic is active.

// activeAtOtherSite reports whether the set refers requests for a topic to the other site.
func (r *Router) activeAtOtherSite(ctx context.Context, set api.SetID, topic api.TopicID) (bool, error) {
	reply, err := r.DoHere(ctx, set, api.Request{Shard: topic.Shard(), Call: new(api.Status)})
	return err == nil && search.Elsewhere(reply), err
}

// findMissingShard continues a request for a shard that the set does not have. If the shard is a subscription's, and
// the topic is active at the other site, the request goes there. Otherwise it ends with the set's refusal.
func (q *leaderRequest) findMissingShard(id api.ShardID, refusal *api.Reply) {
	table := q.r.cfg.Meta.Table()
	s := table.SubscriptionByShard(id)
	if s == nil || !table.Sites().Linked() {
		q.done(q.search.Settle(refusal))
		return
	}
	q.finishInBackground(func(ctx context.Context) (*api.Reply, error) {
		elsewhere, err := q.r.activeAtOtherSite(ctx, q.set, s.Topic)
		if err == nil && !elsewhere {
			return q.search.Settle(refusal)
		}
		return q.r.cross(ctx, q.set, q.search.Cross(nil, &q.r.crossings, q.r.now()))
	})
}

// dropAtActiveSite repeats the drop of a subscription's shard at the other site, if the topic is active there.
// That site refuses if it has dropped the shard already, or if its metadata lacks the deletion. In the second case,
// its controller drops the shard when the deletion arrives.
func (r *Router) dropAtActiveSite(ctx context.Context, set api.SetID, t *api.Topic, s *api.Subscription) error {
	if !r.cfg.Meta.Table().Sites().Linked() {
		return nil
	}
	elsewhere, err := r.activeAtOtherSite(ctx, set, t.ID)
	if elsewhere {
		_, err = r.There(ctx, api.Request{Shard: s.ID.Shard(), Call: new(api.DropShard), By: api.DeletedBy(t.Owner)})
	}
	return err
}
