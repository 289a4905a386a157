package metrics

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// counts has the counters of a load.
type counts struct {
	flow  api.Flow
	tally api.Tally
}

func countsOf(l *api.Load) counts { return counts{l.All, l.Tally} }

// addSince adds the increase from before to now.
func (c *counts) addSince(now, before counts) {
	c.flow.Add(now.flow.Since(before.flow))
	c.tally.Add(new(now.tally.Since(&before.tally)))
}

// queueCounters keeps the counters of a queue from decreasing when one of its shards leaves this node and another stays. Prometheus
// would treat the decrease as a restart, and count the remaining shard's total as new.
//
// In a large cluster the sets omit idle queues. Their counters stay here, and a scrape does not visit them.
type queueCounters struct {
	mu     sync.Mutex
	queues map[api.QueueID]*queueCounter // without the queues that have had no traffic
}

type queueCounter struct {
	total counts
	seen  []shardCounts
}

// shardCounts has the counters that a set last reported for a shard. They begin at zero in each Raft term.
type shardCounts struct {
	set   api.SetID
	shard api.ShardID
	term  uint64
	counts
}

// count adds the increase of a shard's counters since they were last seen.
func (f *queueCounters) count(now shardCounts) {
	q := f.queues[now.shard.Queue()]
	if q == nil && now.counts == (counts{}) {
		return // most queues are idle
	}
	if f.queues == nil {
		f.queues = make(map[api.QueueID]*queueCounter)
	}
	if q == nil {
		q = new(queueCounter)
		f.queues[now.shard.Queue()] = q
	}
	i := slices.IndexFunc(q.seen, func(s shardCounts) bool { return s.set == now.set && s.shard == now.shard })
	if i < 0 {
		i, q.seen = len(q.seen), append(q.seen, shardCounts{})
	}
	var before counts
	if q.seen[i].term == now.term {
		before = q.seen[i].counts
	}
	q.total.addSince(now.counts, before)
	q.seen[i] = now
}

// applyTotals writes the accumulated counters into loads.
func (f *queueCounters) applyTotals(loads map[api.QueueID]*api.Load) {
	for id, l := range loads {
		if q := f.queues[id]; q != nil {
			l.All, l.Tally = q.total.flow, q.total.tally
		}
	}
}

// omitsIdle reports whether the cluster has so many queues and subscriptions that a scrape does not list the idle ones.
func omitsIdle(table *meta.Table) bool {
	return table.QueueCount()+table.SubscriptionCount() > api.MaxSelectedShards
}

// forgetDeparted removes the counters of the queues or subscriptions that are known to have left this node. A partial
// list does not show which have left.
func forgetDeparted[V any](counters map[api.QueueID]V, listed map[api.QueueID]*api.Load, partial bool, table *meta.Table) {
	if partial {
		forgetDeleted(counters, table)
		return
	}
	maps.DeleteFunc(counters, func(id api.QueueID, _ V) bool { return listed[id] == nil })
}

// forgetDeleted removes the counters of deleted queues, subscriptions or topics, once they are the majority.
func forgetDeleted[V any](counters map[api.QueueID]V, table *meta.Table) {
	if len(counters) > 2*(table.QueueCount()+table.SubscriptionCount()+table.TopicCount()) {
		maps.DeleteFunc(counters, func(id api.QueueID, _ V) bool { return table.Deleted(id.Shard(0)) })
	}
}

// ranking chooses the queues that get their own metrics. Subscriptions and topics have rankings of their own.
type ranking struct {
	named map[api.QueueID]bool
	// The counters of the other queues must not decrease when a queue gets its own metrics, nor jump when it loses them. So they
	// grow only by the traffic that each queue had while it was among the others.
	seen   map[api.QueueID]counts // of the queues that have had traffic, also while they are not listed
	others counts
}

// rank chooses the named queues again, among those for which hasName is true, and returns the total load of all other queues.
//
// Idle queues are named too, up to a total of maxNamedQueues. So the counters of a small cluster exist before their first increase, which
// Prometheus would otherwise miss.
func (r *ranking) rank(loads map[api.QueueID]*api.Load, hasName func(api.QueueID) bool) *api.Load {
	named := make(map[api.QueueID]bool)
	r.choose(named, maxNamedQueues, loads, hasName, func(l *api.Load) int64 { return l.Recent.Arrived + l.Recent.Received })
	r.choose(named, maxNamedQueues, loads, hasName, func(l *api.Load) int64 { return l.Messages() + l.FailedMessages + l.RecentlyLost })
	if free := maxNamedQueues - len(named); free > 0 {
		r.choose(named, free, loads, func(id api.QueueID) bool { return !named[id] && hasName(id) }, func(*api.Load) int64 { return 1 })
	}
	if r.seen == nil {
		r.seen = make(map[api.QueueID]counts)
	}
	others := new(api.Load)
	for id, l := range loads {
		now, before := countsOf(l), r.seen[id]
		if now != before {
			r.seen[id] = now
		}
		if !named[id] {
			r.others.addSince(now, before)
			others.Add(l)
		}
	}
	r.named, others.All, others.Tally = named, r.others.flow, r.others.tally
	return others
}

// choose adds up to limit queues with the largest values to named. A queue that is already named stays until another has twice its value,
// because series that come and go with every scrape are expensive and of little use.
func (r *ranking) choose(
	named map[api.QueueID]bool, limit int, loads map[api.QueueID]*api.Load, hasName func(api.QueueID) bool, of func(*api.Load) int64,
) {
	type place struct {
		id api.QueueID
		n  int64
	}
	var places []place
	for id, l := range loads {
		p := place{id, of(l)}
		if r.named[id] {
			p.n *= 2
		}
		if p.n > 0 && hasName(id) {
			places = append(places, p)
		}
	}
	slices.SortFunc(places, func(a, b place) int { return cmp.Or(cmp.Compare(b.n, a.n), cmp.Compare(a.id, b.id)) })
	for _, p := range places[:min(len(places), limit)] {
		named[p.id] = true
	}
}
