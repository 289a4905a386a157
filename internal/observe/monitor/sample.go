package monitor

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/alarm"
	"github.com/opencmq/cmq/internal/observe/history"
)

// messageMetrics are the metrics that the sets' leaders report.
const messageMetrics history.Mask = 1<<(api.MetricExpiresIn+1) - 2 | 1<<api.MetricFailing | 1<<api.MetricLost | 1<<api.MetricBlocked |
	1<<api.MetricFailed | 1<<api.MetricPaused

// sampler combines the reports of all nodes.
type sampler struct {
	table          *meta.Table
	leaders        map[api.SetID]api.NodeID
	shards, before shards                       // as reported for this sample and for the previous one
	rows           map[history.Key]*history.Row // without idle queues
	idle           *history.Row                 // shared by all idle queues and accounts
	watch          *idleWatch
	list           []alarm.Measurement
	summarized     bool                 // a set has summarized shards
	unreported     map[history.Key]bool // backlogs without a reported shard, if summarized is set; they may have messages
}

// shards has the row of each shard that is not idle.
type shards map[api.ShardID]reported

// reported is a row with the set that reported it.
type reported struct {
	*history.Row
	set   api.SetID
	moved float64 // see ShardRow
}

// sampleOf computes the measurements of the cluster, its nodes and accounts, and the backlogs of backlogIDs. A node without a report
// is unknown, unless isDown says otherwise. isDown may be nil.
func sampleOf(
	table *meta.Table, reports map[api.NodeID]*Report, before shards, watch *idleWatch, keys *keyExpiries, now time.Time,
	isDown func(api.NodeID) bool,
) *sampler {
	s := &sampler{
		table: table, leaders: map[api.SetID]api.NodeID{}, shards: shards{}, before: before, watch: watch,
		rows: map[history.Key]*history.Row{}, idle: new(history.Row), unreported: map[history.Key]bool{},
	}
	latest := s.addSets(reports)
	s.addNodes(reports, isDown)
	for _, report := range latest { // after the nodes, whose rows the cluster adds up
		for i := range report.Rows {
			s.addReported(&report.Rows[i], report.Set)
		}
	}
	s.row(history.ClusterKey).Values[api.MetricBackupAge] = table.Backups().RegularAge(now).Seconds()
	s.addBacklogs()
	s.addAccounts(now, keys.update(table, now))
	s.list = append(s.list, alarm.Measurement{Scope: api.ScopeCluster, Row: s.row(history.ClusterKey)})
	return s
}

// historyRows returns the rows for history.Store.Record.
func (s *sampler) historyRows() (rows []*history.Row) {
	if s.summarized {
		rows = append(rows, history.OthersLeftOut())
	}
	for _, m := range s.list {
		if !m.Idle() && m.Account != api.Operators && !s.unreported[m.Key] {
			rows = append(rows, m.Row)
		}
	}
	return rows
}

func (s *sampler) row(key history.Key) *history.Row {
	r := s.rows[key]
	if r == nil {
		r = &history.Row{Key: key}
		s.rows[key] = r
	}
	return r
}

// addUp adds part to whole. For durations it keeps the worst value instead of the sum.
func addUp(whole, part *history.Row) {
	whole.Unknown |= part.Unknown
	for m := range api.MetricEnd {
		sum, v := &whole.Values[m], part.Values[m]
		if v == 0 {
			continue
		}
		switch info := m.Info(); {
		case info.Unit != api.UnitSeconds:
			*sum += v
		case info.Rollup == api.RollupSoonest && *sum > 0:
			*sum = min(*sum, v)
		default:
			*sum = max(*sum, v)
		}
	}
}

// addSets returns each set's report from the leader with the highest term. Nodes measure at slightly different times, so two sets may
// both report a shard that is being handed over.
func (s *sampler) addSets(reports map[api.NodeID]*Report) (list []*SetReport) {
	latest := map[api.SetID]*SetReport{}
	for node, report := range reports {
		for i, set := range report.Sets {
			if other := latest[set.Set]; other == nil || other.Term < set.Term {
				latest[set.Set], s.leaders[set.Set] = &report.Sets[i], node
			}
		}
	}
	for _, set := range s.table.Sets() {
		if report := latest[set.ID]; report != nil {
			list = append(list, report)
		}
	}
	return list
}

// addReported notes the row of a shard, or adds the total of summarized shards to its account, its node and the cluster.
func (s *sampler) addReported(r *ShardRow, set api.SetID) {
	if r.Shard != 0 {
		s.shards[r.Shard] = reported{&r.Row, set, r.Moved}
		return
	}
	s.summarized = true
	for _, key := range []history.Key{r.Key, history.NodeKey(s.leaders[set]), history.ClusterKey} {
		addUp(s.row(key), &r.Row)
	}
}

func (s *sampler) addNodes(reports map[api.NodeID]*Report, isDown func(api.NodeID) bool) {
	const presence = 1<<api.MetricDown | 1<<api.MetricReplicasMissing
	for _, node := range s.table.Nodes() {
		row := s.row(history.NodeKey(node.ID))
		switch report := reports[node.ID]; {
		case report != nil:
			addUp(row, &report.Node)
		case isDown == nil || !isDown(node.ID):
			row.Unknown = history.AllMetrics
		default:
			row.Unknown, row.Values[api.MetricDown] = history.AllMetrics&^presence, 1
			for _, set := range s.table.Sets() {
				if slices.Contains(set.Replicas, node.ID) {
					row.Values[api.MetricReplicasMissing]++
				}
			}
		}
		addUp(s.row(history.ClusterKey), &history.Row{Unknown: row.Unknown & presence, Values: row.Values})
		s.list = append(s.list, alarm.Measurement{Scope: api.ScopeNode, Name: strconv.Itoa(int(node.ID)), Row: row})
	}
}

// addBacklogs adds queues and subscriptions.
func (s *sampler) addBacklogs() {
	ids := s.backlogIDs()
	all := make([]backlog, 0, len(ids))
	for _, id := range ids {
		b, exists := backlogOf(s.table, id)
		if !exists {
			continue
		}
		for _, shard := range b.owned {
			s.requireSet(b.key, shard.Set)
		}
		for _, shard := range b.shards {
			s.addShard(&b, shard.ID, shard.Set)
		}
		row := s.rows[b.key]
		if row != nil && b.pushPaused { // it makes no attempts, so its last failure says nothing about the endpoint
			row.Values[api.MetricFailing], row.Values[api.MetricBlocked] = 0, 0
		}
		if row == nil && s.summarized {
			s.unreported[b.key] = true
		}
		all = append(all, b)
	}
	for i := range all { // a second pass, because each needs the total of its dead-letter queue
		s.addBacklog(&all[i])
	}
}

// requireSet marks a queue's metrics as unknown if no leader has reported the set.
func (s *sampler) requireSet(key history.Key, set api.SetID) {
	if s.leaders[set] == 0 {
		s.row(key).Unknown = messageMetrics
	}
}

// addShard adds a shard's row to its backlog and to the node that leads it. home is the set that owns the shard or is its relocation
// target.
func (s *sampler) addShard(b *backlog, id api.ShardID, home api.SetID) {
	part, ok := s.shards[id]
	if last := s.before[id]; !ok && last.set != home { // during a handover, neither set may have served the shard when it was measured
		part = last
	}
	if part.Row != nil {
		addUp(s.row(b.key), part.Row)
		row := *part.Row
		b.deriveMetrics(&row)
		addUp(s.row(history.NodeKey(s.leaders[part.set])), b.partOfTotals(row, part.moved))
		b.moved += part.moved
	}
}

// deriveMetrics computes the metrics that depend on the metadata, in the row of the backlog or of one of its shards.
func (b *backlog) deriveMetrics(row *history.Row) {
	oldest := row.Values[api.MetricOldest]
	switch {
	case b.level < api.FeaturePauseMetrics: // the leader may not report the countdown
		if !b.attributes.DeadLetter.LimitsAge() {
			retention := b.attributes.MsgRetention.Milliseconds()
			row.Values[api.MetricExpiresIn] = expiryCountdown(retention-int64(1000*oldest), retention)
		}
	case b.attributes.Paused || b.pushPaused:
		row.Values[api.MetricPaused] = oldest
	}
	if b.isDeadLetterQueue { // its messages wait for a person, so their age says nothing about consumers
		row.Values[api.MetricDeadHere], row.Values[api.MetricOldest] = messages(row), 0
	}
	row.Values[api.MetricDead] = row.Values[api.MetricDeadHere] // totals count a shared dead-letter queue once
}

func (s *sampler) addBacklog(b *backlog) {
	dead := s.rows[history.QueueKey(b.attributes.DeadLetter.Queue)]
	if s.unreported[b.key] && s.watch.rulesChanged {
		s.row(b.key).Unknown = messageMetrics
		s.list = append(s.list, alarm.Measurement{Subject: b.subject, Row: s.row(b.key)})
		return
	}
	if s.rows[b.key] == nil && dead == nil {
		s.list = append(s.list, alarm.Measurement{Subject: b.subject, Row: s.idle})
		return
	}
	row := s.row(b.key)
	b.deriveMetrics(row)
	part := b.partOfTotals(*row, b.moved)
	addUp(s.row(history.AccountKey(b.subject.Account)), part)
	addUp(s.row(history.ClusterKey), part)
	row.Values[api.MetricDead] = 0
	if dead != nil {
		row.Values[api.MetricDead] = messages(dead)
		if dead.Unknown.Has(api.MetricActive) {
			row.Unknown |= 1 << api.MetricDead
		}
	}
	s.list = append(s.list, alarm.Measurement{Subject: b.subject, Row: row})
}

func messages(r *history.Row) float64 {
	return r.Values[api.MetricActive] + r.Values[api.MetricLocked] + r.Values[api.MetricDelayed]
}

// addAccounts adds the accounts. The operators count as an account that has only keys.
func (s *sampler) addAccounts(now time.Time, keyExpiries map[string]time.Time) {
	for account, expires := range keyExpiries {
		var row history.Row
		row.Values[api.MetricKeyExpiresIn] = Countdown(expires.Sub(now))
		addUp(s.row(history.AccountKey(account)), &row)
		addUp(s.row(history.ClusterKey), &row)
	}
	numbers := []string{api.Operators}
	for _, a := range s.table.Accounts() {
		numbers = append(numbers, a.Number)
	}
	s.row(history.AccountKey(api.Operators)).Unknown = messageMetrics
	for _, number := range numbers {
		row := cmp.Or(s.rows[history.AccountKey(number)], s.idle)
		s.list = append(s.list, alarm.Measurement{Scope: api.ScopeAccount, Account: number, Row: row})
	}
}

// keyExpiries remembers when the next usable access key of each account expires.
type keyExpiries struct {
	revision meta.Revision
	next     map[string]time.Time // by account
}

// update returns the time for each account that has one. It reads all keys only if they have changed, or if one has expired.
func (e *keyExpiries) update(table *meta.Table, now time.Time) map[string]time.Time {
	current := e.revision == table.KeysRevision()
	for _, expires := range e.next {
		current = current && expires.After(now)
	}
	if current {
		return e.next
	}
	*e = keyExpiries{table.KeysRevision(), map[string]time.Time{}}
	for _, k := range table.Keys() {
		expires := time.UnixMilli(k.Expires)
		other, known := e.next[k.Owner]
		if k.Expires != 0 && !k.Expired(now) && table.Usable(k) && (!known || expires.Before(other)) {
			e.next[k.Owner] = expires
		}
	}
	return e.next
}
