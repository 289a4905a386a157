package controller

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// loadTTL is how long a leader's measurement stays valid. Two further reports should have arrived by then.
const loadTTL = 15 * time.Second

// Loads holds the load reports that a node has received for the data sets, and how long each set has been hot or each queue quiet.
// Every node keeps them, so the next leader of set 0 has them too. Times are Unix milliseconds. A Loads is immutable, and its zero
// value holds no reports.
type Loads struct {
	sets       map[api.SetID]loadReport
	quietSince map[api.QueueID]int64 // when the shards of a split queue last became quiet
	fedSince   map[fedQueue]int64    // since when each report has shown at least busyTopicBytes from the topic
}

// fedQueue is a queue and a topic that sends messages to it.
type fedQueue struct {
	queue api.QueueID
	topic api.TopicID
}

// loadReport is the newest information about one set.
type loadReport struct {
	*api.SetLoad // nil if there is no measurement yet

	leader   api.NodeID
	ended    int64 // when the measurement ended
	hotSince int64 // when the set became hot; 0 if it is not hot
}

func (h *loadReport) began() int64 { return h.ended - h.Span.Milliseconds() }

// With returns a copy of l that includes the nodes' reports.
func (l Loads) With(now int64, table *meta.Table, reports []api.Usage) Loads {
	next := Loads{sets: map[api.SetID]loadReport{}, quietSince: map[api.QueueID]int64{}}
	maps.Copy(next.sets, l.sets)
	for i := range reports {
		for _, set := range reports[i].Sets {
			if h := next.sets[set.Set]; set.Leads && table.Set(set.Set) != nil {
				next.sets[set.Set] = h.with(now-reports[i].Age.Milliseconds(), reports[i].Node, set.Load)
			}
		}
	}
	for _, q := range table.SplitQueues() {
		if len(q.ActiveShards()) == 1 {
			continue
		}
		if busy, known := next.ofShards(now, q.Shards); known && busy <= quietLoad {
			next.quietSince[q.ID] = cmp.Or(l.quietSince[q.ID], now)
		}
	}
	next.fedSince = next.fedQueues(now, l.fedSince)
	return next
}

// fedQueues returns the value for l.fedSince, given the one before the newest reports.
func (l Loads) fedQueues(now int64, before map[fedQueue]int64) map[fedQueue]int64 {
	since := map[fedQueue]int64{}
	for set := range l.sets {
		h, valid := l.of(now, set)
		if !valid {
			continue
		}
		for _, load := range h.Shards {
			if key := (fedQueue{load.Shard.Queue(), load.Topic}); load.TopicBytes >= busyTopicBytes {
				since[key] = cmp.Or(before[key], h.began())
			}
		}
	}
	return since
}

// with returns h updated with the load that a leader reported at the time at. It keeps the existing measurement if that is newer.
func (h loadReport) with(at int64, leader api.NodeID, load *api.SetLoad) loadReport {
	if load == nil || at-load.Age.Milliseconds() <= h.ended {
		return h
	}
	ended := at - load.Age.Milliseconds()
	unbroken := h.hotSince != 0 && ended-h.ended <= loadTTL.Milliseconds()
	h.SetLoad, h.leader, h.ended = load, leader, ended
	if load.Busy < hotLoad {
		h.hotSince = 0
	} else if !unbroken {
		h.hotSince = h.began()
	}
	return h
}

// of returns the report for a set, and whether it holds a measurement that is still valid.
func (l Loads) of(now int64, set api.SetID) (loadReport, bool) {
	h := l.sets[set]
	return h, h.SetLoad != nil && now-h.ended <= loadTTL.Milliseconds()
}

// Shard returns the load of a shard. known is false if there is no valid measurement of the shard's set. The load is zero for a
// single-shard queue that is not among the busiest of its set.
func (l Loads) Shard(now int64, shard api.Shard) (load api.ShardLoad, known bool) {
	h, known := l.of(now, shard.Set)
	if known {
		if i := slices.IndexFunc(h.Shards, func(s api.ShardLoad) bool { return s.Shard == shard.ID }); i >= 0 {
			load = h.Shards[i]
		}
	}
	return load, known
}

// ofShards returns the combined load of the shards, as a fraction of one set's capacity, and whether the load of every shard is
// known.
func (l Loads) ofShards(now int64, shards []api.Shard) (busy float64, all bool) {
	all = true
	for _, shard := range shards {
		load, known := l.Shard(now, shard)
		busy, all = busy+load.Busy, all && known
	}
	return busy, all
}
