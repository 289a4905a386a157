package broker

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/queue"
)

// memoryUse is the sum of queue.Shard.Memory over all shards. It is not replicated.
type memoryUse struct {
	byShard map[api.ShardID]queue.Memory // without the shards that take none
	sum     queue.Memory
}

func (u *memoryUse) set(id api.ShardID, bytes queue.Memory) {
	old := u.byShard[id]
	u.sum.Total += bytes.Total - old.Total
	u.sum.Received += bytes.Received - old.Received
	switch {
	case bytes.Total == 0:
		delete(u.byShard, id)
	case u.byShard == nil:
		u.byShard = map[api.ShardID]queue.Memory{id: bytes}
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
func (b *Broker) Memory() queue.Memory { return b.memory.sum }

// IDsExpireAt is queue.Shard.IDsExpireAt, in the set's time.
func (b *Broker) IDsExpireAt(id api.ShardID) int64 {
	s := b.shards[id]
	if s == nil {
		return math.MaxInt64
	}
	return b.ToSetTime(id, s.IDsExpireAt())
}

// Received is queue.Shard.Received.
func (b *Broker) Received(id api.ShardID, now int64) (locked, returned int) {
	if s := b.shards[id]; s != nil {
		return s.Received(b.now(s, now))
	}
	return 0, 0
}

// DeadRuns is queue.Shard.DeadRuns.
func (b *Broker) DeadRuns(id api.ShardID) int {
	if s := b.shards[id]; s != nil {
		return s.DeadRuns()
	}
	return 0
}
