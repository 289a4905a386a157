package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/route/layout"
)

// loseSet records the set of one of the queue's active shards as lost for a while, and adds the spare shard that a
// router would ask for. The record is only a hint, so it is made whether or not the faults have stopped the set.
func (r *relocator) loseSet(q *queue, record *api.Queue) {
	m := r.site.metadata
	if q.subject.Topic || q.ordered || !q.hasProducers || !record.Standard() || len(m.table().LostSets()) > 0 {
		return
	}
	lost := api.LostSet{Set: pick(r.rng, record.ActiveShards()).Set, AddsSpares: true}
	m.must(&meta.SetLostSets{Sets: []api.LostSet{lost}})
	r.logf("set %d counts as lost", lost.Set)
	r.w.after(r.rng.between(time.Second, 8*time.Second), func() { r.site.metadata.do(&meta.SetLostSets{}) })
	if command := m.table().PlanSpare(record, false); command != nil {
		m.must(command)
		m.runTasks()
		r.w.stats.hit("spare shards added")
	}
}

// withSpares returns the newest layout if q lacks one of its spare shards, and otherwise q. No shard refuses a request
// for that reason; a node learns of a spare shard long before the lost set returns.
func (e *queueRequest) withSpares(q *api.Queue) *api.Queue {
	newest := layout.Of(e.site.metadata.table(), q.ID)
	unknown := func(s api.Shard) bool {
		_, known := q.FindShard(s.ID.Ordinal())
		return !known
	}
	if newest != nil && slices.ContainsFunc(newest.Spares(), unknown) {
		return newest
	}
	return q
}

// shardForSend returns the shard that stores the call's messages. Sessions stay at the active shards, because the
// clients check that a session is forgotten only for lack of room.
func (e *queueRequest) shardForSend(call api.Call) api.Shard {
	if call.Kind() == api.KindOpenSession {
		return layout.ShardsForSend(e.layout, call, e.turn)[0]
	}
	shard := layout.ShardsAvoiding(e.knownTable().OnLostSet, e.layout, call, e.turn)[0]
	if shard.ID.IsSpare() {
		e.w.stats.hit("sends to a spare shard")
	}
	return shard
}
