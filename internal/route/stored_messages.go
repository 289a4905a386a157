package route

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// A messageCount is made anew from time to time, because it can miss a change: if a set misses some requests, or if its leader changes
// right after a shard has left the set.
const recountInterval, incompleteRecountInterval = 10 * time.Minute, time.Minute

// maxCountAge is the longest time between two updates of a messageCount. The margin is the time for which a request may wait at a leader.
const maxCountAge = api.RecentLoadsSpan - loadTimeout

// messageCount has the number of messages in each queue and subscription of some owners.
type messageCount struct {
	owners   []string
	backlogs map[api.QueueID]backlogCount // without those that are known to be empty
	messages map[string]int64             // by owner
	queued   map[string]int64             // by owner: the part of messages that is in queues
	unknown  map[string]int               // by owner: the backlogs on sets that have not answered
	failed   map[api.QueueID]failedCount  // only the subscriptions that have failed messages

	table         Table
	made, updated time.Duration // monotonic times at which the first and the latest listing began
	missedChanges bool          // a listing was incomplete
}

type backlogCount struct {
	owner    string
	messages int64
	queued   int64 // equals messages for a queue, and is 0 for a subscription or a history
	unknown  int   // 1 if a set of the backlog has not answered
}

// keptCount lets StoredMessages update its last count, if the owners have too many queues and subscriptions to ask for all of them.
type keptCount struct {
	mu   sync.Mutex
	last *messageCount

	queued atomic.Pointer[map[string]int64] // a copy of messageCount.queued; mu is held too long for its readers

	failed atomic.Pointer[map[string]api.FailedBacklog] // by owner
}

// QueuedMessages returns the messages in the owner's queues, without its subscriptions, as StoredMessages last counted them.
func (r *Router) QueuedMessages(owner string) int64 {
	if queued := r.count.queued.Load(); queued != nil {
		return (*queued)[owner]
	}
	return 0
}

// StoredMessages counts the messages in the queues, subscriptions and topic histories of each owner, including prepared
// and failed messages. An owner is in incomplete if a set has not answered, so that it may have more. If it is called
// every few seconds with the same owners, its work is proportional to those that have changed.
func (r *Router) StoredMessages(ctx context.Context, owners []string) (messages map[string]int64, incomplete map[string]bool) {
	count, current := new(messageCount), false
	r.count.mu.Lock()
	defer r.count.mu.Unlock()
	if len(owners) == 0 {
		r.count.last = nil
	} else {
		current = r.sync(ctx) == nil
		count = r.countMessages(ctx, r.cfg.Meta.Table(), owners)
	}
	r.count.failed.Store(new(count.failedBacklogs()))
	r.count.queued.Store(new(maps.Clone(count.queued)))
	messages, incomplete = make(map[string]int64, len(owners)), make(map[string]bool)
	for _, owner := range owners {
		messages[owner], incomplete[owner] = count.messages[owner], !current || count.unknown[owner] > 0
	}
	return messages, incomplete
}

// countMessages updates the last count or makes a new one. The caller holds r.count.mu.
func (r *Router) countMessages(ctx context.Context, table Table, owners []string) *messageCount {
	owners = slices.Sorted(slices.Values(owners))
	if last := r.count.last; last != nil && slices.Equal(last.owners, owners) && r.updateCount(ctx, table, last) {
		return last
	}
	now := r.cfg.Clock.Mono()
	count := &messageCount{
		owners: owners, backlogs: map[api.QueueID]backlogCount{}, messages: map[string]int64{}, unknown: map[string]int{},
		table: table, made: now, updated: now, failed: map[api.QueueID]failedCount{}, queued: map[string]int64{},
	}
	room := api.MaxSelectedShards
	for i := 0; i < len(owners) && room >= 0; i++ {
		room -= table.CountResources(owners[i], room)
	}
	r.count.last = nil
	var nonEmpty *setLoads
	if room < 0 {
		nonEmpty = r.nonEmptyLoads(ctx, table)
		if r.cfg.ChangedResources != nil {
			r.count.last = count
		}
	}
	if nonEmpty.complete(table) {
		for at := range nonEmpty.shards {
			count.record(nonEmpty, backlogByID(table, at.shard.Queue()))
		}
		return count
	}
	var backlogs []*api.Queue
	for _, owner := range owners {
		backlogs = append(backlogs, table.Queues(owner)...)
		backlogs = append(backlogs, subscriptionsAsQueues(table, table.Topics(owner))...)
		backlogs = append(backlogs, historiesAsQueues(table.Topics(owner))...)
		backlogs = append(backlogs, subscribedElsewhere(table, owner)...)
	}
	slices.SortFunc(backlogs, func(a, b *api.Queue) int { return cmp.Compare(a.ID, b.ID) })
	backlogs = slices.CompactFunc(backlogs, func(a, b *api.Queue) bool { return a.ID == b.ID }) // of shared topics
	count.record(r.loadsOf(ctx, table, backlogs, nonEmpty), backlogs...)
	count.missedChanges = true
	return count
}

// subscribedElsewhere describes as queues the subscriptions that an account has made to the topics of other accounts.
func subscribedElsewhere(table Table, account string) []*api.Queue {
	var topics []*api.Topic
	for _, x := range table.SharedWith(account) {
		if t := table.Topic(x.Owner, x.Name); t != nil && x.AllowsSubscribing() {
			topics = append(topics, t)
		}
	}
	return slices.DeleteFunc(subscriptionsAsQueues(table, topics), func(q *api.Queue) bool { return q.Owner != account })
}

// updateCount counts again the backlogs whose messages or metadata have changed. It returns false if a new count is necessary.
func (r *Router) updateCount(ctx context.Context, table Table, count *messageCount) bool {
	began := r.cfg.Clock.Mono()
	expired := func() bool {
		age := began - count.made
		return r.cfg.Clock.Mono()-count.updated >= maxCountAge || age >= recountInterval || count.missedChanges && age >= incompleteRecountInterval
	}
	if expired() {
		return false
	}
	recent := r.loadsOfBothSites(ctx, table, &api.ListLoads{Recent: true})
	complete := recent.complete(table)
	if expired() || count.missedChanges && complete {
		return false
	}
	ids := r.cfg.ChangedResources(count.table, table)
	for at, load := range recent.shards {
		ids = append(ids, at.shard.Queue())
		if *load == api.DepartedLoad {
			delete(recent.shards, at)
		}
	}
	slices.Sort(ids)
	count.table, count.updated, count.missedChanges = table, began, count.missedChanges || !complete
	var unlisted []*api.Queue // they have shards that recent omits
	for _, id := range slices.Compact(ids) {
		switch q := backlogByID(table, id); {
		case !count.covers(q):
			count.set(id, backlogCount{})
		case len(partsOf(table, q, recent.shards)) < len(q.Shards):
			unlisted = append(unlisted, q)
		default:
			count.record(recent, q)
		}
	}
	count.record(r.loadsOf(ctx, table, unlisted, nil), unlisted...)
	return true
}

// historiesAsQueues describes as queues the histories of those topics that have one.
func historiesAsQueues(topics []*api.Topic) (queues []*api.Queue) {
	for _, t := range topics {
		if t.HasHistoryShard() {
			queues = append(queues, historyAsQueue(t))
		}
	}
	return queues
}

func historyAsQueue(t *api.Topic) *api.Queue {
	q := &api.Queue{ID: api.QueueID(t.ID), Owner: t.Owner, Shards: []api.Shard{{ID: t.ID.HistoryShard(), Set: t.Set}}}
	q.Attributes.Site = t.Site
	return q
}

// backlogByID returns a queue, a subscription or a topic's history described as a queue, or nil.
func backlogByID(table Table, id api.QueueID) *api.Queue {
	if s := table.SubscriptionByShard(api.SubscriptionID(id).Shard()); s != nil {
		return subscriptionAsQueue(table.TopicByID(s.Topic), s)
	}
	if t := table.TopicOfHistory(api.TopicID(id).HistoryShard()); t != nil {
		return historyAsQueue(t)
	}
	return table.QueueByID(id)
}

// covers reports whether q belongs to one of the owners. q may be nil.
func (c *messageCount) covers(q *api.Queue) bool {
	if q == nil {
		return false
	}
	_, found := slices.BinarySearch(c.owners, q.Owner)
	return found
}

// record takes the messages of the owners' backlogs from the loads.
func (c *messageCount) record(loads *setLoads, backlogs ...*api.Queue) {
	for _, q := range backlogs {
		if !c.covers(q) {
			continue
		}
		load := loads.of(c.table, q)
		one := backlogCount{owner: q.Owner, messages: load.Messages() + load.Prepared + load.FailedMessages}
		if c.table.QueueByID(q.ID) != nil {
			one.queued = one.messages
		}
		if !load.Known {
			one.unknown, c.missedChanges = 1, true
		}
		c.set(q.ID, one)
		if load.FailedMessages > 0 {
			c.failed[q.ID] = failedCount{q.ID, q.Owner, load.FailedMessages}
		}
	}
}

func (c *messageCount) set(id api.QueueID, one backlogCount) {
	delete(c.failed, id)
	if old, ok := c.backlogs[id]; ok {
		c.messages[old.owner] -= old.messages
		c.queued[old.owner] -= old.queued
		c.unknown[old.owner] -= old.unknown
		delete(c.backlogs, id)
	}
	if one.messages > 0 || one.unknown > 0 {
		c.messages[one.owner] += one.messages
		c.queued[one.owner] += one.queued
		c.unknown[one.owner] += one.unknown
		c.backlogs[id] = one
	}
}
