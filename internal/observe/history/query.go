package history

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// QuerySubject is a subject with the metrics that a query requests for it.
type QuerySubject struct {
	api.Subject
	Key     Key
	Created time.Time // the subject has no values before this time
	Metrics []api.Metric
}

// grid describes the time steps of a query result, in Unix seconds.
type grid struct {
	tier       int
	from, step int64
	points     int
}

// gridOf divides [from, to) into steps. Among the tiers that reach back far enough, it picks the coarsest that is still fine enough.
func gridOf(from, to, now int64, points int) (g grid) {
	const slack = 60 // a query for "the last hour" is slightly older by the time it arrives
	period := max((to-from)/tiers[0].step, 1) * tiers[0].step
	idealStep := (period + int64(points) - 1) / int64(points)
	for g.tier+1 < len(tiers) && (tiers[g.tier+1].step <= idealStep || from < now-tiers[g.tier].kept-slack) {
		g.tier++
	}
	unit := tiers[g.tier].step
	g.step = (idealStep + unit - 1) / unit * unit
	g.from = from / g.step * g.step
	g.points = min(points+1, int(max(0, to-g.from+g.step-1)/g.step))
	return g
}

// Query returns the history of the subjects between two times, with about the given number of points.
func (s *Store) Query(wanted []QuerySubject, from, to, now time.Time, points int) (*api.History, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	g := gridOf(max(0, from.Unix(), now.Add(-api.HistoryKept).Unix()), min(to.Unix(), now.Unix()), now.Unix(), points)
	h := &api.History{From: time.Unix(g.from, 0).UTC(), StepSeconds: g.step, Oldest: s.oldestLocked(now), Series: []api.Series{}}
	q := query{store: s}
	defer q.close()
	for _, w := range wanted {
		q.keys = append(q.keys, w.Key)
		for _, m := range w.Metrics {
			h.Series = append(h.Series, api.Series{Subject: w.Subject, Metric: m, Values: make(api.Values, 0, g.points)})
		}
	}
	slices.Sort(q.keys)
	q.keys = slices.Compact(q.keys)
	q.aggregates = make([]aggregate, len(q.keys))
	for i := range g.points {
		q.readStep(g, i)
		if q.weight == 0 && now.Sub(h.At(i)) < 2*Step {
			break // not recorded yet, so not a gap
		}
		q.appendStep(h.Series, wanted, h.At(i+1))
	}
	return h, q.err
}

func (s *Store) oldestLocked(now time.Time) (oldest time.Time) {
	for i := range s.rings { // a coarse frame counts only if it ends before the finer ones begin
		r, finer := &s.rings[i], cmp.Or(oldest, now)
		for f := range r.all() {
			at := time.Unix(f.slot*r.step, 0).UTC()
			if r.keeps(f.slot, now) && at.Unix()+r.step <= finer.Unix() && (oldest.IsZero() || at.Before(oldest)) {
				oldest = at
			}
		}
	}
	return oldest
}

// query is the state of one Query.
type query struct {
	reader
	keys       []Key       // ascending
	aggregates []aggregate // of the current step, for each key
	weight     uint32
}

func (q *query) readStep(g grid, i int) {
	clear(q.aggregates)
	q.weight = 0
	unit := tiers[g.tier].step
	for n := range g.step / unit {
		q.store.eachLocked(g.tier, (g.from+int64(i)*g.step)/unit+n, q.addFrame)
	}
	for j := range q.aggregates {
		q.aggregates[j].finish(q.weight)
	}
}

// addFrame adds a frame's rows for the query's keys. It reads each block at most once.
func (q *query) addFrame(f *frame) {
	q.weight += f.weight
	var rows codec.Reader
	var row Row
	at, readable := -1, true
	for i, key := range q.keys {
		if b := f.blockOf(key); b != at {
			var data []byte
			data, readable = q.blocks(f, b, b+1)
			at, rows = b, codec.NewReader(data)
		}
		for row.Key < key && rows.Len() > 0 && !rows.Bad() {
			row.Read(&rows)
		}
		if row.Key == key {
			q.aggregates[i].add(&row, f.weight)
		} else if !readable || key >= nodeKeys {
			q.aggregates[i].add(&Row{Unknown: AllMetrics}, f.weight)
		} else if key < accountKeys && f.incomplete() {
			q.aggregates[i].add(OthersLeftOut(), f.weight)
		}
	}
}

func (q *query) appendStep(series []api.Series, wanted []QuerySubject, end time.Time) {
	for _, w := range wanted {
		i, _ := slices.BinarySearch(q.keys, w.Key)
		row := &q.aggregates[i].row
		for j, m := range w.Metrics {
			v := math.Round(row.Values[m]*scales[m]) / scales[m]
			if row.Unknown.Has(m) || v == 0 && m.Info().Rollup == api.RollupSoonest || end.Before(w.Created) {
				v = math.NaN()
			}
			series[j].Values = append(series[j].Values, v)
			series[j].LeftOut = series[j].LeftOut || row.Unknown&leftOut != 0
		}
		series = series[len(w.Metrics):]
	}
}
