package sim

import "github.com/opencmq/cmq/internal/api"

// conservationEvery is the number of entries between two checks of a leader's counters. The counters are totals, so an error stays visible.
const conservationEvery = 8

// checkConservation checks the counters that a leader reports for each queue and subscription:
//
//	arrived + rewound = deleted or delivered + dead-lettered or moved + discarded + growth of the stored messages
//
// The counters start at zero when a replica begins to lead or to serve a shard, but the stored messages do not. So the difference between
// the two sides is noted at that moment, and must never change.
func (m *machine) checkConservation(index uint64) {
	b, w := m.Broker(), m.p.node.w
	if m.p.r == nil || !m.p.r.Leading() || m.imbalance == nil {
		return
	}
	b.Shards(func(id api.ShardID) bool {
		before, known := m.imbalance[id]
		switch {
		case id.Internal():
		case !b.Serves(id):
			delete(m.imbalance, id)
		case !known || index%conservationEvery == 0:
			l := m.Counters(id)
			left := l.Tally.Removed.Sum(func(api.Removal) bool { return true })
			m.imbalance[id] = l.All.Arrived + l.Tally.Rewound - left - l.Messages() - l.FailedMessages
			if known && m.imbalance[id] != before || l.Tally.Removed[api.DiscardUnexplained] > 0 {
				w.violation("messages not conserved", "set %d, index %d: shard %d had %d messages at first, then %d arrived, %d were rewound and %v left, and it has %d",
					m.p.set, index, id, -before, l.All.Arrived, l.Tally.Rewound, l.Tally.Removed, l.Messages())
			}
			if l.Tally.Removed.Sum(api.Removal.IsDiscard) > 0 {
				w.stats.hit("balances with discards checked")
			}
		}
		return true
	})
	for id := range m.imbalance {
		if !b.Has(id) { // it may return with new counters
			delete(m.imbalance, id)
		}
	}
}

// checkChangedLoads checks the shortcuts by which a leader's periodic work skips idle shards and units. Each must give the same result
// as a visit to all of them.
func (m *machine) checkChangedLoads(index uint64) {
	if m.p.r == nil || !m.p.r.Leading() || m.listed == nil || index%conservationEvery != 0 {
		return
	}
	b, w := m.Broker(), m.p.node.w
	m.ChangedCounters(func(id api.ShardID, l api.Load) {
		l.Recent, l.BlockedGroups = api.Flow{}, 0
		m.listed[id] = l
	})
	check := func(id api.ShardID) bool {
		var l api.Load
		if b.Serves(id) && !id.Internal() && !b.IsDedupShard(id) {
			l = m.Counters(id)
		}
		l.Recent, l.BlockedGroups = api.Flow{}, 0
		if l != m.listed[id] {
			w.violation("change of a load not listed", "set %d, index %d: shard %d was listed with %+v, and has %+v", m.p.set, index, id, m.listed[id], l)
		}
		return true
	}
	b.Shards(check)
	for id := range m.listed {
		if !b.Has(id) {
			check(id)
			delete(m.listed, id)
		}
	}

	unreported := 0
	b.Mirrors(0, func(unit api.ShardID) bool {
		if s := b.MirrorStatus(unit); s.Role == api.MirrorDemoted && !s.Reported {
			unreported++
		}
		return true
	})
	all, progress := m.ReplicationStats(), m.ReplicationProgress()
	if behind := all.Behind[api.AsyncMode].Plus(all.Behind[api.SyncMode]); progress.Behind != behind || progress.Unreported != unreported {
		w.violation("replication progress differs", "set %d, index %d: %+v, but all units are %+v behind, and %d are not reported",
			m.p.set, index, progress, behind, unreported)
	}
}
