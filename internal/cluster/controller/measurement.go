package controller

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/raft/set"
)

const (
	// busiestShards is how many shards a leader reports because of their load. Every other shard has less than a sixteenth of the
	// set's load, which is not worth a move.
	busiestShards = 16
	// diskBound is the fraction of time for which a leader's disk must be writing before the disk, and not replication, counts as
	// the bottleneck of entries in flight.
	diskBound = 0.8
)

// Measurement is the work that the leader of a data set has counted over several seconds.
type Measurement struct {
	Set     api.SetID
	Strain  set.Utilization
	Work    map[api.ShardID]api.Work
	MaxRate int // messages per second that the set may store; 0 means unlimited

	Forwarded map[api.Forwarding]api.Work // the messages and bytes that subscriptions have delivered to queues
}

// Load computes how busy the set was, and divides that load among the shards in proportion to their work. It does not fill in how
// many messages the shards hold.
func (m *Measurement) Load(table *meta.Table) *api.SetLoad {
	work, total := map[api.ShardID]api.Work{}, api.Work{}
	for id, w := range m.Work {
		if sub := table.SubscriptionByShard(id); sub != nil {
			id = sub.Topic.Shard()
		} else if topic := table.TopicOfHistory(id); topic != nil {
			id = topic.ID.Shard()
		}
		work[id], total = work[id].Plus(w), total.Plus(w)
	}
	load := &api.SetLoad{Span: m.Strain.Span}
	load.Busy, load.Bottleneck = m.busy(total, total)
	busy := make(map[api.ShardID]float64, len(work))
	for id, w := range work {
		if subjectOf(table, id.Queue()) != nil {
			busy[id], _ = m.busy(w, total)
		}
	}
	ids := slices.SortedFunc(maps.Keys(busy), func(a, b api.ShardID) int { return cmp.Or(cmp.Compare(busy[b], busy[a]), cmp.Compare(a, b)) })
	ids = append(ids[:min(len(ids), busiestShards)], m.shardsOfSplitQueues(table)...)
	slices.Sort(ids)
	sources := m.topicSources(table)
	for _, id := range slices.Compact(ids) {
		w := work[id]
		load.Shards = append(load.Shards, api.ShardLoad{
			Shard: id, Epoch: subjectOf(table, id.Queue()).Placement.Epoch(), Busy: busy[id], Loop: m.loop(w, total),
			Requests: m.rate(w.Requests), Messages: m.rate(w.Stored), Bytes: m.rate(w.Bytes),
			Topic: sources[id].topic, TopicBytes: m.rate(sources[id].bytes), Unchanged: m.rate(w.Unchanged),
		})
	}
	return load
}

// shardsOfSplitQueues returns this set's shards of queues that have several shards.
func (m *Measurement) shardsOfSplitQueues(table *meta.Table) (ids []api.ShardID) {
	for _, q := range table.SplitQueues() {
		for _, shard := range q.Shards {
			if shard.Set == m.Set {
				ids = append(ids, shard.ID)
			}
		}
	}
	return ids
}

// busy returns the highest utilization that the work w causes on any of the set's limited resources, and that resource.
func (m *Measurement) busy(w, total api.Work) (highest float64, of api.Bottleneck) {
	highest, of = m.loop(w, total), api.ByLoop
	if used := fraction(m.Strain.Pipeline, m.Strain.Span) * fraction(w.Bytes, total.Bytes); used > highest {
		highest, of = used, api.ByReplication
		if fraction(m.Strain.Disk, m.Strain.Span) >= diskBound {
			of = api.ByDisk
		}
	}
	if used := fraction(m.rate(total.Stored), int64(m.MaxRate)) * fraction(w.Stored, total.Stored); used > highest {
		highest, of = used, api.ByLimit
	}
	return highest, of
}

// loop returns the fraction of time that the set's event loop spent on the work w. Timing each request would cost more than many
// requests do, so the total time is apportioned instead: a request, a message and a KiB each count as equal cost.
func (m *Measurement) loop(w, total api.Work) float64 {
	cost := func(w api.Work) int64 { return w.Requests + w.Stored + w.Handles + w.Bytes>>10 }
	return fraction(m.Strain.Loop, m.Strain.Span) * fraction(cost(w), cost(total))
}

func (m *Measurement) rate(n int64) int64 {
	return int64(float64(n)/max(m.Strain.Span, time.Millisecond).Seconds() + 0.5)
}

// fraction returns some/whole, capped at 1. It returns 0 if whole is not positive.
func fraction[T ~int64](some, whole T) float64 {
	if whole <= 0 {
		return 0
	}
	return min(1, float64(some)/float64(whole))
}

// subject is a queue or topic that can be relocated. A topic is represented as a queue with one shard.
type subject struct {
	*api.Queue
	topic       bool
	deadLetters bool // see meta.Table.GetsOrderedDeadLetters; set by subjectOf
}

// subjectOf returns the queue or topic with the given id, or nil if there is none. Ledgers are excluded.
func subjectOf(table *meta.Table, id api.QueueID) *subject {
	if q := table.QueueByID(id); q != nil && !id.Shard(0).Internal() {
		return &subject{Queue: q, deadLetters: table.GetsOrderedDeadLetters(id)}
	}
	topic := table.TopicByID(api.TopicID(id))
	if topic == nil {
		return nil
	}
	q, _ := table.Layout(meta.Subject{Owner: topic.Owner, Name: topic.Name, Topic: true})
	return &subject{Queue: q, topic: true}
}

func (s *subject) name() meta.Subject {
	return meta.Subject{Owner: s.Owner, Name: s.Name, Topic: s.topic}
}
