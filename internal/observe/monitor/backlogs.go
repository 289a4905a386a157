package monitor

import (
	"maps"
	"reflect"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/alarm"
	"github.com/opencmq/cmq/internal/observe/history"
)

// backlog is a queue or a subscription.
type backlog struct {
	subject           api.Subject
	key               history.Key
	level             api.ClusterLevel
	attributes        *api.ShardAttributes
	owned             []api.Shard // as the table has them
	shards            []api.Shard // after the relocation in progress, because the new set may already own them
	relocating        bool
	isDeadLetterQueue bool // it is the dead-letter queue of some queue or subscription
	pushPaused        bool
	feedsQueue        bool    // it is a subscription that delivers to a queue
	moved             float64 // the sum of ShardRow.Moved of the shards that the sampler has added
}

// partOfTotals returns what the row of the backlog, or of one of its shards, adds to an account, a node and the cluster. These count an
// arrival once for each deletion that it needs: not in a subscription that passes the message to a queue, and not again after a move.
func (b *backlog) partOfTotals(row history.Row, moved float64) *history.Row {
	row.Values[api.MetricIn] = max(0, row.Values[api.MetricIn]-moved)
	if b.feedsQueue {
		row.Values[api.MetricIn] = 0
	}
	return &row
}

// backlogOf returns the queue or subscription with this id. It returns false if there is none.
func backlogOf(table *meta.Table, id api.QueueID) (backlog, bool) {
	b := backlog{key: history.QueueKey(id), level: table.Level()}
	if q := table.QueueByID(id); q != nil && !id.Shard(0).Internal() {
		b.subject, b.attributes = api.Subject{Scope: api.ScopeQueue, Account: q.Owner, Name: q.Name}, &q.Attributes.ShardAttributes
		b.owned, b.shards, b.isDeadLetterQueue = q.Shards, q.Shards, table.IsDeadLetterQueue(id)
		if r := table.Relocation(id); r != nil && r.Method != api.Retiring {
			b.shards, b.relocating = q.AfterRelocation(r).Shards, true
		}
		return b, true
	}
	sub := table.SubscriptionByShard(id.Shard(0))
	if sub == nil {
		return b, false
	}
	topic := table.TopicByID(sub.Topic)
	account, topicName := table.SubscriberOf(sub)
	b.subject = api.Subject{Scope: api.ScopeSubscription, Account: account, Name: topicName + "/" + sub.Name}
	b.attributes, b.pushPaused = new(sub.ShardAttributes(topic)), sub.Push.Paused
	b.feedsQueue = sub.Protocol == api.ProtocolQueue
	b.owned = []api.Shard{{ID: sub.ID.Shard(), Set: topic.Set}}
	b.shards = b.owned
	if r := table.Relocation(api.QueueID(topic.ID)); r != nil {
		b.shards, b.relocating = []api.Shard{{ID: sub.ID.Shard(), Set: r.To[0].Set}}, true
	}
	return b, true
}

// allBacklogs returns the ids of all queues and subscriptions.
func allBacklogs(table *meta.Table) (ids []api.QueueID) {
	for _, q := range table.AllQueues() {
		ids = append(ids, q.ID)
	}
	for _, sub := range table.AllSubscriptions() {
		ids = append(ids, api.QueueID(sub.ID))
	}
	return ids
}

// idleWatch lists the backlogs that can start an alarm while they are idle, as with a rule that asks for a minimum rate.
type idleWatch struct {
	table *meta.Table
	rules []*api.AlarmRule
	ids   map[api.QueueID]bool
	// rulesChanged is set for the first sample with new rules. The leaders may have summarized a backlog without knowing them.
	rulesChanged bool
}

func (w *idleWatch) update(table *meta.Table) {
	before := w.table
	w.table, w.rulesChanged = table, false
	if before == nil || before.AlarmsRevision() != table.AlarmsRevision() {
		rules := slices.DeleteFunc(backlogRules(table), func(r *api.AlarmRule) bool { return !alarm.Violated(r, 0) })
		if !reflect.DeepEqual(rules, w.rules) {
			w.rules, w.ids, w.rulesChanged, before = rules, map[api.QueueID]bool{}, len(rules) > 0, nil
		}
	}
	if len(w.rules) == 0 {
		return
	}
	for _, id := range table.ChangedResources(before) {
		delete(w.ids, id)
		b, exists := backlogOf(table, id)
		if exists && slices.ContainsFunc(w.rules, func(r *api.AlarmRule) bool { return alarm.Covers(r, &b.subject) }) {
			w.ids[id] = true
		}
	}
}

// backlogIDs returns, sorted, the backlogs that the sample needs. All others are idle or summarized, and cannot affect an alarm.
func (s *sampler) backlogIDs() []api.QueueID {
	if slices.ContainsFunc(s.table.DataSets(), func(set api.SetID) bool { return s.leaders[set] == 0 }) {
		return allBacklogs(s.table) // those of that set are unknown
	}
	ids := slices.Collect(maps.Keys(s.watch.ids))
	for _, reported := range []shards{s.shards, s.before} {
		for shard := range reported {
			id := shard.Queue()
			ids = append(ids, id)
			for _, source := range s.table.Sources(id) {
				ids = append(ids, source.ID)
			}
			for _, source := range s.table.SubscriptionsUsing(id) {
				ids = append(ids, api.QueueID(source.ID))
			}
		}
	}
	for _, a := range s.table.Alarms() {
		if a.Scope == api.ScopeQueue || a.Scope == api.ScopeSubscription {
			ids = append(ids, api.QueueID(find(s.table, a.Subject).Key))
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
