package layout

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// activeFirst means that one receive in so many asks the active shards before the sealed ones. Sealed shards have the oldest
// messages and should drain, but a large backlog there must not block all new messages.
const activeFirst = 4

// ShardsForSend returns the shards that may store the new messages of a call, in the order in which to try them. turn counts such
// calls. The messages of a producer session must go to the shard that holds the session's deduplication state. In a queue
// that is sharded by key, only one shard may store a send, and the list is empty if the send must be divided: see DivideSend. The
// caller must not change the list.
func ShardsForSend(q *api.Queue, call api.Call, turn uint64) []api.Shard {
	if len(q.Shards) <= 1 {
		return q.Shards
	}
	session := uint64(0)
	switch c := call.(type) {
	case *api.Send:
		if q.ShardedByKey() {
			return onlyShard(DivideSend(q, c, turn))
		}
		session = c.Session.ID
	case *api.OpenSession:
		session = c.ID
	}
	if session != 0 {
		return []api.Shard{q.ShardForKey(api.DedupKey(session))}
	}
	return rotated(q.ActiveShards(), turn)
}

// ShardsForReceive returns all shards in the order in which a receive should try them. turn counts receives. Shards that were
// recently empty come last.
func ShardsForReceive(q *api.Queue, turn uint64, empty func(api.ShardID) bool) []api.Shard {
	var sealed, active, last []api.Shard
	for _, s := range q.Shards {
		switch {
		case empty(s.ID):
			last = append(last, s)
		case s.Sealed:
			sealed = append(sealed, s)
		default:
			active = append(active, s)
		}
	}
	// Active-first and sealed-first turns rotate by separate counts. Otherwise some shards would never come first.
	switch round := turn / activeFirst; {
	case len(sealed) == 0:
		return slices.Concat(rotated(active, turn), rotated(last, turn))
	case turn%activeFirst == activeFirst-1:
		return slices.Concat(rotated(active, round), sealed, last)
	default:
		return slices.Concat(rotated(sealed, turn-round), rotated(active, turn-round), last)
	}
}

// rotated returns the shards rotated so that each turn starts with a different shard.
func rotated(shards []api.Shard, turn uint64) []api.Shard {
	n := len(shards)
	if n <= 1 {
		return shards
	}
	first := int(turn % uint64(n))
	return append(shards[first:n:n], shards[:first]...)
}
