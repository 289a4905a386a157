package broker

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/mutant"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/topic"
)

// A topic has no state of its own. It consists of the shards of its subscriptions, which are queues that accept no direct sends. A
// published message is stored once, and the shard of every matching subscription gets a position that refers to it.
//
//	publish ──► slots of the entry ◄──┬── position of subscription 1
//	                                  └── position of subscription 3 (2 does not match)

// subscriber holds the topic and filter of a subscription's shard. It is immutable.
type subscriber struct {
	api.Subscriber
	filter *topic.Filter
}

func newSubscriber(s *api.Subscriber) *subscriber {
	if s == nil {
		return nil
	}
	return &subscriber{*s, topic.NewFilter(s)}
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
	s.sub = newSubscriber(&c)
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
}

func (b *Broker) unsubscribe(id api.ShardID, s *shard) {
	if s.sub == nil || mutant.On(mutant.UnsubscribeLeavesReferences) {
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

// share is a run of messages in consecutive slots that one subscription receives.
type share struct {
	subscription
	first uint16
	n     int
}

// publish gives the messages to every matching subscription. If any message matches no subscription, none is stored, so that every
// acknowledged message is in some shard.
func (b *Broker) publish(op *command.Op, c *api.Publish, r *Result, out *Output) {
	t, ownership := b.topics[op.Shard], b.ownershipOf(op.Shard)
	if !b.admits(ownership) {
		r.Err = ownership.notServedError()
		return
	}
	if len(t) == 0 {
		r.Err = api.ErrNoSubscription
		return
	}
	b.shares = b.shares[:0]
	alike := groups(t, c.Headers)
	for i, headers := range alike {
		before := len(b.shares)
		for _, s := range t {
			if filter := s.shard.sub.filter; filter.Match(&c.Publication) && filter.MatchHeaders(headers) || mutant.On(mutant.FilterAfterStore) {
				b.shares = append(b.shares, share{s, op.First + uint16(i), op.N / len(alike)})
			}
		}
		if len(b.shares) == before {
			r.Err = api.ErrNoMatch
			return
		}
	}
	r.FirstSlot, r.N = op.First, op.N
	b.markShipped(ownership, r, out)
	b.recordNewestID(ownership, op)
	b.countPublish(op)
	for _, s := range b.shares {
		b.place(s, op, out)
	}
}

// groups returns the headers of each group of messages that the filters treat alike. All messages form one group, unless a filter
// reads headers; then each message is its own group.
func groups(t subscriptions, list [][]byte) []map[string]string {
	if len(list) == 0 || !slices.ContainsFunc(t, func(s subscription) bool { return s.shard.sub.filter.ReadsHeaders() }) {
		return make([]map[string]string, 1)
	}
	each := make([]map[string]string, len(list))
	for i, headers := range list {
		each[i] = api.HeaderMap(headers)
	}
	return each
}

func (b *Broker) place(s share, op *command.Op, out *Output) {
	b.touch(s.id, s.shard, out, func() {
		p := Placed{Shard: s.id, Slot: s.first, N: s.n}
		if !s.shard.forwards() {
			b.arrive(s.shard, op, event.Published, 0, p, out)
			return
		}
		p.Seq = s.shard.Forward(s.n)
		b.put(event.Forwarded, 0, p, out)
	})
}

// Subscriber returns the topic and filter of a subscription's shard, or nil if the shard is a queue's or does not exist. The caller
// must not modify the result.
func (b *Broker) Subscriber(id api.ShardID) *api.Subscriber {
	if s := b.shards[id]; s != nil {
		return s.subscriber()
	}
	return nil
}
