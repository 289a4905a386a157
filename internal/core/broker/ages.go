package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/queue"
)

// RecordsAges reports whether a shard records its pauses, replays and failures; see command.Expire.
func (b *Broker) RecordsAges(id api.ShardID) bool {
	s := b.shards[id]
	return s != nil && s.RecordsAges()
}

// Stops returns the intervals in which the copies of a shard's replays, and its other messages, did not age. They are
// in the shard's time, and end at the set's time now at the latest.
func (b *Broker) Stops(id api.ShardID, now int64) (ofCopies, ofOthers queue.Stops) {
	if s := b.shards[id]; s != nil {
		return s.Stops(b.now(s, now))
	}
	return nil, nil
}

// RestartedAt is queue.Shard.RestartedAt. The shard must exist.
func (b *Broker) RestartedAt(id api.ShardID, at command.LaneSeq) int64 {
	return b.shards[id].RestartedAt(at)
}

// PendingAfterRestart is queue.Shard.PendingAfterRestart. The shard and the lane must exist.
func (b *Broker) PendingAfterRestart(id api.ShardID, l *LaneInfo) uint64 {
	return b.shards[id].PendingAfterRestart(l)
}

// RestartsBelow is queue.Shard.RestartsBelow. The shard must exist.
func (b *Broker) RestartsBelow(id api.ShardID, lane int64, low uint64, before int64) queue.Restarts {
	return b.shards[id].RestartsBelow(lane, low, before)
}
