package monitor

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/alarm"
	"github.com/opencmq/cmq/internal/observe/history"
)

// CurrentValue returns the value of a metric in this node's newest sample. It returns false if the value is unknown, or if the node
// has stopped sampling.
func (m *Monitor) CurrentValue(of api.Subject, metric api.Metric) (float64, bool) {
	s := m.newest.Load()
	if s == nil || m.cfg.Clock.Mono()-s.taken > reportTTLIntervals*m.cfg.Interval {
		return 0, false
	}
	s.indexOnce.Do(func() {
		s.index = make(map[api.Subject]*history.Row, len(s.list))
		for _, measurement := range s.list {
			s.index[measurement.Subject] = measurement.Row
		}
	})
	row := s.index[of]
	if row == nil {
		isBacklog := of.Scope == api.ScopeQueue || of.Scope == api.ScopeSubscription
		return 0, isBacklog && !s.summarized && find(s.table, of).Key != 0
	}
	if row.Unknown.Has(metric) {
		return 0, false
	}
	return row.Values[metric], true
}

// LastCounts returns the messages that the shards had in the last reports of their sets, however old those are. It lacks
// summarized shards, and sets that have not reported since this node started.
func (m *Monitor) LastCounts(shards ...api.Shard) (sum api.Load) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, shard := range shards {
		last := m.lastRows[shard.Set]
		for i := range last.rows {
			if v := &last.rows[i].Values; last.rows[i].Shard == shard.ID {
				oldest := int64(1000 * v[api.MetricOldest])
				if oldest > 0 { // the message has aged since the report
					oldest += (m.cfg.Clock.Mono() - last.at).Milliseconds()
				}
				sum.Add(&api.Load{
					Active: int64(v[api.MetricActive]), Inactive: int64(v[api.MetricLocked]),
					Delayed: int64(v[api.MetricDelayed]), Oldest: oldest,
				})
			}
		}
	}
	return sum
}

// Listed returns active alarms as ShownTo does, with CurrentValue and SilencedUntil. A countdown that has stopped has
// no value.
func (m *Monitor) Listed(table *meta.Table, owner string, active []*api.Alarm) []api.Alarm {
	silences := table.Silences(m.cfg.Clock.Now())
	list := make([]api.Alarm, 0, len(active))
	for _, stored := range active {
		a := ShownTo(table, owner, stored)
		value, known := m.CurrentValue(a.Subject, a.Metric)
		if known && (value != 0 || a.Metric.Info().Rollup != api.RollupSoonest) {
			a.CurrentValue = &value
		}
		for _, s := range silences {
			if s.Until.After(a.SilencedUntil) && alarm.Mutes(s, stored.Rule, &stored.Subject) {
				a.SilencedUntil = s.Until
			}
		}
		list = append(list, a)
	}
	return list
}

// ActiveAlarms lists the alarms of all accounts and of the cluster, in the order of ByUrgency. It reads this node's copy of the
// metadata, so it does not wait for a leader.
func (m *Monitor) ActiveAlarms() []*api.Alarm {
	table := m.cfg.Meta.Table()
	list := ByUrgency(table)
	for i, a := range list {
		if a.Scope == api.ScopeSubscription { // a stored alarm lacks the destination
			list[i] = new(ShownTo(table, "", a))
		}
	}
	return list
}

// IsDeadLetterQueue reports whether a queue or a subscription uses the queue as its dead-letter queue.
func (m *Monitor) IsDeadLetterQueue(id api.QueueID) bool {
	return m.cfg.Meta.Table().IsDeadLetterQueue(id)
}
