package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/queue"
)

// Unlisted is queue.Unlisted.
type Unlisted = queue.Unlisted

// FirstMark is queue.Shard.FirstMark. The shard must exist.
func (b *Broker) FirstMark(id api.ShardID, now int64, state api.State) api.HeldMark {
	s := b.shards[id]
	mark := s.FirstMark(b.now(s, now), state)
	mark.Ordinal = id.Ordinal()
	return mark
}

// CheckMark returns the results of queue.Shard.NextMark and queue.Shard.MayOmit. The shard must exist.
func (b *Broker) CheckMark(
	id api.ShardID, now int64, ask *api.Peek, mark api.HeldMark, from Unlisted,
) (next api.HeldMark, mayOmit bool) {
	s := b.shards[id]
	now = b.now(s, now)
	return s.NextMark(now, ask.State, mark, from), s.MayOmit(now, ask.State, ask.Back, mark)
}
