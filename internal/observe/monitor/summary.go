package monitor

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/alarm"
	"github.com/opencmq/cmq/internal/observe/history"
)

// Summaries lets a Meter report shards at rest as one total for each account, once there are more of them than the history keeps.
// The other nodes then treat those shards as idle, except that the history marks them as left out. So a shard keeps its own row if
// any alarm depends on it. The zero value summarizes nothing.
type Summaries struct {
	Table     *meta.Table
	MaxQueues int // that the history keeps
	Occupancy Occupancy
}

// Occupancy has the number of rows in the latest report of each set that has summarized nothing.
type Occupancy map[api.SetID]int

// occupancy counts each set's rows in the newest reports.
func (m *Monitor) occupancy() Occupancy {
	m.mu.Lock()
	defer m.mu.Unlock()
	rows, terms := Occupancy{}, map[api.SetID]uint64{}
	for _, report := range m.latest {
		for _, set := range report.Sets {
			if set.Term < terms[set.Set] {
				continue
			}
			rows[set.Set], terms[set.Set] = len(set.Rows), set.Term
			if slices.ContainsFunc(set.Rows, func(r ShardRow) bool { return r.Shard == 0 }) {
				delete(rows, set.Set)
			}
		}
	}
	return rows
}

// room returns how many of the queues that the history keeps may belong to a set. A set may use the rows that the others did not need
// in their last reports. Sets that need more share those rows equally. It returns false if nothing may be summarized.
func (c Summaries) room(set api.SetID) (int, bool) {
	if c.Table == nil {
		return 0, false
	}
	sets, free, sharing := c.Table.DataSets(), c.MaxQueues, 1
	for _, other := range sets {
		switch rows, fits := c.Occupancy[other]; {
		case other == set:
		case fits:
			free -= rows
		default:
			sharing++
		}
	}
	return max(free/sharing, c.MaxQueues/max(len(sets), 1)), true
}

const (
	// summaryLifetime is how far a summary looks ahead for alarms, and so the longest time for which it is reused.
	summaryLifetime = 5 * time.Minute
	// deepestShare is the part of the history's room that stays with the deepest shards at rest. The rest is for busy queues.
	deepestShare = 20
	// maxNewAlarms is the number of shards at rest for which one rule may start alarms at a time. The next shards get their turn
	// when these alarms have fired.
	maxNewAlarms = 1000
)

// summary holds the shards at rest that have no rows of their own. Building it visits all of them, so it is reused until alarms or
// their rules change, or an alarm is near.
type summary struct {
	shards    map[api.ShardID]stock
	totals    accountTotals // at the time at
	at, until time.Duration
	table     *meta.Table // describes the shards
	itemized  int         // shards at rest that it left with their own rows
}

// follow moves to a newer table. The shards whose queues or subscriptions have changed go back to itemized. So do their dead-letter
// queues, because a dead-letter queue is never summarized.
func (s *summary) follow(table *meta.Table, itemized map[api.ShardID]stock) {
	if s.table == nil {
		return
	}
	if table.AlarmsRevision() != s.table.AlarmsRevision() {
		s.until = 0
	}
	for _, id := range table.ChangedResources(s.table) {
		affected := []api.QueueID{id}
		if b, exists := backlogOf(table, id); exists {
			affected = append(affected, b.attributes.DeadLetter.Queue)
		}
		for _, id := range affected {
			b, _ := backlogOf(s.table, id)
			for _, shard := range b.shards {
				if held, ok := s.shards[shard.ID]; ok {
					itemized[shard.ID] = held
					s.remove(shard.ID)
				}
			}
		}
	}
	s.table = table
}

// remove takes out a shard that has changed.
func (s *summary) remove(id api.ShardID) {
	old, ok := s.shards[id]
	if !ok {
		return
	}
	delete(s.shards, id)
	b, _ := backlogOf(s.table, id.Queue())
	row, total := b.restingRow(id, &old, s.at), &s.totals[history.AccountKey(b.subject.Account)].Values
	for _, m := range []api.Metric{api.MetricActive, api.MetricLocked, api.MetricDelayed} {
		total[m] -= row.Values[m]
	}
	for _, m := range []api.Metric{api.MetricOldest, api.MetricExpiresIn} {
		if row.Values[m] > 0 && row.Values[m] == total[m] { // the next worst value is unknown
			s.until = 0
		}
	}
}

// update builds the summary again if necessary. It takes and returns the shards at rest that are not in the summary.
func (s *summary) update(itemized map[api.ShardID]stock, set api.SetID, c Summaries, now time.Duration) map[api.ShardID]stock {
	room, allowed := c.room(set)
	if !allowed {
		return itemized
	}
	if len(itemized)+len(s.shards) <= room {
		maps.Copy(itemized, s.shards)
		*s = summary{}
		return itemized
	}
	if now < s.until && len(itemized) <= s.itemized+room/deepestShare {
		return itemized
	}
	if s.shards == nil {
		s.shards = make(map[api.ShardID]stock, len(itemized))
	}
	maps.Copy(s.shards, itemized)
	return s.build(c.Table, room/deepestShare, now)
}

// build computes the totals. It takes out and returns the deepest shards, and those that need their own rows.
func (s *summary) build(table *meta.Table, deepest int, now time.Duration) map[api.ShardID]stock {
	type depth struct {
		id       api.ShardID
		messages int64
	}
	order := make([]depth, 0, len(s.shards))
	for id, held := range s.shards {
		order = append(order, depth{id, held.active + held.locked + held.delayed})
	}
	slices.SortFunc(order, func(a, b depth) int { return cmp.Or(cmp.Compare(b.messages, a.messages), cmp.Compare(a.id, b.id)) })

	*s = summary{shards: s.shards, totals: accountTotals{}, at: now, until: now + summaryLifetime, table: table}
	itemized, watch := map[api.ShardID]stock{}, newAlarmWatch(table)
	for rank, one := range order {
		held := s.shards[one.id]
		b, exists := backlogOf(table, one.id.Queue())
		if !exists || rank < deepest || !b.canSummarize() || b.shards[0].ID != one.id { // the table may not know a split yet
			itemized[one.id] = held
			continue
		}
		row, later := b.restingRow(one.id, &held, now), b.restingRow(one.id, &held, now+summaryLifetime)
		needed, soon := watch.needsRow(&b, &row, &later)
		if needed {
			itemized[one.id] = held
			continue
		}
		if soon || (row.Values[api.MetricExpiresIn] == 0) != (later.Values[api.MetricExpiresIn] == 0) {
			s.until = 0
		}
		s.totals.add(b.subject.Account, &row)
	}
	for id := range itemized {
		delete(s.shards, id)
	}
	s.itemized = len(itemized)
	return itemized
}

// appendTotals appends the row of each account.
func (s *summary) appendTotals(rows []ShardRow, now time.Duration) []ShardRow {
	passed := float64((now - s.at).Milliseconds()) / 1000
	for _, total := range s.totals {
		row := *total
		if row.Values[api.MetricOldest] > 0 {
			row.Values[api.MetricOldest] += passed
		}
		if left := row.Values[api.MetricExpiresIn]; left > 0 {
			row.Values[api.MetricExpiresIn] = Countdown(time.Duration((left - passed) * float64(time.Second)))
		}
		rows = append(rows, ShardRow{Row: row})
	}
	return rows
}

// accountTotals has the sum of the summarized rows of each account.
type accountTotals map[history.Key]*history.Row

func (t accountTotals) add(account string, row *history.Row) {
	key := history.AccountKey(account)
	if t[key] == nil {
		t[key] = &history.Row{Key: key}
	}
	addUp(t[key], row)
}

// canSummarize reports whether the row of the backlog's shard is needed for no other row than its totals.
func (b *backlog) canSummarize() bool {
	return !b.isDeadLetterQueue && len(b.shards) == 1 && !b.relocating
}

// restingRow returns the row of the backlog's only shard, with the derived metrics.
func (b *backlog) restingRow(id api.ShardID, held *stock, now time.Duration) history.Row {
	row := held.row(id, now)
	b.deriveMetrics(&row)
	return row
}

// alarmWatch decides which backlogs the alarms must not mistake for idle ones.
type alarmWatch struct {
	rules  map[string][]*api.AlarmRule // by account; the rules for all accounts are under ""
	active map[api.Subject]bool
	begun  map[*api.AlarmRule]int // see maxNewAlarms
}

func newAlarmWatch(table *meta.Table) *alarmWatch {
	w := &alarmWatch{rules: map[string][]*api.AlarmRule{}, active: map[api.Subject]bool{}, begun: map[*api.AlarmRule]int{}}
	for _, r := range backlogRules(table) {
		w.rules[r.Account] = append(w.rules[r.Account], r)
	}
	for _, a := range table.Alarms() {
		w.active[a.Subject] = true
	}
	return w
}

// needsRow reports whether the backlog has an alarm, or a rule judges its row otherwise than that of an idle backlog. If not, soon
// reports whether a rule does so with the later row. The metrics of a backlog at rest move in one direction.
func (w *alarmWatch) needsRow(b *backlog, row, later *history.Row) (needed, soon bool) {
	if w.active[b.subject] {
		return true, false
	}
	for _, account := range []string{"", b.subject.Account} {
		for _, r := range w.rules[account] {
			ifIdle := alarm.Violated(r, 0)
			differs := alarm.Violated(r, alarm.Value(r, b.subject.Scope, row)) != ifIdle
			willDiffer := alarm.Violated(r, alarm.Value(r, b.subject.Scope, later)) != ifIdle
			if !differs && !willDiffer || !ifIdle && w.begun[r] >= maxNewAlarms || !alarm.Covers(r, &b.subject) {
				continue
			}
			if differs {
				w.begun[r]++
				return true, false
			}
			soon = true
		}
	}
	return false, soon
}

// backlogRules returns the evaluated rules that watch queues or subscriptions.
func backlogRules(table *meta.Table) []*api.AlarmRule {
	return slices.DeleteFunc(evaluatedRules(table), func(r *api.AlarmRule) bool {
		return r.Disabled || !slices.Contains(r.Scopes, api.ScopeQueue) && !slices.Contains(r.Scopes, api.ScopeSubscription)
	})
}
