package route

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/search"
)

// A mirror that has not received a subscription's shard yet cannot tell to which topic the shard's id belongs, and
// answers that the shard does not exist. The router knows the topic, and asks the set whether the topic is active here.

// activeAtOtherSite reports whether the set refers requests for a topic to the other site.
func (r *Router) activeAtOtherSite(ctx context.Context, set api.SetID, topic api.TopicID) (bool, error) {
	reply, err := r.DoHere(ctx, set, api.Request{Shard: topic.Shard(), Call: new(api.Status)})
	return err == nil && search.Elsewhere(reply), err
}

// topicOfMissing returns the topic of the subscription or history whose shard the local set reports as missing, or 0.
// Without a linked site, it always returns 0.
func (r *Router) topicOfMissing(req api.Request, reply *api.Reply) api.TopicID {
	table := r.cfg.Meta.Table()
	if reply.Err == nil || !reply.Err.Is(api.ErrQueueNotExist) || !table.Sites().Linked() {
		return 0
	}
	if s := table.SubscriptionByShard(req.Shard); s != nil {
		return s.Topic
	}
	if t := table.TopicOfHistory(req.Shard); t != nil {
		return t.ID
	}
	return 0
}

// correctMissing returns the set's reply, or api.ErrOtherSite if a subscription's shard is missing here and its topic
// is active at the other site.
func (r *Router) correctMissing(ctx context.Context, set api.SetID, req api.Request, reply *api.Reply) (*api.Reply, error) {
	topic := r.topicOfMissing(req, reply)
	if topic == 0 {
		return reply, nil
	}
	switch elsewhere, err := r.activeAtOtherSite(ctx, set, topic); {
	case err != nil:
		return nil, err
	case elsewhere:
		return &api.Reply{Err: api.ErrOtherSite}, nil
	}
	return reply, nil
}

// findMissingShard continues a request for a subscription's shard that the set lacks. If the topic is known to be
// active here, the request ends with the set's refusal. Otherwise it goes to the other site.
func (q *leaderRequest) findMissingShard(req api.Request, refusal *api.Reply) {
	q.finishInBackground(func(ctx context.Context) (*api.Reply, error) {
		if reply, err := q.r.correctMissing(ctx, q.set, req, refusal); err == nil && !search.Elsewhere(reply) {
			return q.search.Settle(reply)
		}
		return q.r.cross(ctx, q.set, q.search.Cross(nil, &q.r.crossings, q.r.now()))
	})
}

// dropAtActiveSite repeats the drop of a subscription's shard at the other site, if the topic is active there.
// The refusal api.ErrQueueNotExist means that it has dropped the shard already; see dropHere.
func (r *Router) dropAtActiveSite(ctx context.Context, set api.SetID, t *api.Topic, s *api.Subscription) error {
	if !r.cfg.Meta.Table().Sites().Linked() {
		return nil
	}
	if elsewhere, err := r.activeAtOtherSite(ctx, set, t.ID); !elsewhere {
		return err
	}
	reply, err := r.There(ctx, api.Request{Shard: s.ID.Shard(), Call: new(api.DropShard), By: api.DeletedBy(t.Owner)})
	if err == nil && search.Elsewhere(reply) {
		return errNotAtOtherSite
	}
	return err
}
