package reports

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/site/local"
	"github.com/opencmq/cmq/internal/site/reconcile"
)

// sites implements reconcile.Sites. Each request is limited to local.CallTimeout.
type sites struct {
	node *local.Node
	meta *local.Metadata
	sets *local.Sets

	convert reconcile.Converter
}

// Here implements reconcile.Sites.
func (s sites) Here(ctx context.Context, req api.Request) (*api.Reply, error) {
	return s.call(ctx, req, s.sets.Here)
}

// There implements reconcile.Sites.
func (s sites) There(ctx context.Context, req api.Request) (*api.Reply, error) {
	return s.call(ctx, req, s.sets.There)
}

type sender = func(context.Context, api.Request) (*api.Reply, error)

// at returns a function that sends requests to the leader of a set of this site.
func (s sites) at(set api.SetID) sender {
	send := func(ctx context.Context, req api.Request) (*api.Reply, error) { return s.sets.Do(ctx, set, req) }
	return func(ctx context.Context, req api.Request) (*api.Reply, error) { return s.call(ctx, req, send) }
}

func (s sites) call(ctx context.Context, req api.Request, send sender) (*api.Reply, error) {
	ctx, cancel := clock.WithTimeout(ctx, s.node.Clock, local.CallTimeout)
	defer cancel()
	reply, err := send(ctx, req)
	api.RecordCall(ctx, req, reply, err)
	return reply, err
}

// Describe implements reconcile.Sites.
func (s sites) Describe(shard api.ShardID) reconcile.Resource {
	table := s.meta.Table()
	if q := table.QueueByID(shard.Queue()); q != nil {
		return reconcile.Resource{
			Account: q.Owner, Queue: q.Name, Mode: q.Attributes.Site.Mode, Destinations: shardsOf(q), ByGroup: ifShardedByKey(q), FirstBlock: s.node.FirstBlock,
			FIFO: q.Attributes.Groups.FIFO, Dedup: q.Attributes.Dedup,
		}
	}
	if t := table.TopicOfHistory(shard); t != nil {
		p := s.inTopic(t, shard)
		p.History = true
		return p
	}
	if t := table.TopicByID(api.TopicID(shard.Queue())); t != nil {
		return reconcile.Resource{Account: t.Owner, Topic: t.Name, Mode: t.Site.Mode}
	}
	sub := table.SubscriptionByShard(shard)
	if sub == nil {
		return reconcile.Resource{}
	}
	p := s.inTopic(table.TopicByID(sub.Topic), shard)
	p.Subscription = sub.Name
	p.SNSDestination = sub.Destination()
	if sub.Protocol == api.ProtocolQueue {
		q := table.QueueOf(sub)
		p.Destinations, p.ByGroup, p.Convert = shardsOf(q), ifShardedByKey(q), s.convert
		p.FIFO = q != nil && q.Attributes.Groups.FIFO
	}
	return p
}

// inTopic describes what the shards of a topic have in common.
func (s sites) inTopic(t *api.Topic, shard api.ShardID) reconcile.Resource {
	p := reconcile.Resource{
		Account: t.Owner, Topic: t.Name, Destinations: []api.ShardID{shard}, FirstBlock: s.node.FirstBlock,
	}
	p.Dedup = api.DedupPolicy{Window: t.DedupWindow(), PerGroup: t.Groups.DedupPerGroup}
	p.DedupShard = t.ID.DedupShard()
	return p
}

// shardsOf lists the shards of a queue, which may be nil.
func shardsOf(q *api.Queue) (ids []api.ShardID) {
	for i := 0; q != nil && i < len(q.Shards); i++ {
		ids = append(ids, q.Shards[i].ID)
	}
	return ids
}

// ifShardedByKey returns q if it is sharded by key, and otherwise nil. q may be nil.
func ifShardedByKey(q *api.Queue) *api.Queue {
	if q == nil || !q.ShardedByKey() {
		return nil
	}
	return q
}
