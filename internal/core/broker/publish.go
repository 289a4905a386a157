package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/mutant"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/filterpolicy"
	"github.com/opencmq/cmq/internal/core/topic"
)

// share is a run of messages in consecutive slots that one subscription receives.
type share struct {
	subscription
	first uint16
	n     int
}

// publish gives the messages to every matching subscription. Without api.Publish.AllowUnmatched, it stores no message if any message
// matches no subscription, so that every acknowledged message is in some shard.
func (b *Broker) publish(op *command.Op, c *api.Publish, r *Result, out *Output) {
	ownership := b.ownershipOf(op.Shard)
	switch {
	case !b.admits(ownership):
		r.Err = ownership.notServedError()
	case !c.AllowNoSubscription && !b.hasSubscriptions(op.Shard), (c.AllowUnmatched || c.FIFO) && b.dropped.has(op.Shard):
		r.Err = api.ErrNoSubscription
	case c.FIFO:
		b.markShipped(ownership, r, out) // even a refused publish changes the deduplication shard
		r.Err = b.matchWithoutDuplicates(op, c, r, out)
	default:
		r.Err = b.match(op, c, nil)
	}
	if r.Err != nil {
		return
	}
	r.FirstSlot, r.N = op.First, op.N
	b.markShipped(ownership, r, out)
	b.recordNewestID(ownership, op)
	b.countPublish(op)
	for _, s := range b.shares {
		b.place(s, op, out)
	}
}

// match sets b.shares to the messages that each subscription receives. duplicate is nil, or marks the messages to leave out.
//
// All messages of a publish have the same tags and routing key. They are matched together, unless a filter reads anything else or
// there are duplicates.
func (b *Broker) match(op *command.Op, c *api.Publish, duplicate []bool) *api.Error {
	t, inputs := b.topics[op.Shard], topic.Inputs(0)
	for _, s := range t {
		inputs |= s.shard.sub.filter.Inputs()
	}
	if len(c.Headers) == 0 {
		inputs &^= topic.Headers
	}
	runs, n := 1, op.N
	if inputs != 0 || duplicate != nil {
		runs, n = op.N, 1
	}
	b.shares = b.shares[:0]
	for i := range runs {
		if duplicate != nil && duplicate[i] {
			continue
		}
		message, before := b.messageForFilters(op, c, i, inputs), len(b.shares)
		for _, s := range t {
			if s.shard.sub.filter.Accepts(&c.Publication, &message) || mutant.On(mutant.FilterAfterStore) {
				b.shares = append(b.shares, share{s, op.First + uint16(i), n})
			}
		}
		if len(b.shares) == before && !c.AllowUnmatched {
			return api.ErrNoMatch
		}
	}
	return nil
}

// messageForFilters returns the parts of the operation's i-th message that the topic's filters read.
//
// This is the only place where the state depends on a stored body. Every replica, copy and mirror has the same body in its batch. A
// replica never applies a damaged entry, unless it is the only replica of its set; see topic.Message.BodyDamaged.
func (b *Broker) messageForFilters(op *command.Op, c *api.Publish, i int, inputs topic.Inputs) (m topic.Message) {
	if inputs&(topic.Attributes|topic.Body) != 0 && mutant.On(mutant.PolicyOfFirstMessage) {
		i = 0
	}
	var headers, body []byte
	if len(c.Headers) > 0 {
		headers = c.Headers[i]
	}
	if inputs&topic.Headers != 0 {
		m.Headers = api.HeaderMap(headers)
	}
	if inputs&topic.Body != 0 {
		stored, err := b.batch.Message(op.First + uint16(i))
		_, body = command.DecodeProperties(stored.Origin, stored.Body)
		m.BodyDamaged = err != nil
	}
	if inputs&(topic.Attributes|topic.Body) != 0 {
		m.Content = filterpolicy.NewMessage(headers, body)
	}
	return m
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
