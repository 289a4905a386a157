package meta

import (
	"cmp"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// Table is an immutable snapshot of a State, safe for concurrent use. The values that its methods return are shared and must not be
// modified.
type Table struct{ tables }

// Version returns the table's version. A newer table has a higher version, and 0 means that the cluster is not bootstrapped.
func (t *Table) Version() uint64 { return t.version }

// Cluster returns the id of the cluster, or 0 before Bootstrap.
func (t *Table) Cluster() uint64 { return t.cluster }

// Level returns the feature level that is active in set 0. The data sets have the same level or are about to be raised to it.
func (t *Table) Level() api.ClusterLevel { return t.level }

// Queue returns a queue by its owner and case-insensitive name, or nil if there is none.
func (t *Table) Queue(owner, name string) *api.Queue { return t.find(owner, name) }

// QueueByID returns the queue or ledger with the given id, or nil if there is none.
func (t *Table) QueueByID(id api.QueueID) *api.Queue {
	return t.byID(id)
}

// Queues lists the owner's queues by creation time, then by name.
func (t *Table) Queues(owner string) []*api.Queue {
	list := valuesByKey(t.owned, owner, t.queues)
	orderTies(list, queueOrder)
	return list
}

// orderTies takes a list in creation order and sorts by name the elements that were created in the same millisecond.
func orderTies[T any](list []T, key func(T) (created time.Time, name string)) {
	for lo, hi := 0, 0; lo < len(list); lo = hi {
		first, _ := key(list[lo])
		for hi = lo + 1; hi < len(list); hi++ {
			if at, _ := key(list[hi]); !at.Equal(first) {
				break
			}
		}
		slices.SortFunc(list[lo:hi], func(a, b T) int {
			_, one := key(a)
			_, other := key(b)
			return cmp.Compare(api.FoldName(one), api.FoldName(other))
		})
	}
}

// AllQueues lists the queues of all owners by id.
func (t *Table) AllQueues() []*api.Queue { return sortedmap.Values(t.queues) }

// QueueCount returns the number of queues of all owners.
func (t *Table) QueueCount() int { return sortedmap.Len(t.queues) }

// Sources lists the queues whose dead letters go to the queue dlq, by creation time, then by name.
func (t *Table) Sources(dlq api.QueueID) []*api.Queue {
	ids, _ := sortedmap.Get(t.sources, dlq)
	list := valuesOf(ids, t.queues)
	orderTies(list, queueOrder)
	return list
}

// Topic returns a topic by its owner and case-insensitive name, or nil if there is none.
func (t *Table) Topic(owner, name string) *api.Topic { return t.findTopic(owner, name) }

// TopicByID returns the topic with the given id, or nil if there is none.
func (t *Table) TopicByID(id api.TopicID) *api.Topic {
	topic, _ := sortedmap.Get(t.topics, id)
	return topic
}

// Topics lists the owner's topics by creation time, then by name.
func (t *Table) Topics(owner string) []*api.Topic {
	list := valuesByKey(t.topicsOf, owner, t.topics)
	orderTies(list, topicOrder)
	return list
}

// AllTopics lists the topics of all owners by id.
func (t *Table) AllTopics() []*api.Topic { return sortedmap.Values(t.topics) }

// TopicCount returns the number of topics of all owners.
func (t *Table) TopicCount() int { return sortedmap.Len(t.topics) }

// Subscription returns a subscription by its topic and case-insensitive name, or nil if there is none.
func (t *Table) Subscription(topic api.TopicID, name string) *api.Subscription {
	return t.findSubscription(topic, name)
}

// SubscriptionByShard returns the subscription that a shard belongs to. It returns nil for any other shard, such as the shard of a
// queue.
func (t *Table) SubscriptionByShard(shard api.ShardID) *api.Subscription {
	sub, ok := sortedmap.Get(t.subscriptions, api.SubscriptionID(shard.Queue()))
	if !ok || sub.ID.Shard() != shard {
		return nil
	}
	return sub
}

// Subscriptions lists the topic's subscriptions by creation time, then by name.
func (t *Table) Subscriptions(topic api.TopicID) []*api.Subscription {
	list := valuesByKey(t.subscribed, topic, t.subscriptions)
	orderTies(list, func(sub *api.Subscription) (time.Time, string) { return sub.Created, sub.Name })
	return list
}

// Deleted reports whether the shard belonged to a queue, topic or subscription that has been deleted. It is false for an id that
// this table does not know to be allocated.
func (t *Table) Deleted(shard api.ShardID) bool {
	id := shard.Queue()
	return t.knowsID(id) && t.QueueByID(id) == nil && t.TopicByID(api.TopicID(id)) == nil && t.SubscriptionByShard(shard) == nil
}

// AllSubscriptions lists the subscriptions of all topics by id.
func (t *Table) AllSubscriptions() []*api.Subscription { return sortedmap.Values(t.subscriptions) }

// SubscriptionCount returns the number of subscriptions of all topics.
func (t *Table) SubscriptionCount() int { return sortedmap.Len(t.subscriptions) }

// valuesByKey looks up the ids that index stores under key, and returns their values in id order.
func valuesByKey[K cmp.Ordered, V cmp.Ordered, T any](index *sortedmap.Map[K, *idSet[V]], key K, values *sortedmap.Map[V, T]) []T {
	ids, ok := sortedmap.Get(index, key)
	if !ok {
		return nil
	}
	return valuesOf(sortedmap.Keys(ids), values)
}

func valuesOf[V cmp.Ordered, T any](ids []V, values *sortedmap.Map[V, T]) []T {
	list := make([]T, len(ids))
	for i, id := range ids {
		list[i], _ = sortedmap.Get(values, id)
	}
	return list
}

// Set returns the replica set with the given number, or nil if there is none.
func (t *Table) Set(id api.SetID) *api.Set {
	s, _ := sortedmap.Get(t.sets, id)
	return s
}

// Sets lists all replica sets by number, including set 0.
func (t *Table) Sets() []*api.Set { return sortedmap.Values(t.sets) }

// DataSets returns the ids of the sets that hold messages, which are all except set 0, in ascending order.
func (t *Table) DataSets() (sets []api.SetID) {
	for _, s := range t.Sets() {
		if s.ID != api.ControllerSet {
			sets = append(sets, s.ID)
		}
	}
	return sets
}

// Node returns the node with the given number, or nil if there is none.
func (t *Table) Node(id api.NodeID) *api.Node {
	n, _ := sortedmap.Get(t.nodes, id)
	return n
}

// Nodes lists all nodes by number.
func (t *Table) Nodes() []*api.Node { return sortedmap.Values(t.nodes) }

// Key returns the access key with the given id, or nil if there is none. The caller must check whether the key is enabled.
func (t *Table) Key(id string) *api.AccessKey {
	k, _ := sortedmap.Get(t.keys, id)
	return k
}

// Keys lists all access keys by id.
func (t *Table) Keys() []*api.AccessKey { return sortedmap.Values(t.keys) }

// Tombstones lists, by id, the deleted queues, topics and subscriptions that still have shards to drop.
func (t *Table) Tombstones() []*Tombstone { return sortedmap.Values(t.tombstones) }

// TopicOfDeleted returns the topic of a deleted subscription whose shard is not dropped yet, or nil.
func (t *Table) TopicOfDeleted(shard api.ShardID) *api.Topic {
	if deleted, ok := sortedmap.Get(t.tombstones, shard.Queue()); ok {
		return t.TopicByID(deleted.Topic)
	}
	return nil
}

// TaskSet returns the set that must execute the shard's pending task. The second result is false if the shard has no task.
func (t *Table) TaskSet(shard api.ShardID) (api.SetID, bool) {
	pending, there := sortedmap.Get(t.tasks, shard)
	return pending.Set, there
}

// Task returns the shard's pending task. Its Kind is 0 if there is none.
func (t *Table) Task(shard api.ShardID) Task {
	pending, _ := sortedmap.Get(t.tasks, shard)
	task := Task{Kind: pending.Kind, Shard: shard, Set: pending.Set, Version: pending.Version}
	if deleted, ok := sortedmap.Get(t.tombstones, shard.Queue()); ok {
		task.Owner = deleted.Owner
	}
	return task
}

// Tasks lists the pending tasks by shard id.
func (t *Table) Tasks() []Task {
	list := make([]Task, 0, sortedmap.Len(t.tasks))
	for _, shard := range sortedmap.Keys(t.tasks) {
		list = append(list, t.Task(shard))
	}
	return list
}

// WantedShards returns the shards of a queue, ledger or subscription, or the history shard of a topic, and what they
// must have. Both are nil for any other id.
func (t *Table) WantedShards(id api.QueueID) (*api.OpenShard, []api.Shard) {
	if q := t.byID(id); q != nil {
		return q.ShardSpec(), q.Shards
	}
	if sub, ok := sortedmap.Get(t.subscriptions, api.SubscriptionID(id)); ok {
		topic := t.TopicByID(sub.Topic)
		return sub.ShardSpec(topic, t.SharedLevel()), []api.Shard{{ID: sub.ID.Shard(), Set: topic.Set}}
	}
	if topic := t.TopicByID(api.TopicID(id)); topic != nil && topic.HasHistoryShard() {
		return topic.HistorySpec(), []api.Shard{{ID: topic.ID.HistoryShard(), Set: topic.Set}}
	}
	return nil, nil
}
