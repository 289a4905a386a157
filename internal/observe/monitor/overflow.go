package monitor

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/alarm"
	"github.com/opencmq/cmq/internal/observe/history"
)

// overflow summarizes the smallest of the shards that have changed in one interval, if they are more than the set's room in the
// history. Otherwise every node would decode, evaluate and store their rows, only to mark them as left out. A nil overflow takes no row.
type overflow struct {
	table   *meta.Table
	watch   *alarmWatch
	minSize float64 // the Size of the smallest row that fits
	ties    int     // how many more rows of exactly that size fit
	totals  accountTotals
}

// newOverflow returns nil if the rows of all loads fit.
func newOverflow(set api.SetID, loads []uint64, measure func(api.ShardID, *api.Load) history.Row, c Summaries) *overflow {
	room, allowed := c.room(set)
	if !allowed || c.Table.QueueCount()+c.Table.SubscriptionCount() <= c.MaxQueues {
		return nil
	}
	var sizes []float64
	api.ScanLoads(loads, func(id api.ShardID, l *api.Load) {
		if row := measure(id, l); !row.Idle() {
			sizes = append(sizes, row.Size())
		}
	})
	room = max(room, 1)
	if len(sizes) <= room {
		return nil
	}
	slices.Sort(sizes)
	fitting := sizes[len(sizes)-room:]
	o := &overflow{table: c.Table, watch: newAlarmWatch(c.Table), minSize: fitting[0], totals: accountTotals{}}
	for o.ties < room && fitting[o.ties] == o.minSize {
		o.ties++
	}
	return o
}

// take adds the row of a shard to the total of its account. It returns false if the shard keeps its own row.
func (o *overflow) take(row history.Row, id api.ShardID, moved float64) bool {
	if o == nil || row.Size() > o.minSize {
		return false
	}
	if row.Size() == o.minSize && o.ties > 0 {
		o.ties--
		return false
	}
	b, exists := backlogOf(o.table, id.Queue())
	if !exists || !b.canSummarize() || b.pushPaused { // the sampler corrects the row of a paused subscription
		return false
	}
	b.deriveMetrics(&row)
	if o.watch.concerns(&b, &row) {
		return false
	}
	o.totals.add(b.subject.Account, b.partOfTotals(row, moved))
	return true
}

// appendTotals appends the row of each account.
func (o *overflow) appendTotals(rows []ShardRow) []ShardRow {
	if o != nil {
		for _, total := range o.totals {
			rows = append(rows, ShardRow{Row: *total})
		}
	}
	return rows
}

// concerns reports whether the backlog has an alarm, or violates a rule with this row or with that of an idle backlog.
func (w *alarmWatch) concerns(b *backlog, row *history.Row) bool {
	violated := func(r *api.AlarmRule) bool {
		value := alarm.Value(r, b.subject.Scope, row)
		return (alarm.Violated(r, value) || alarm.Violated(r, 0)) && alarm.Covers(r, &b.subject)
	}
	return w.active[b.subject] || slices.ContainsFunc(w.rules[""], violated) || slices.ContainsFunc(w.rules[b.subject.Account], violated)
}
