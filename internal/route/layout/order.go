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
	var session api.Session
	switch c := call.(type) {
	case *api.Send:
		if q.ShardedByKey() {
			return onlyShard(DivideSend(q, c, turn))
		}
		session = c.Session
	case *api.OpenSession:
		session.ID = c.ID
	}
	if session.ID != 0 {
		return []api.Shard{q.ShardForKey(session.Key())}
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

// ShardsByPriority is ShardsForReceive for a queue whose shards may have messages of different priorities. ready tells the priorities that
// a shard had when it was last asked, or none if that is not known.
//
// Each shard keeps the ratio of the priorities that it has. That is not enough if the shards differ, as after a move. The receives then
// take turns by priority: prefer is the priority of this turn, and the shards that may have it come first.
func ShardsByPriority(q *api.Queue, turn uint64, empty func(api.ShardID) bool, ready func(api.ShardID) api.PrioritySet) (_ []api.Shard, prefer api.PrioritySet) {
	var all api.PrioritySet
	differ := false
	for _, s := range q.Shards {
		if has := ready(s.ID); has != 0 && !empty(s.ID) {
			differ = differ || all != 0 && has != all
			all |= has
		}
	}
	if !differ {
		return ShardsForReceive(q, turn, empty), 0
	}
	p, turn := priorityOfTurn(all, turn)
	candidates, others := api.Queue{}, api.Queue{}
	for _, s := range q.Shards {
		if has := ready(s.ID); !empty(s.ID) && (has == 0 || has.Has(p)) {
			candidates.Shards = append(candidates.Shards, s)
		} else {
			others.Shards = append(others.Shards, s)
		}
	}
	return append(ShardsForReceive(&candidates, turn, empty), ShardsForReceive(&others, turn, empty)...), prefer.With(p)
}

// priorityOfTurn returns the priority that has a turn in the cycle of the given priorities, and counts the earlier turns of that priority.
func priorityOfTurn(of api.PrioritySet, turn uint64) (p api.Priority, own uint64) {
	cycle := make([]api.Priority, 0, api.PrioritySlots)
	for slot := range uint8(api.PrioritySlots) {
		if p := api.PriorityOfSlot(slot + 1); of.Has(p) {
			cycle = append(cycle, p)
		}
	}
	rounds, at := turn/uint64(len(cycle)), int(turn%uint64(len(cycle)))
	for i := range cycle {
		if cycle[i] != cycle[at] {
			continue
		}
		own += rounds
		if i < at {
			own++
		}
	}
	return cycle[at], own
}
