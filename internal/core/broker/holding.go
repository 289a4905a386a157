package broker

import "github.com/opencmq/cmq/internal/api"

// Holding is what a shard keeps on disk.
type Holding struct {
	Messages   int64 // not deleted yet, in any state but prepared
	Delayed    int64 // the part of Messages that is not due yet
	Failed     int64 // the part of Messages that a subscription has given up
	Rewindable int64
	Prepared   int64
	Bytes      int64 // of Messages, Rewindable and Prepared; an estimate
}

// Holding returns what a shard keeps on disk at now.
func (b *Broker) Holding(id api.ShardID, now int64) Holding {
	s := b.shards[id]
	if s == nil {
		return Holding{}
	}
	return s.holding(id, b.now(s, now))
}

// holding is Holding at a time of the shard's own clock.
func (s *shard) holding(id api.ShardID, now int64) Holding {
	status := s.Status(now)
	if s.isHistory(id) {
		return Holding{Rewindable: s.Backlog(), Bytes: int64(s.meter.StoredBytes(0))}
	}
	return Holding{
		Messages: s.Backlog(), Delayed: status.Delayed, Rewindable: status.Rewindable, Prepared: s.PreparedCount(),
		Failed: s.Failed(), Bytes: int64(s.meter.StoredBytes(uint64(status.Rewindable))),
	}
}
