package layout

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// Lost reports whether the metadata lists the set of a shard as lost.
type Lost func(api.Shard) bool

// ShardsAvoiding is ShardsForSend for a queue that may have shards on lost sets. A caller tries the next shard only if
// the call has certainly had no effect. The list is empty for a session whose spare shard is no longer in use.
//
// Lost shards stay on the list, because the record of a loss outlasts the loss if set 0 fails.
func ShardsAvoiding(lost Lost, q *api.Queue, call api.Call, turn uint64) []api.Shard {
	if send, ok := call.(*api.Send); ok && send.Session.ID != 0 {
		if ordinal, onSpare := send.Session.Spare(); onSpare {
			return sessionSpare(lost, q, ordinal)
		}
		return ShardsForSend(q, call, turn)
	}
	shards := ShardsForSend(q, call, turn)
	switch {
	case len(q.Shards) == 1 || !q.Standard():
		return shards
	case q.Linked(): // this site's record says nothing about a shard that is active at the other site
		return slices.Concat(shards, q.Spares())
	case !slices.ContainsFunc(shards, lost):
		return shards
	}
	all := slices.Concat(shards, q.Spares())
	healthy := slices.DeleteFunc(slices.Clone(all), lost)
	return append(healthy, slices.DeleteFunc(all, func(s api.Shard) bool { return !lost(s) })...)
}

// sessionSpare returns the spare shard of a session. The session ends when the lost set returns, because its messages
// would keep the spare shard from being retired.
func sessionSpare(lost Lost, q *api.Queue, ordinal uint8) []api.Shard {
	spare, exists := q.FindShard(ordinal)
	if exists && (q.Linked() || slices.ContainsFunc(q.ActiveShards(), lost)) {
		return []api.Shard{spare}
	}
	return nil
}
