package broker

import "github.com/opencmq/cmq/internal/api"

// Lanes visits the lanes of a shard, in ascending order, until yield returns false. A lane that it
// does not visit has no messages left. The cost is linear in the number of lanes and in-flight messages.
func (b *Broker) Lanes(id api.ShardID, yield func(LaneInfo) bool) {
	if s := b.shards[id]; s != nil {
		s.Lanes(yield)
	}
}
