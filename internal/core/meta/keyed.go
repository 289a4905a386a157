package meta

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// A keyed queue (see api.ShardAttributes.Keyed) must have all messages with the same key in one shard. The checks of this file and
// planRelocation keep two things constant while a queue is keyed: its list of shards, and which key chooses a message's shard.

// checkKeyedShards refuses the attributes that a keyed queue with this many shards cannot keep.
func checkKeyedShards(a *api.QueueAttributes, shards int) *api.Error {
	switch {
	case !a.Keyed() || shards == 1:
	case a.MaxInFlight == 1:
		return api.ErrUnsupported("a queue with maxInFlight 1 must have a single shard")
	case a.Dedup.SpansGroups() && (a.Groups.FIFO || a.Groups.MaxInFlight > 0):
		return api.ErrUnsupported("a queue with several shards that is FIFO or has maxInFlightPerGroup can deduplicate only per group, because the group decides the shard")
	}
	return nil
}

// checkKeyedChange refuses new attributes for a queue if messages with the same key would then be in different shards.
func (s *State) checkKeyedChange(q *api.Queue, a *api.QueueAttributes) *api.Error {
	if q.ShardedByKey() {
		return checkShardedChange(q, a)
	}
	r, relocating := sortedmap.Get(s.relocations, q.ID)
	switch {
	case !a.Keyed():
	case relocating && r.Method == api.Sealing:
		return api.ErrUnsupported("a queue cannot get deduplication or maxInFlightPerGroup while it is being split, merged or moved by sealing; wait until that ends")
	case len(q.Shards) > 1 && q.Attributes.Assigned():
		return api.ErrUnsupported("a queue that got several shards while it was linked keeps them, " +
			"so it cannot get deduplication or maxInFlightPerGroup; create a new queue")
	case len(q.Shards) > 1:
		return api.ErrUnsupported("only a queue with a single shard can get deduplication or maxInFlightPerGroup; merge it, and wait until its sealed shards are retired")
	}
	return nil
}

// checkShardedChange is checkKeyedChange for a queue that is sharded by key. Such a queue must stay keyed, because a transfer that is
// repeated after the change would go to another shard and be stored twice.
func checkShardedChange(q *api.Queue, a *api.QueueAttributes) *api.Error {
	if err := checkKeyedShards(a, len(q.Shards)); err != nil {
		return err
	}
	switch {
	case !a.Keyed():
		return api.ErrUnsupported("a queue that was created with several shards must keep its deduplication or its maxInFlightPerGroup; create a new queue")
	case a.Dedup.SpansGroups() != q.Attributes.Dedup.SpansGroups():
		return api.ErrUnsupported("a queue with several shards cannot start or stop deduplicating across groups, because that decides the shard of a message")
	}
	return nil
}

// GetsOrderedDeadLetters reports whether a queue is the dead-letter queue of a FIFO queue or subscription. Sealing would spread a group
// over two shards, which a redrive returns in parallel. So the callers that plan relocations move such a queue only by copying.
func (t *Table) GetsOrderedDeadLetters(id api.QueueID) bool {
	if !t.isDeadLetter(id) {
		return false
	}
	return slices.ContainsFunc(t.Sources(id), func(q *api.Queue) bool { return q.Attributes.Groups.FIFO }) ||
		slices.ContainsFunc(valuesByKey(t.deadLetterUsers, id, t.subscriptions), func(s *api.Subscription) bool { return s.Push.FIFO })
}
