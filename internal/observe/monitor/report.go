package monitor

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/observe/history"
)

// Report holds one node's measurements for one interval.
type Report struct {
	Interval time.Duration // until its next report
	Node     history.Row
	Sets     []SetReport // the sets that the node leads
}

// SetReport has a row for each shard that a set serves and that is not idle.
type SetReport struct {
	Set  api.SetID
	Term uint64
	Rows []ShardRow
}

// ShardRow is the row of a shard, under the key of its queue.
type ShardRow struct {
	Shard api.ShardID
	history.Row
}

// Append encodes the report.
func (r *Report) Append(b []byte) []byte {
	f := codec.Writer(b)
	r.fields(&f)
	return f.Out
}

// ReadReport decodes what Append wrote.
func ReadReport(data []byte) (*Report, error) {
	f, r := codec.FormOf(data), new(Report)
	r.fields(&f)
	return r, f.End()
}

func (r *Report) fields(f *codec.Form) {
	row := func(r *history.Row) {
		if f.Writes {
			f.Out = r.Append(f.Out)
		} else {
			r.Read(&f.Reader)
		}
	}
	codec.Int(f, &r.Interval)
	row(&r.Node)
	for i := range codec.List(f, &r.Sets, 3) {
		s := &r.Sets[i]
		codec.Uint(f, &s.Set)
		codec.Uint(f, &s.Term)
		for j := range codec.List(f, &s.Rows, 3) {
			codec.Uint(f, &s.Rows[j].Shard)
			row(&s.Rows[j].Row)
		}
	}
}

// Meter turns the counters of one set's leader into rates. The zero value is ready to use.
type Meter struct {
	term uint64
	at   time.Duration
	seen map[api.ShardID]api.Flow
}

// Measure computes a SetReport from the reply to api.ListLoads. now is monotonic time.
func (m *Meter) Measure(set api.SetID, term uint64, loads []uint64, now, interval time.Duration) SetReport {
	if m.seen == nil || m.term != term { // a new leader counts from zero
		*m = Meter{term: term, at: now - interval}
	}
	seconds := max(now-m.at, time.Millisecond).Seconds()
	report, seen := SetReport{Set: set, Term: term}, make(map[api.ShardID]api.Flow, len(m.seen))
	api.ReadLoads(loads, func(id api.ShardID, l *api.Load) {
		if l.All != (api.Flow{}) {
			seen[id] = l.All
		}
		flow := l.All.Since(m.seen[id])
		row := history.Row{Key: history.QueueKey(id.Queue()), Values: [api.MetricEnd]float64{
			api.MetricActive: float64(l.Active), api.MetricLocked: float64(l.Inactive), api.MetricDelayed: float64(l.Delayed),
			api.MetricUndecided: float64(l.Undecided), api.MetricOldest: float64(l.Oldest) / 1000, api.MetricWait: flow.Wait().Seconds(),
			api.MetricIn: float64(flow.Arrived) / seconds, api.MetricReceived: float64(flow.Received) / seconds,
			api.MetricOut: float64(flow.Deleted) / seconds, api.MetricEmpty: float64(flow.Empty) / seconds, api.MetricFailing: float64(l.Failing) / 1000,
			api.MetricLost: float64(l.RecentlyLost), api.MetricBlocked: float64(l.Blocked) / 1000,
		}}
		if !row.Idle() {
			report.Rows = append(report.Rows, ShardRow{id, row})
		}
	})
	m.at, m.seen = now, seen
	return report
}

// Countdown returns the value for a metric such as expires-in. The value stays above 0, because 0 means that no countdown is
// running.
func Countdown(left time.Duration) float64 {
	return max(left.Round(time.Second), time.Millisecond).Seconds()
}
