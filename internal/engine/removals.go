package engine

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// countRemovals adds the entry just applied to the leader's counters, and logs its discards.
func (m *Machine) countRemovals() {
	for _, r := range m.out.Removed {
		m.stats.Removed[r.How].Add(uint64(r.N))
		if r.How.IsDiscard() {
			m.discardLog.add(r)
		}
		t := m.trafficOf(r.Shard)
		t.tally().Removed[r.How] += r.N
		t.all.Arrived += r.Prepared // no commit has counted them
		switch r.How {
		case api.RemovalDeleted, api.RemovalPushed:
			m.stats.Deleted.Add(uint64(r.N))
			t.all.Deleted += r.N
		case api.DiscardQueueMissing, api.DiscardRejected, api.RemovalDeadLettered:
			if m.isOutbox(r.Shard) { // an outbox has no attempts, and gives a message up once
				t.tally().Failed += r.N
			}
		}
	}
	for _, c := range m.out.FailedTransfers {
		m.trafficOf(c.Shard).tally().Failed += c.N
	}
	for _, c := range m.out.MovedIn {
		m.trafficOf(c.Shard).all.Moved += c.N
	}
	for _, c := range m.out.Rewound {
		m.trafficOf(c.Shard).tally().Rewound += c.N
	}
	for _, c := range m.out.Filtered {
		m.stats.Filtered.Add(uint64(c.N))
		m.views.changes.filtering.Insert(c.Shard)
	}
	for _, p := range m.out.Pushes {
		if !p.Accepted && !p.Blocked {
			m.trafficOf(p.Shard).tally().Failed++
		}
	}
}

// countFiltered adds to the counters of subscriptions what they have filtered out since the last listing. A publish leaves
// that to the listing, so that it need not visit them.
func (v *shardViews) countFiltered() {
	for topic := range v.changes.filtering.Scan {
		v.b.TakeFiltered(topic, func(id api.ShardID, n int64) {
			if v.b.Serves(id) {
				s := v.shard(id)
				v.markChanged(s)
				s.flow(v.now).tally().Filtered += n
			}
		})
	}
	v.changes.filtering = broker.ShardSet{}
}

// MayRetire reports whether a shard is sealed and empty, and has no recent loss. Its api.MetricLost ends with it, so an earlier
// retirement would clear the alarm, or prevent it if the loss is what emptied the shard.
func (m *Machine) MayRetire(id api.ShardID) bool {
	_, recentlyLost := m.b.Discards(id, m.now)
	return recentlyLost == 0 && (m.b.Drained(id) || m.b.DrainedByAssignment(id))
}

// trafficOf returns the counters of a shard. If the set no longer serves the shard, they are not kept.
func (m *Machine) trafficOf(id api.ShardID) *traffic {
	if !m.b.Serves(id) {
		return new(traffic)
	}
	s := m.views.shard(id)
	m.views.markChanged(s)
	return s.flow(m.now)
}

const (
	// discardLogPeriod is the period of the rate limit on log lines about discards, in milliseconds.
	discardLogPeriod = 10_000
	// maxLoggedDiscards is how many combinations of a shard and a reason get lines of their own in one period.
	maxLoggedDiscards = 20
)

// discardLog writes the leader's log lines about discarded messages. The first discard of a shard and reason in a period is logged
// at once, and the later ones in one line when the period ends. So the numbers in the lines add up to all discards.
type discardLog struct {
	*replicaState
	alarms *alarms

	logged []broker.Removed  // the shards and reasons of this period; N counts the messages that no line has reported yet
	others api.RemovalCounts // messages of further shards
}

func (l *discardLog) add(r broker.Removed) {
	if len(l.logged) == 0 {
		l.alarms.set(l.now+discardLogPeriod, func(int64) { l.endPeriod() })
	}
	i := slices.IndexFunc(l.logged, func(o broker.Removed) bool { return o.Shard == r.Shard && o.How == r.How })
	switch {
	case i >= 0:
		l.logged[i].N += r.N
	case len(l.logged) < maxLoggedDiscards:
		l.logged = append(l.logged, broker.Removed{Shard: r.Shard, How: r.How, OfSubscription: r.OfSubscription})
		l.write(l.nameOf(r), r.How, r.N)
	default:
		l.others[r.How] += r.N
	}
}

// endPeriod logs the discards that no line has reported yet.
func (l *discardLog) endPeriod() {
	for _, r := range l.logged {
		l.write(l.nameOf(r), r.How, r.N)
	}
	for how := range api.RemovalEnd {
		l.write("(others)", how, l.others[how])
	}
	l.logged, l.others = l.logged[:0], api.RemovalCounts{}
}

// nameOf returns the name of the queue or subscription, or its id if the metadata no longer has it.
func (l *discardLog) nameOf(r broker.Removed) string {
	id := r.Shard.Queue()
	if r.OfSubscription {
		return cmp.Or(l.cfg.knownName(id), api.SubscriptionID(id).String())
	}
	return l.cfg.queueName(id)
}

func (l *discardLog) write(name string, how api.Removal, n int64) {
	if n == 0 {
		return
	}
	level := slog.LevelInfo
	if how.IsLoss() {
		level = slog.LevelWarn
	}
	l.cfg.Logger.Log(context.Background(), level, "messages were discarded", "set", l.cfg.Set, "from", name, "reason", how.String(), "messages", n)
}

// maxCountedTopics limits the memory of TopicCounts on a node whose metrics are never read.
const maxCountedTopics = 10_000

// TopicCounts counts published messages by topic. It is safe for concurrent use.
type TopicCounts struct {
	mu     sync.Mutex
	counts map[api.TopicID]int64
}

func (c *TopicCounts) add(topic api.TopicID, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = make(map[api.TopicID]int64)
	}
	if len(c.counts) >= maxCountedTopics && c.counts[topic] == 0 {
		topic = 0
	}
	c.counts[topic] += int64(n)
}

// Take returns the counts since the last call. Topic 0 stands for the topics beyond maxCountedTopics.
func (c *TopicCounts) Take() map[api.TopicID]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := c.counts
	c.counts = nil
	return counts
}
