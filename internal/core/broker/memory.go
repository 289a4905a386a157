package broker

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/queue"
)

// memoryUse has the sums of queue.Shard.Memory. It is not replicated. Its maps omit what takes no memory.
type memoryUse struct {
	byUnit         map[api.ShardID]queue.Memory // by placement unit
	bySubscription map[api.ShardID]queue.Memory // the parts of the topics in byUnit
	sum            queue.Memory
}

// set records the memory of a shard of the given placement unit.
func (u *memoryUse) set(id, unit api.ShardID, bytes queue.Memory) {
	old := u.byUnit[unit]
	change := bytes
	if id == unit {
		change.Add(old, -1)
	} else {
		change.Add(u.bySubscription[id], -1)
		setMemory(&u.bySubscription, id, bytes)
	}
	u.sum.Add(change, 1)
	old.Add(change, 1)
	setMemory(&u.byUnit, unit, old)
}

func setMemory(in *map[api.ShardID]queue.Memory, id api.ShardID, bytes queue.Memory) {
	switch {
	case bytes.WithHoles() == 0:
		delete(*in, id)
	case *in == nil:
		*in = map[api.ShardID]queue.Memory{id: bytes}
	default:
		(*in)[id] = bytes
	}
}

// countMemory updates the sums after a batch.
func (b *Broker) countMemory(touched []api.ShardID) {
	for _, id := range touched {
		if s := b.shards[id]; s != nil {
			b.memory.set(id, s.unit(id), s.Memory())
		}
	}
}

// Memory estimates the bytes that the messages of all shards take in memory, including those of copies and mirrors.
func (b *Broker) Memory() queue.Memory { return b.memory.sum }

// MemoryOf is Memory for one placement unit: a shard of a queue, or a topic with its subscriptions.
func (b *Broker) MemoryOf(unit api.ShardID) queue.Memory { return b.memory.byUnit[unit] }

// MemoryByUnit yields MemoryOf for each placement unit that takes memory, in the order of their first shards.
func (b *Broker) MemoryByUnit(yield func(api.ShardID, queue.Memory) bool) {
	seen := map[api.ShardID]bool{}
	b.order.Scan(func(id api.ShardID) bool {
		unit := b.shards[id].unit(id)
		used, takesMemory := b.memory.byUnit[unit]
		if !takesMemory || seen[unit] {
			return true
		}
		seen[unit] = true
		return yield(unit, used)
	})
}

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

// TransferRuns is queue.Shard.TransferRuns.
func (b *Broker) TransferRuns(id api.ShardID) int {
	if s := b.shards[id]; s != nil {
		return s.TransferRuns()
	}
	return 0
}
