package broker

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/queue"
)

// A topic keeps its deduplication ids in a deduplication shard, which the first publish with an id creates. Its timed
// sessions are there too, and the last sequence number of a FIFO topic.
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

// dedupAttributes returns the attributes that the deduplication shard needs for a publish. The metadata does not list
// that shard, so each publish brings the topic's settings.
func dedupAttributes(c *api.Publish) api.ShardAttributes {
	policy := api.DedupPolicy{Window: cmp.Or(c.DedupWindow, api.TopicDedupWindow), PerGroup: c.DedupPerGroup}
	return api.ShardAttributes{MsgRetention: api.TopicDedupWindow, Dedup: policy}
}

// newDedupShard returns the initial state of a topic's deduplication shard.
func (b *Broker) newDedupShard(topic api.ShardID) *shard {
	inactive := &api.Subscriber{Topic: topic, Inactive: true}
	c := &api.OpenShard{Version: 1, Attributes: dedupAttributes(new(api.Publish)), Subscriber: inactive}
	return b.newShard(dedupShardOf(topic), c, b.ownershipOf(topic))
}

// openDedupShard returns the deduplication shard of a topic, and first creates it if necessary.
func (b *Broker) openDedupShard(topic api.ShardID) (api.ShardID, *shard) {
	id := dedupShardOf(topic)
	s := b.shards[id]
	if s == nil {
		s = b.newDedupShard(topic)
		b.clearTombstone(id)
		b.insert(id, s)
	}
	return id, s
}

// matchWithoutDuplicates is match for a publish that deduplicates. It remembers the deduplication ids of the new
// messages, and sets r.Stored.
func (b *Broker) matchWithoutDuplicates(op *command.Op, c *api.Publish, r *Result, out *Output) (err *api.Error) {
	id, s := b.openDedupShard(op.Shard)
	// This precedes touch, which would drop the ids that are older than a window that has been raised since.
	if wanted := dedupAttributes(c); s.Attributes().Dedup != wanted.Dedup {
		b.saveForSnapshot(id, s)
		s.Adjust(wanted)
	}
	b.touch(id, s, out, func() {
		duplicate := s.Duplicates(op.Keys)
		err = b.match(op, c, duplicate)
		if b.offered > 0 && b.lacksSubscriptions(op.Shard, c) {
			err = api.ErrNoSubscription
		}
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
			if !forgetsDiscarded(c) || !b.isDiscarded(op.First+uint16(i)) {
				s.RecordPublished(keys, stored)
			}
		}
		out.stored = append(out.stored, stored)
	}
	r.Stored = out.stored[at:len(out.stored):len(out.stored)]
}

// forgetsDiscarded reports whether a message that is not kept leaves its deduplication id unused, so that it can be
// published again after a filter was corrected. Otherwise the rule of SNS for FIFO topics applies.
func forgetsDiscarded(c *api.Publish) bool { return !c.FIFO || c.ReportUnmatched }

// passOnDedupID makes the next message with the deduplication id of message i an original, because i is not kept.
func passOnDedupID(keys []api.KeyHashes, perGroup bool, duplicate []bool, i int) {
	for next := i + 1; next < len(duplicate); next++ {
		inScope := !perGroup || keys[next].Group.Hash() == keys[i].Group.Hash()
		if duplicate[next] && inScope && keys[next].Dedup == keys[i].Dedup {
			duplicate[next] = false
			return
		}
	}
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
