package broker

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/queue"
)

// A FIFO topic keeps its deduplication ids and its last sequence number in a deduplication shard, which the first publish creates.
// That shard has the form of an inactive subscription. So it never gets a message, and snapshots, relocations, mirrors and backups
// carry it like every other member of the topic's placement unit.

func dedupShardOf(topic api.ShardID) api.ShardID { return api.TopicID(topic.Queue()).DedupShard() }

// isDedupShard reports whether s, which has this id, is the deduplication shard of a topic.
func (s *shard) isDedupShard(id api.ShardID) bool {
	return s.sub != nil && id == dedupShardOf(s.sub.Topic)
}

// hasSubscriptions reports whether the set has a subscription of the topic, or a history that keeps its messages.
func (b *Broker) hasSubscriptions(topic api.ShardID) bool {
	return slices.ContainsFunc(b.topics[topic].list(), func(s subscription) bool {
		return s.id != dedupShardOf(topic) && (s.id != historyShardOf(topic) || !s.shard.sub.Inactive)
	})
}

func dedupAttributes(perGroup bool) api.ShardAttributes {
	return api.ShardAttributes{MsgRetention: api.TopicDedupWindow, Dedup: api.DedupPolicy{Window: api.TopicDedupWindow, PerGroup: perGroup}}
}

// newDedupShard returns the initial state of a topic's deduplication shard.
func (b *Broker) newDedupShard(topic api.ShardID) *shard {
	c := &api.OpenShard{Version: 1, Attributes: dedupAttributes(false), Subscriber: &api.Subscriber{Topic: topic, Inactive: true}}
	return b.newShard(dedupShardOf(topic), c, b.ownershipOf(topic))
}

// matchWithoutDuplicates is match for a FIFO topic. It remembers the deduplication ids of the new messages, and sets r.Stored.
func (b *Broker) matchWithoutDuplicates(op *command.Op, c *api.Publish, r *Result, out *Output) (err *api.Error) {
	id := dedupShardOf(op.Shard)
	s := b.shards[id]
	if s == nil {
		s = b.newDedupShard(op.Shard)
		b.clearTombstone(id)
		b.insert(id, s)
	}
	b.touch(id, s, out, func() {
		if s.Attributes().Dedup.PerGroup != c.DedupPerGroup {
			s.Adjust(dedupAttributes(c.DedupPerGroup))
		}
		duplicate := s.Duplicates(op.Keys)
		err = b.match(op, c, duplicate)
		if err == nil {
			err = s.AdmitSend(op.Keys, op.N, false)
		}
		if err == nil {
			b.recordPublished(&s.Shard, op, c, r, out)
		}
	})
	return err
}

// recordPublished remembers the new messages in the deduplication shard s, and adds each message or its original to r.Stored.
func (b *Broker) recordPublished(s *queue.Shard, op *command.Op, c *api.Publish, r *Result, out *Output) {
	at := len(out.stored)
	for i, keys := range op.Keys {
		stored, duplicate := s.Original(keys)
		if duplicate {
			r.Duplicates++
		} else {
			stored = Stored{ID: b.idOf(op.First + uint16(i)), Seq: c.Attributes[i].Sequence(), Time: b.TimeOf(op.Shard, b.time)}
			s.RecordPublished(keys, stored)
		}
		out.stored = append(out.stored, stored)
	}
	r.Stored = out.stored[at:len(out.stored):len(out.stored)]
}

// LastSequence returns a number that is at least every sequence number that a FIFO topic has given to a message. After a forced
// failover, it is also above the numbers that the other site can have given.
func (b *Broker) LastSequence(topic api.ShardID) uint64 {
	s := b.shards[dedupShardOf(topic)]
	if s == nil {
		s = b.newDedupShard(topic)
	}
	return s.LastSequence()
}

// IsDedupShard reports whether the set has a shard with this id, and that shard is the deduplication shard of a topic.
func (b *Broker) IsDedupShard(id api.ShardID) bool {
	s := b.shards[id]
	return s != nil && s.isDedupShard(id)
}
