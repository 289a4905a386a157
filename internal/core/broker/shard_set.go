package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// shardSet is a sorted set of shard ids. The zero value is empty.
type shardSet struct {
	ids sorted.Map[api.ShardID, struct{}]
}

func (s *shardSet) Insert(id api.ShardID) { sorted.AsMap(&s.ids).Set(id, struct{}{}) }
func (s *shardSet) Delete(id api.ShardID) { sorted.AsMap(&s.ids).Delete(id) }
func (s *shardSet) Len() int              { return sorted.AsMap(&s.ids).Len() }

// Copy takes constant time.
func (s *shardSet) Copy() *shardSet { return &shardSet{sorted.CopyMap(&s.ids)} }

func (s *shardSet) Contains(id api.ShardID) bool {
	_, found := sorted.AsMap(&s.ids).Get(id)
	return found
}

// Scan calls yield for all ids in ascending order, until it returns false.
func (s *shardSet) Scan(yield func(api.ShardID) bool) { s.Ascend(0, yield) }

// Ascend is Scan for the ids that are at least from.
func (s *shardSet) Ascend(from api.ShardID, yield func(api.ShardID) bool) {
	sorted.AsMap(&s.ids).Ascend(from, func(id api.ShardID, _ struct{}) bool { return yield(id) })
}
