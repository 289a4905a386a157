package meta

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// This file has the lists that cost what they return, however large the table is. Periodic work and pages must use them instead of
// Queues, AllQueues and the like.

// QueuePage returns how many of the owner's queues have search in their name, ignoring case, and the range [offset, offset+limit) of
// them in the order of Queues. Only a search reads all names of the owner.
func (t *Table) QueuePage(owner, search string, offset, limit int) (total int, page []*api.Queue) {
	return pageByCreation(matching(t.owned, t.names, owner, search), t.queues, queueOrder, offset, limit)
}

// TopicPage is like QueuePage.
func (t *Table) TopicPage(owner, search string, offset, limit int) (total int, page []*api.Topic) {
	return pageByCreation(matching(t.topicsOf, t.topicNames, owner, search), t.topics, topicOrder, offset, limit)
}

func queueOrder(q *api.Queue) (time.Time, string) { return q.Created, q.Name }
func topicOrder(t *api.Topic) (time.Time, string) { return t.Created, t.Name }

// matching returns the ids of the owner whose name contains search.
func matching[V cmp.Ordered](owned *sortedmap.Map[string, *idSet[V]], names *sortedmap.Map[string, V], owner, search string) *idSet[V] {
	if all, ok := sortedmap.Get(owned, owner); ok && search == "" {
		return all
	}
	ids, search := new(idSet[V]), api.FoldName(search)
	ascendNames(names, owner, "", func(name string, id V) bool {
		if strings.Contains(name, search) {
			sortedmap.Set(ids, id, struct{}{})
		}
		return true
	})
	return ids
}

// pageByCreation returns a range of the values with these ids, in the order of orderTies.
func pageByCreation[V cmp.Ordered, T any](
	ids *idSet[V], values *sortedmap.Map[V, T], order func(T) (time.Time, string), offset, limit int,
) (total int, page []T) {
	total = sortedmap.Len(ids)
	if offset >= total || limit <= 0 {
		return total, nil
	}
	limit = min(limit, total-offset)
	at := func(rank int) T {
		value, _ := sortedmap.Get(values, sortedmap.KeyAt(ids, rank))
		return value
	}
	tied := func(rank int) bool { // with the previous value
		before, _ := order(at(rank - 1))
		created, _ := order(at(rank))
		return created.Equal(before)
	}
	// Sorting the ties needs the whole millisecond at each end of the page.
	lo, hi := offset, offset+limit
	for lo > 0 && tied(lo) {
		lo--
	}
	for hi < total && tied(hi) {
		hi++
	}
	for rank := lo; rank < hi; rank++ {
		page = append(page, at(rank))
	}
	orderTies(page, order)
	return total, slices.Clip(page[offset-lo:][:limit])
}

// ascendNames visits the owner's entries in an index of names, beginning at the name from.
func ascendNames[V any](index *sortedmap.Map[string, V], owner, from string, yield func(name string, id V) bool) {
	prefix := exactNameKey(owner, "")
	sortedmap.Ascend(index, prefix+from, func(key string, id V) bool {
		name, owned := strings.CutPrefix(key, prefix)
		return owned && yield(name, id)
	})
}

// QueueNames visits the names of the owner's queues in byte order, beginning at from, until yield returns false.
func (t *Table) QueueNames(owner, from string, yield func(string) bool) {
	ascendNames(t.queuesByName, owner, from, func(name string, _ api.QueueID) bool { return yield(name) })
}

// TopicNames is like QueueNames.
func (t *Table) TopicNames(owner, from string, yield func(string) bool) {
	ascendNames(t.topicsByName, owner, from, func(name string, _ api.TopicID) bool { return yield(name) })
}

// FirstQueuesByName returns the first n queues of the owner by name, ignoring case.
func (t *Table) FirstQueuesByName(owner string, n int) []*api.Queue {
	var ids []api.QueueID
	ascendNames(t.names, owner, "", func(_ string, id api.QueueID) bool {
		ids = append(ids, id)
		return len(ids) < n
	})
	return valuesOf(ids, t.queues)
}

// SplitQueues lists, by id, the queues that have several shards, active or sealed.
func (t *Table) SplitQueues() []*api.Queue { return valuesOf(sortedmap.Keys(t.split), t.queues) }

// PushSubscriptions lists, by id, the subscriptions whose endpoint is not a queue.
func (t *Table) PushSubscriptions() []*api.Subscription {
	return valuesOf(sortedmap.Keys(t.pushed), t.subscriptions)
}

// AgentSubscriptions lists, by id, the subscriptions that an agent delivers.
func (t *Table) AgentSubscriptions() []*api.Subscription {
	return valuesOf(sortedmap.Keys(t.byAgent), t.subscriptions)
}

// CountResources returns the number of the owner's queues, topics and subscriptions. It stops counting somewhere above limit.
func (t *Table) CountResources(owner string, limit int) int {
	n := lenOf(t.owned, owner) + lenOf(t.topicsOf, owner)
	if topics, ok := sortedmap.Get(t.topicsOf, owner); ok {
		sortedmap.Scan(topics, func(id api.TopicID, _ struct{}) bool {
			n += lenOf(t.subscribed, id)
			return n <= limit
		})
	}
	return n
}

// CountSubscriptions returns the number of a topic's subscriptions.
func (t *Table) CountSubscriptions(topic api.TopicID) int { return lenOf(t.subscribed, topic) }

// SubscriptionsUsing lists, by id, the subscriptions whose dead letters go to the queue dlq.
func (t *Table) SubscriptionsUsing(dlq api.QueueID) []*api.Subscription {
	return valuesByKey(t.deadLetterUsers, dlq, t.subscriptions)
}

// CountDeadLetterSources returns how many queues and subscriptions send their dead letters to the queue.
func (t *Table) CountDeadLetterSources(dlq api.QueueID) int {
	queues, _ := sortedmap.Get(t.sources, dlq)
	return len(queues) + lenOf(t.deadLetterUsers, dlq)
}

// IsDeadLetterQueue reports whether any queue or subscription sends its dead letters to the queue.
func (t *Table) IsDeadLetterQueue(id api.QueueID) bool { return t.isDeadLetter(id) }
