package meta

import (
	"iter"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// The history shard of a topic follows the topic's record, as a subscription's shard follows the subscription's. It has no
// tombstone and no load of its own: it is dropped and moved with the topic.

// TopicOfHistory returns the topic whose history a shard is, or nil.
func (t *tables) TopicOfHistory(shard api.ShardID) *api.Topic {
	topic, ok := sortedmap.Get(t.topics, api.TopicID(shard.Queue()))
	if !ok || !topic.HasHistoryShard() || topic.ID.HistoryShard() != shard {
		return nil
	}
	return topic
}

// noteWindow updates HistorySince of a topic that is not stored yet, and whose rewind window was that of old.
func (s *State) noteWindow(topic, old *api.Topic) {
	if topic.Rewind != old.Rewind {
		topic.HistorySince = max(old.HistorySince, s.nowTime().Add(-old.Rewind).UnixMilli(), 1)
	}
}

// changeHistory creates the task that brings the topic's history shard to the topic's version. old is the earlier record,
// or nil if the set may lack the shard.
func (s *State) changeHistory(topic, old *api.Topic) {
	shard := api.Shard{ID: topic.ID.HistoryShard(), Set: topic.Set}
	switch {
	case !topic.HasHistoryShard():
		sortedmap.Delete(s.tasks, shard.ID) // the other site's record may undo the first window
	case old == nil || !old.HasHistoryShard():
		sortedmap.Set(s.tasks, shard.ID, task{Kind: OpenShard, Set: shard.Set, Version: topic.Version})
	case topic.Version != old.Version:
		s.changeShard(shard, topic.Version)
	}
}

// ShardsOfTopic lists the shards that the metadata wants for a topic, and what each must have.
func (t *Table) ShardsOfTopic(topic *api.Topic) iter.Seq2[api.ShardID, *api.OpenShard] {
	return func(yield func(api.ShardID, *api.OpenShard) bool) {
		if topic.HasHistoryShard() && !yield(topic.ID.HistoryShard(), topic.HistorySpec()) {
			return
		}
		for _, s := range t.Subscriptions(topic.ID) {
			if !yield(s.ID.Shard(), s.ShardSpec(topic, t.SharedLevel())) {
				return
			}
		}
	}
}
