package meta

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// AdvanceVersion gives a queue, topic or subscription a version above that of one of its shards, unless it has one. The
// shard has applied a change that the metadata has lost, in a forced failover or a recovery, and ignores lower versions.
type AdvanceVersion struct {
	Shard api.ShardID
	Above uint64
}

func (c *AdvanceVersion) fields(f *form) {
	unsigned(f, &c.Shard)
	unsigned(f, &c.Above)
}

func (c *AdvanceVersion) execute(s *State) Result {
	var shards []api.Shard
	if q, ok := sortedmap.Get(s.queues, c.Shard.Queue()); ok && q.Version <= c.Above {
		q = new(*q)
		q.Version, shards = c.Above+1, q.Shards
		sortedmap.Set(s.queues, q.ID, q)
	}
	if sub, ok := sortedmap.Get(s.subscriptions, api.SubscriptionID(c.Shard.Queue())); ok && sub.Version <= c.Above {
		topic, _ := sortedmap.Get(s.topics, sub.Topic)
		sub = new(*sub)
		sub.Version, shards = c.Above+1, []api.Shard{{ID: sub.ID.Shard(), Set: topic.Set}}
		sortedmap.Set(s.subscriptions, sub.ID, sub)
	}
	if topic := s.TopicOfHistory(c.Shard); topic != nil && topic.Version <= c.Above {
		topic = new(*topic)
		topic.Version = c.Above + 1
		shards = []api.Shard{{ID: c.Shard, Set: topic.Set}}
		sortedmap.Set(s.topics, topic.ID, topic)
	}
	for _, shard := range shards {
		s.changeShard(shard, c.Above+1)
		s.changed()
	}
	return Result{}
}
