package monitor

import (
	"math"
	"slices"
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
	Refusals []Refusal
}

// SetReport has a row for each shard that a set serves and that is not idle, except for the shards that it summarizes.
type SetReport struct {
	Set  api.SetID
	Term uint64
	Rows []ShardRow
}

// ShardRow is the row of a shard, under the key of its queue. If Shard is 0, it is the total of the summarized shards of an
// account, under the key of the account.
type ShardRow struct {
	Shard api.ShardID
	history.Row
	Moved float64 // the rate of api.Flow.Moved, which is part of MetricIn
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
	if (f.Writes && r.hasMoves()) || len(r.Refusals) > 0 || (!f.Writes && f.Len() > 0) {
		r.movedFields(f)
	}
	if len(r.Refusals) > 0 || (!f.Writes && f.Len() > 0) {
		for i := range codec.List(f, &r.Refusals, 2) {
			f.Text(&r.Refusals[i].Cause)
			codec.Int(f, &r.Refusals[i].For)
		}
	}
}

func (r *Report) hasMoves() bool {
	return slices.ContainsFunc(r.Sets, func(s SetReport) bool {
		return slices.ContainsFunc(s.Rows, func(row ShardRow) bool { return row.Moved > 0 })
	})
}

// movedFields is an optional part of a report: a uvarint for each row of each set.
func (r *Report) movedFields(f *codec.Form) {
	const scale = 1e4 // as for MetricIn, so that equal rates cancel exactly
	for _, s := range r.Sets {
		for i := range s.Rows {
			scaled := uint64(math.Round(s.Rows[i].Moved * scale))
			codec.Uint(f, &scaled)
			if !f.Writes {
				s.Rows[i].Moved = float64(scaled) / scale
			}
		}
	}
}

// Countdown returns the value for a metric such as expires-in. The value stays above 0, because 0 means that no countdown is
// running.
func Countdown(left time.Duration) float64 {
	return max(left.Round(time.Second), time.Millisecond).Seconds()
}
