package broker

import (
	"sort"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

// A publish does not visit the subscriptions that filter a message out. It counts the message once for the topic, as if all
// active subscriptions had filtered it out, and corrects the counts of those that have not:
//
//	count of an active subscription = its base + the messages offered by its topic

// filteredCounts counts messages that filters did not accept.
type filteredCounts struct {
	total      int64 // see Broker.Filtered; 0 below featureFilteredCounts
	unreported int64 // see Broker.TakeFiltered; not replicated
}

func (c *filteredCounts) add(other filteredCounts, factor int64) {
	c.total += factor * other.total
	c.unreported += factor * other.unreported
}

// followsTopic reports whether the subscription's counts grow with topicIndex.offered.
func (s *subscriber) followsTopic() bool { return s.index != nil && !s.Inactive }

func (s *subscriber) counts() filteredCounts {
	counts := s.base
	if s.followsTopic() {
		counts.add(s.index.offered, 1)
	}
	return counts
}

func (s *subscriber) setCounts(counts filteredCounts) {
	s.base = counts
	if s.followsTopic() {
		s.base.add(s.index.offered, -1)
	}
}

// moveTo changes the subscription's index, which may be nil, and keeps its counts.
func (s *subscriber) moveTo(index *topicIndex) {
	counts := s.counts()
	s.index = index
	s.setCounts(counts)
}

// rejection is a run of messages in consecutive slots that the subscriptions [lo, hi) of a topic's list have filtered
// out. If that range is empty, it says that no subscription got the messages.
type rejection struct {
	lo, hi int
	first  uint16
	n      int
}

// reject adds the subscriptions [lo, hi) to b.rejections. No range spans ids that a later subscription can get.
func (b *Broker) reject(all subscriptions, lo, hi int, first uint16, n int) {
	for lo < hi {
		ofOtherCounter := func(i int) bool { return !all[lo].id.Queue().SameCounter(all[lo+i].id.Queue()) }
		end := lo + sort.Search(hi-lo, ofOtherCounter)
		b.rejections = append(b.rejections, rejection{lo: lo, hi: end, first: first, n: n})
		lo = end
	}
}

// recordRejections counts and traces what applyFilters has found, once the publish is accepted.
func (b *Broker) recordRejections(topic api.ShardID, out *Output) {
	all, filtered := b.topics[topic].list(), int64(0)
	for _, r := range b.rejections {
		filtered += int64(r.hi-r.lo) * int64(r.n)
		if b.level < featureFilteredCounts {
			continue
		}
		e := event.Event{Kind: event.Unmatched, Seq: uint64(r.first), N: uint64(r.n)}
		e.ID = api.NewMsgID(b.set, b.index, r.first)
		if r.lo < r.hi {
			e.Kind, e.Lane, e.Other = event.Filtered, int64(all[r.lo].id), all[r.hi-1].id
		} else if len(b.kept) > 0 {
			e.Other = historyShardOf(topic)
		}
		b.eventsOf(topic, b.caller, out).Add(e)
	}
	if filtered == 0 {
		return
	}
	var each filteredCounts
	if b.level >= featureFilteredCounts {
		each.total = 1
	}
	if b.isCounted(topic) {
		each.unreported = 1
		out.Filtered = append(out.Filtered, Counted{topic, filtered})
	}
	b.countOffered(b.topics[topic], each)
}

// countOffered counts the messages of a publish for all subscriptions that did not accept them. each is one message.
func (b *Broker) countOffered(t *topicIndex, each filteredCounts) {
	for _, shares := range [][]share{b.shares, b.leftToOriginals, b.kept} {
		for _, s := range shares {
			b.saveForSnapshot(s.id, s.shard)
			s.shard.sub.base.add(each, -int64(s.n))
		}
	}
	t.offered.add(each, int64(b.offered))
	if b.writer != nil {
		b.writer.offered[t] += each.total * int64(b.offered)
	}
}

// Filtered returns the number of published messages that a subscription's filters have not accepted.
func (b *Broker) Filtered(id api.ShardID) int64 { return b.shards[id].filtered() }

// TakeFiltered visits the subscriptions of a topic that have filtered out messages since the last call, with the number of
// those messages that were part of Output.Filtered. It changes no replicated state.
func (b *Broker) TakeFiltered(topic api.ShardID, visit func(id api.ShardID, n int64)) {
	for _, s := range b.topics[topic].list() {
		if n := s.shard.sub.counts().unreported; n > 0 {
			s.shard.sub.base.unreported -= n
			visit(s.id, n)
		}
	}
}

// DiscardFiltered is like TakeFiltered for all topics, without the visits.
func (b *Broker) DiscardFiltered() {
	for id := range b.Shards {
		if sub := b.shards[id].sub; sub != nil {
			sub.base.unreported -= max(sub.counts().unreported, 0)
		}
	}
}

// filtered is 0 for a queue's shard. s may be nil.
func (s *shard) filtered() int64 {
	if s == nil || s.sub == nil {
		return 0
	}
	return s.sub.counts().total
}

func (s *shard) setFiltered(n int64) {
	if s.sub != nil {
		s.sub.base.total += n - s.filtered()
	}
}
