package monitor

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/observe/history"
)

// Meter turns the counters of one set's leader into rates. It remembers the shards that hold messages, so that the leader needs to
// list only those that have changed. The zero value is ready to use.
type Meter struct {
	term uint64
	at   time.Duration
	seen map[api.ShardID]api.Flow

	current     bool // no reply is missing since one that listed all shards
	onlyChanges bool // the next reply lists only the changed shards

	// The shards that hold messages are in one of these.
	itemized map[api.ShardID]stock
	summary  summary
}

// stock is what a shard held when it was last listed. Until it is listed again it is at rest: only its oldest message ages.
type stock struct {
	active, locked, delayed int64
	oldest                  int64         // milliseconds
	expiresIn, retention    int64         // see api.Load
	at                      time.Duration // of the listing
}

// row returns the row of a shard at rest.
func (s *stock) row(id api.ShardID, now time.Duration) history.Row {
	row := history.Row{Key: history.QueueKey(id.Queue())}
	v := &row.Values
	v[api.MetricActive], v[api.MetricLocked], v[api.MetricDelayed] = float64(s.active), float64(s.locked), float64(s.delayed)
	if s.active+s.locked > 0 {
		v[api.MetricOldest] = float64(s.oldest+(now-s.at).Milliseconds()) / 1000
	}
	if s.expiresIn > 0 {
		v[api.MetricExpiresIn] = expiryCountdown(s.expiresIn-(now-s.at).Milliseconds(), s.retention)
	}
	return row
}

// expiryCountdown returns MetricExpiresIn for a message with this many milliseconds left. The countdown starts at half
// the retention. Otherwise every message in a queue with a retention of one day would count as about to expire.
func expiryCountdown(left, retention int64) float64 {
	if 2*left >= retention {
		return 0
	}
	return Countdown(time.Duration(left) * time.Millisecond)
}

// Request returns the call whose reply the next Measure needs. Without it, Measure takes the reply to be a list of all shards.
func (m *Meter) Request(term uint64) *api.ListLoads {
	if m.term != term {
		*m = Meter{}
	}
	m.onlyChanges, m.current = m.current, false
	return &api.ListLoads{Changed: m.onlyChanges}
}

// Measure computes a SetReport from the reply to api.ListLoads. now is monotonic time.
func (m *Meter) Measure(set api.SetID, term uint64, loads []uint64, now, interval time.Duration, s Summaries) SetReport {
	if m.seen == nil || m.term != term { // a new leader counts from zero
		*m = Meter{term: term, at: now - interval}
	}
	before := m.seen
	if !m.onlyChanges {
		m.seen, m.itemized, m.summary = map[api.ShardID]api.Flow{}, map[api.ShardID]stock{}, summary{}
	}
	seconds := max(now-m.at, time.Millisecond).Seconds()
	report, listed := SetReport{Set: set, Term: term}, map[api.ShardID]stock{}
	measure := func(id api.ShardID, l *api.Load) history.Row { return rowOf(id, l, l.All.Since(before[id]), seconds) }
	m.summary.follow(s.Table, m.itemized)
	excess := newOverflow(set, loads, measure, s)
	api.ScanLoads(loads, func(id api.ShardID, l *api.Load) {
		row := measure(id, l)
		moved := float64(l.All.Since(before[id]).Moved) / seconds
		if !row.Idle() && !excess.take(row, id, moved) {
			report.Rows = append(report.Rows, ShardRow{id, row, moved})
		}
		if l.All != (api.Flow{}) {
			m.seen[id] = l.All
		} else {
			delete(m.seen, id)
		}
		delete(m.itemized, id)
		m.summary.remove(id)
		if l.Messages() > 0 {
			listed[id] = stock{l.Active, l.Inactive, l.Delayed, l.Oldest, l.ExpiresIn, l.Retention, now}
		}
	})
	m.itemized = m.summary.update(m.itemized, set, s, now)
	report.Rows = excess.appendTotals(m.summary.appendTotals(report.Rows, now))
	for id, resting := range m.itemized {
		report.Rows = append(report.Rows, ShardRow{Shard: id, Row: resting.row(id, now)})
		listed[id] = resting
	}
	m.itemized, m.at, m.current, m.onlyChanges = listed, now, true, false
	return report
}

// rowOf returns the row of a shard that had this flow in the last seconds.
func rowOf(id api.ShardID, l *api.Load, flow api.Flow, seconds float64) history.Row {
	return history.Row{Key: history.QueueKey(id.Queue()), Values: [api.MetricEnd]float64{
		api.MetricActive: float64(l.Active), api.MetricLocked: float64(l.Inactive), api.MetricDelayed: float64(l.Delayed),
		api.MetricUndecided: float64(l.Undecided), api.MetricOldest: float64(l.Oldest) / 1000, api.MetricWait: flow.Wait().Seconds(),
		api.MetricIn: float64(flow.Arrived) / seconds, api.MetricReceived: float64(flow.Received) / seconds,
		api.MetricOut: float64(flow.Deleted) / seconds, api.MetricEmpty: float64(flow.Empty) / seconds, api.MetricFailing: float64(l.Failing) / 1000,
		api.MetricLost: float64(l.RecentlyLost), api.MetricBlocked: float64(l.Blocked) / 1000, api.MetricFailed: float64(l.FailedMessages),
		api.MetricExpiresIn: expiryCountdown(l.ExpiresIn, l.Retention),
	}}
}
