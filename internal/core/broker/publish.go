package broker

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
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

// filterResult is what applyFilters has found. The next publish reuses its memory.
type filterResult struct {
	candidates      []candidate
	shares          []share
	leftToOriginals []share // accepted by a duplicate subscription, and by its original
	kept            []share // for the history
	rejections      []rejection
	discarded       []uint16 // the ascending slots of the new messages that no subscription or history gets
	offered         int      // messages that are no duplicates
}

// publish gives the messages to every matching subscription. Without api.Publish.AllowUnmatched, it stores no message if any message
// matches no subscription of a topic without a history, so that every acknowledged message is in some shard.
func (b *Broker) publish(op *command.Op, c *api.Publish, r *Result, out *Output) {
	ownership := b.ownershipOf(op.Shard)
	switch {
	case !b.admits(ownership):
		r.Err = ownership.notServedError()
	case b.answersRepeat(op, c, r, out):
		return
	case b.lacksSubscriptions(op.Shard, c) && !b.mayBeRepeat(op.Shard, c),
		(c.AllowUnmatched || c.Deduplicates()) && b.dropped.has(op.Shard):
		r.Err = api.ErrNoSubscription
	case c.Deduplicates():
		b.markShipped(ownership, r, out) // even a refused publish changes the deduplication shard
		r.Err = b.matchWithoutDuplicates(op, c, r, out)
	default:
		r.Err = b.match(op, c, nil)
	}
	if r.Err != nil {
		return
	}
	r.FirstSlot, r.N = op.First, op.N
	r.Discarded = b.offered > 0 && len(b.shares)+len(b.kept) == 0
	if c.ReportUnmatched && len(b.discarded) > 0 {
		b.reportDiscarded(op, r, out)
	}
	b.markShipped(ownership, r, out)
	b.recordNewestID(ownership, op)
	b.countPublish(op)
	b.recordRejections(op.Shard, out)
	for _, s := range b.shares {
		b.place(s, op, out)
	}
	for _, s := range b.kept {
		b.placeInHistory(s, out)
	}
	b.recordPublish(op, c, out)
}

// lacksSubscriptions reports whether the topic must refuse new messages because nothing could get them.
func (b *Broker) lacksSubscriptions(topic api.ShardID, c *api.Publish) bool {
	return !c.AllowNoSubscription && !b.hasSubscriptions(topic)
}

// mayBeRepeat reports whether all messages may be duplicates, which need no subscription to get their first ids.
func (b *Broker) mayBeRepeat(topic api.ShardID, c *api.Publish) bool {
	return c.DedupWindow > 0 && b.shards[dedupShardOf(topic)] != nil
}

// isDiscarded reports whether match has found no subscription and no history for the message in a slot.
func (b *Broker) isDiscarded(slot uint16) bool {
	_, found := slices.BinarySearch(b.discarded, slot)
	return found
}

// reportDiscarded carries out api.Publish.ReportUnmatched in r.Stored.
func (b *Broker) reportDiscarded(op *command.Op, r *Result, out *Output) {
	if r.Stored == nil {
		at := len(out.stored)
		for i := range op.N {
			out.stored = append(out.stored, Stored{ID: b.idOf(op.First + uint16(i))})
		}
		r.Stored = out.stored[at:len(out.stored):len(out.stored)]
	}
	for _, slot := range b.discarded {
		r.Stored[slot-op.First] = Stored{}
	}
}

// match sets b.filterResult to the messages that each subscription receives, and those that it does not. duplicate is nil, or
// marks the messages to leave out.
//
// This is the only place where the state depends on a stored body. Every replica, copy and mirror has the same body in its batch. A
// replica never applies a damaged entry, unless it is the only replica of its set; see topic.Message.BodyDamaged.
func (b *Broker) match(op *command.Op, c *api.Publish, duplicate []bool) *api.Error {
	return b.applyFilters(op, c, duplicate, new(filterpolicy.Budget), func(i int) ([]byte, bool) {
		stored, err := b.batch.Message(op.First + uint16(i))
		_, body := command.DecodeProperties(stored.Origin, stored.Body)
		return body, err != nil
	})
}

// bodySource returns the body of the i-th message of a publish.
type bodySource func(i int) (body []byte, damaged bool)

// applyFilters does the work of match. All messages of a publish have the same tags and routing key. They are matched together, unless a
// filter reads anything else or there are duplicates.
func (b *Broker) applyFilters(op *command.Op, c *api.Publish, duplicate []bool, budget *filterpolicy.Budget, bodies bodySource) *api.Error {
	t := b.topics[op.Shard]
	inputs, all := t.inputs(), t.list()
	b.filterResult = filterResult{
		t.candidates(&c.Publication, b.candidates), b.shares[:0], b.leftToOriginals[:0], b.kept[:0], b.rejections[:0],
		b.discarded[:0], 0,
	}
	if len(c.Attributes) == 0 {
		inputs &^= topic.Headers
	}
	runs, n := 1, op.N
	if inputs != 0 || duplicate != nil {
		runs, n = op.N, 1
	}
	for i := range runs {
		if duplicate != nil && duplicate[i] {
			continue
		}
		message, before := messageForFilters(c, i, inputs, budget, bodies), len(b.shares)
		slot := op.First + uint16(i)
		rejecting := 0 // the subscriptions from this index up to the current candidate have filtered the messages out
		for _, s := range b.candidates {
			switch sub := s.shard.sub; {
			case sub.Inactive:
			case s.shard.isHistory(s.id):
				b.keep(share{s.subscription, slot, n})
			case !s.matches || !sub.filter.AcceptsContent(&message):
				continue
			case b.originalAccepts(sub, &c.Publication, &message):
				b.leftToOriginals = append(b.leftToOriginals, share{s.subscription, slot, n})
			default:
				b.shares = append(b.shares, share{s.subscription, slot, n})
			}
			b.reject(all, rejecting, s.index, slot, n)
			rejecting = s.index + 1
		}
		b.reject(all, rejecting, len(all), slot, n)
		b.offered += n
		if len(b.shares) > before {
			continue
		}
		if !c.AllowUnmatched && len(b.kept) == 0 {
			return api.ErrNoMatch
		}
		b.rejections = append(b.rejections, rejection{first: slot, n: n})
		if len(b.kept) > 0 {
			continue
		}
		for k := range n {
			b.discarded = append(b.discarded, slot+uint16(k))
		}
		if forgetsDiscarded(c) {
			passOnDedupID(op.Keys, c.DedupPerGroup, duplicate, i)
		}
	}
	return nil
}

// originalAccepts reports whether sub is the duplicate of a subscription that takes the message.
func (b *Broker) originalAccepts(sub *subscriber, p *api.Publication, m *topic.Message) bool {
	if sub.DuplicateOf == 0 {
		return false
	}
	original := b.shards[sub.DuplicateOf.Shard()]
	return original != nil && original.sub != nil && original.sub.DuplicateOf == 0 && original.sub.filter.Accepts(p, m)
}

// messageForFilters returns the parts of the i-th message that the topic's filters read.
func messageForFilters(c *api.Publish, i int, inputs topic.Inputs, budget *filterpolicy.Budget, bodies bodySource) (m topic.Message) {
	var attributes api.PackedAttributes
	var body []byte
	if len(c.Attributes) > 0 {
		attributes = c.Attributes[i]
	}
	if inputs&topic.Headers != 0 {
		m.Headers = attributes.HeadersByLowerName()
	}
	if inputs&topic.Body != 0 {
		body, m.BodyDamaged = bodies(i)
	}
	if inputs&(topic.Attributes|topic.Body) != 0 {
		m.Content = filterpolicy.NewMessage(attributes, body, budget)
	}
	return m
}

// StepsPerShare is the work of giving a run of messages to one subscription, in the steps of filterpolicy.Budget.
const StepsPerShare = 150

// MeasurePublish applies the topic's filters as the publish would, but changes nothing. It returns the steps that applying the publish
// takes. If the filter policies exceed their limits, it stops early, and also returns the refusal.
func (b *Broker) MeasurePublish(id api.ShardID, c *api.Publish) (steps int, refusal *api.Error) {
	budget, n, all := filterpolicy.NewBudget(), len(c.Bodies), *c
	all.AllowUnmatched = true // a message without a match may be a duplicate, at which Apply does not stop
	b.applyFilters(&command.Op{Shard: id, N: n}, &all, nil, budget, func(i int) ([]byte, bool) { return c.Bodies[i], false })
	for _, s := range b.candidates {
		publication, content := s.shard.sub.filter.Steps(&c.Publication)
		steps += publication + n*content
	}
	shares := len(b.shares)
	if c.Deduplicates() && shares > 0 {
		shares *= b.shares[0].n // with a duplicate among them, the messages are placed one by one
	}
	return steps + budget.Steps() + shares*StepsPerShare, budget.Err()
}

// MatchedOnly reports whether some message matched subscriptions, and is(id) holds for all of them. It describes the
// publish of the MeasurePublish that must directly precede it.
func (b *Broker) MatchedOnly(is func(api.ShardID) bool) bool {
	for rest := b.shares; len(rest) > 0; {
		only := true
		for slot := rest[0].first; len(rest) > 0 && rest[0].first == slot; rest = rest[1:] {
			only = only && is(rest[0].id)
		}
		if only {
			return true
		}
	}
	return false
}

// CountSubscriptions returns the number of a topic's shards.
func (b *Broker) CountSubscriptions(topic api.ShardID) int { return len(b.topics[topic].list()) }

// CountCandidates returns an upper bound for the number of shards that a publish to the topic visits.
func (b *Broker) CountCandidates(topic api.ShardID, p *api.Publication) (n int) {
	b.topics[topic].eachList(p, func(some subscriptions) { n += len(some) })
	return min(n, b.CountSubscriptions(topic))
}

// FiltersMessages reports whether a subscription of the topic has a filter policy or a header filter.
func (b *Broker) FiltersMessages(topic api.ShardID) bool { return b.topics[topic].inputs() != 0 }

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
