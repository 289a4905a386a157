package broker

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/topic"
)

// A topic consists of the shards of its subscriptions, which are queues that accept no direct sends. A published message is stored
// once, and the shard of every matching subscription gets a position that refers to it. Only a FIFO topic has state of its own; see
// fifo_topic.go.
//
//	publish ──► slots of the entry ◄──┬── position of subscription 1
//	                                  └── position of subscription 3 (2 does not match)

// subscriber holds the topic and filter of a subscription's shard. Snapshots share its lists, so they never change.
type subscriber struct {
	api.Subscriber
	filter   *topic.Filter
	filtered int64 // see Broker.Filtered; 0 below api.FeatureFilteredCounts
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

// change updates a subscription's filter. The topic and the Forward flag cannot change, and a queue cannot become a subscription.
func (s *shard) change(to *api.Subscriber) {
	if s.sub == nil || to == nil {
		return
	}
	c := *to
	c.Topic, c.Forward = s.sub.Topic, s.sub.Forward
	s.sub = &subscriber{c, topic.NewFilter(&c), s.sub.filtered}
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

// subscribe adds a subscription's shard to the list of its topic. It ignores a queue's shard.
func (b *Broker) subscribe(id api.ShardID, s *shard) {
	if s.sub == nil {
		return
	}
	t := b.topics[s.sub.Topic]
	i, _ := t.find(id)
	b.topics[s.sub.Topic] = slices.Insert(t, i, subscription{id, s})
	if s.sub.Policy.Text != "" {
		b.unparsed = append(b.unparsed, id)
	}
}

func (b *Broker) unsubscribe(id api.ShardID, s *shard) {
	if s.sub == nil {
		return
	}
	t := b.topics[s.sub.Topic]
	if i, found := t.find(id); found {
		t = slices.Delete(t, i, i+1)
	}
	b.topics[s.sub.Topic] = t
	if len(t) == 0 {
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
