package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// specSum returns the shard's part of Broker.specDigest. It is 0 for ledgers and deduplication shards.
func (s *shard) specSum(id api.ShardID) uint64 {
	if id.Internal() || s.isDedupShard(id) {
		return 0
	}
	return command.SpecSum(id, api.OpenShard{Version: s.version, Attributes: s.Attributes(), Subscriber: s.subscriber()})
}

// Specs describes the set's shards for a comparison with the metadata. Its cost depends only on q.Max.
func (b *Broker) Specs(q api.SpecQuery) api.SpecList {
	list := api.SpecList{Digest: b.specDigest}
	b.order.Ascend(q.From, func(id api.ShardID) bool {
		if len(list.Shards) >= q.Max {
			return false
		}
		s := b.shards[id]
		if sum := s.specSum(id); sum != 0 {
			list.Shards = append(list.Shards, api.SpecSummary{Shard: id, Version: s.version, Sum: sum, Subscription: s.sub != nil})
		}
		return true
	})
	return list
}
