package broker

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
)

// memoryUse is the sum of queue.Shard.Memory over all shards. It is not replicated.
type memoryUse struct {
	byShard map[api.ShardID]int64 // without the shards that take none
	total   int64
}

func (u *memoryUse) set(id api.ShardID, bytes int64) {
	u.total += bytes - u.byShard[id]
	switch {
	case bytes == 0:
		delete(u.byShard, id)
	case u.byShard == nil:
		u.byShard = map[api.ShardID]int64{id: bytes}
	default:
		u.byShard[id] = bytes
	}
}

// countMemory updates the sum after a batch.
func (b *Broker) countMemory(touched []api.ShardID) {
	for _, id := range touched {
		if s := b.shards[id]; s != nil {
			b.memory.set(id, s.Memory())
		}
	}
}

// Memory estimates the bytes that the messages of all shards take in memory, including those of copies and mirrors.
func (b *Broker) Memory() int64 { return b.memory.total }

// IDsExpireAt is queue.Shard.IDsExpireAt, in the set's time.
func (b *Broker) IDsExpireAt(id api.ShardID) int64 {
	s := b.shards[id]
	if s == nil {
		return math.MaxInt64
	}
	return b.ToSetTime(id, s.IDsExpireAt())
}

// Locked is queue.Shard.Locked.
func (b *Broker) Locked(id api.ShardID, now int64) int {
	if s := b.shards[id]; s != nil {
		return s.Locked(b.now(s, now))
	}
	return 0
}
