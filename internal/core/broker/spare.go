package broker

import "github.com/opencmq/cmq/internal/api"

// A spare shard (see api.FirstSpare) is opened like a queue's first shard, accepts every deduplication key, and is
// retired without being sealed. Its ordinal is used again at the next loss of a set.

// isSpare reports whether the rules for spare shards apply to a shard.
func (b *Broker) isSpare(id api.ShardID) bool {
	return id.IsSpare() && b.level >= featureSpareRetirement
}

// succeedsRetired reports whether a call opens a new spare shard in the place of one that has left this set. A late
// call for the earlier shard does not, because the metadata raises SpareFloor above t.floor only after the retirement.
// t may be nil.
func (t *ownership) succeedsRetired(call api.Call) bool {
	open, ok := call.(*api.OpenShard)
	return ok && t != nil && t.role == Gone && t.id.IsSpare() && open.Attributes.SpareFloor > t.floor
}
