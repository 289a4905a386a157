package broker

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/topic"
)

// A topic consists of the shards of its subscriptions, which are queues that accept no direct sends. A published message is stored
// once, and the shard of every matching subscription gets a position that refers to it. A topic has state of its own only in the form
// of such shards; see topic_dedup.go and replay.go.
//
//	publish ──► slots of the entry ◄──┬── position of subscription 1
//	                                  └── position of subscription 3 (2 does not match)

// subscriber holds the topic and filter of a subscription's shard. Snapshots share its lists, so they never change.
type subscriber struct {
	api.Subscriber
	filter *topic.Filter
	index  *topicIndex    // of its topic; nil while the shard is not in a Broker
	base   filteredCounts // see counts
}

func newSubscriber(s *api.Subscriber) *subscriber {
	if s == nil {
		return nil
	}
	return &subscriber{Subscriber: *s, filter: topic.NewFilter(s)}
}

// subscriber returns the topic and filter of a subscription's shard, or nil for a queue's shard.
func (s *shard) subscriber() *api.Subscriber {
	if s.sub == nil {
		return nil
	}
	return &s.sub.Subscriber
}

// forwards reports whether the shard is an outbox: its messages wait for transfer to another queue from the start.
func (s *shard) forwards() bool { return s.sub != nil && s.sub.Forward }

// changeFilter updates a subscription's filter. The topic and the Forward flag cannot change, and a queue cannot become a subscription.
func (s *shard) changeFilter(id api.ShardID, to *api.Subscriber) {
	if s.sub == nil || to == nil {
		return
	}
	old, c := s.sub, *to
	c.Topic, c.Forward = old.Topic, old.Forward
	old.index.removeFilter(subscription{id, s})
	s.sub = &subscriber{Subscriber: c, filter: topic.NewFilter(&c), index: old.index}
	s.sub.setCounts(old.counts())
	old.index.addFilter(subscription{id, s})
}

// parsePolicy parses a new filter policy in the operation that brings it, so that the next publish does not parse those of a whole topic.
func (s *shard) parsePolicy() {
	if s.sub != nil {
		s.sub.filter.ParsePolicy()
	}
}

// policyBytesPerEntry is how much of the policies in Broker.unparsed each entry parses.
const policyBytesPerEntry = 128 << 10

// parsePolicies parses waiting policies until it has read limit bytes. A topic that moves here brings all its policies in one operation.
func (b *Broker) parsePolicies(limit int) {
	for limit > 0 && len(b.unparsed) > 0 {
		if s := b.shards[b.unparsed[0]]; s != nil && s.sub != nil {
			limit -= s.sub.filter.ParsePolicy()
		}
		b.unparsed = b.unparsed[1:]
	}
}

// subscription is a subscription's shard with its id.
type subscription struct {
	id    api.ShardID
	shard *shard
}

// subscriptions are the subscriptions of one topic, by id.
type subscriptions []subscription

func (t subscriptions) find(id api.ShardID) (i int, found bool) {
	return slices.BinarySearchFunc(t, id, func(s subscription, id api.ShardID) int { return cmp.Compare(s.id, id) })
}

// with adds a subscription that the list does not have.
func (t subscriptions) with(s subscription) subscriptions {
	i, _ := t.find(s.id)
	return slices.Insert(t, i, s)
}

// without removes a subscription that the list has.
func (t subscriptions) without(s subscription) subscriptions {
	i, _ := t.find(s.id)
	return slices.Delete(t, i, i+1)
}

// subscribe adds a subscription's shard to the index of its topic. It ignores a queue's shard.
func (b *Broker) subscribe(id api.ShardID, s *shard) {
	if s.sub == nil {
		return
	}
	t := b.topics[s.sub.Topic]
	if t == nil {
		t = new(topicIndex)
		b.topics[s.sub.Topic] = t
	}
	t.all = t.all.with(subscription{id, s})
	t.addFilter(subscription{id, s})
	s.sub.moveTo(t)
	if s.sub.Policy.Text != "" {
		b.unparsed = append(b.unparsed, id)
	}
}

func (b *Broker) unsubscribe(id api.ShardID, s *shard) {
	if s.sub == nil {
		return
	}
	t := b.topics[s.sub.Topic]
	t.all = t.all.without(subscription{id, s})
	t.removeFilter(subscription{id, s})
	s.sub.moveTo(nil)
	if len(t.all) == 0 {
		delete(b.topics, s.sub.Topic)
	}
}

// Subscriber returns the topic and filter of a subscription's shard, or nil if the shard is a queue's or does not exist. The caller
// must not modify the result.
func (b *Broker) Subscriber(id api.ShardID) *api.Subscriber {
	if s := b.shards[id]; s != nil {
		return s.subscriber()
	}
	return nil
}
