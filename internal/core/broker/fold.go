package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
)

// fold merges delayed lanes whose messages are all deleted; see queue.Shard.Fold. The messages keep their locations and send times.
func (b *Broker) fold(s *shard, id api.ShardID, c *command.Fold, r *Result, out *Output) {
	n := uint64(0)
	for i := range c.Runs {
		n += uint64(c.Runs[i].N)
	}
	lane, seq, ok := s.Fold(c.Folded, n)
	if !ok {
		return
	}
	for i := range c.Runs {
		at := &c.Runs[i]
		b.put(event.Folded, 0, Placed{Shard: id, Lane: lane, Seq: seq, Index: at.Index, Slot: at.Slot, N: int(at.N), Bytes: at.Bytes, Time: at.Time}, out)
		seq += uint64(at.N)
	}
	r.N = int(n)
}

// Spent counts the delayed lanes of a shard whose messages are all deleted.
func (b *Broker) Spent(id api.ShardID) int {
	if s := b.shards[id]; s != nil {
		return s.Spent()
	}
	return 0
}

// Foldable is queue.Shard.Foldable.
func (b *Broker) Foldable(id api.ShardID, from, span int64) (lanes []command.Folded, next int64) {
	if s := b.shards[id]; s != nil {
		return s.Foldable(from, span)
	}
	return nil, 0
}
