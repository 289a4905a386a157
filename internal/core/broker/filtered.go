package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

// rejection is a run of messages in consecutive slots that the subscriptions [lo, hi) of a topic's list have filtered
// out. If that range is empty, it says that no subscription got the messages.
type rejection struct {
	lo, hi int
	first  uint16
	n      int
}

// reject adds the k-th of a topic's subscriptions to b.rejections. No range spans ids that a later subscription can get.
func (b *Broker) reject(all subscriptions, k int, first uint16, n int) {
	if len(b.rejections) > 0 {
		last := &b.rejections[len(b.rejections)-1]
		if last.first == first && last.hi == k && all[last.lo].id.Queue().SameCounter(all[k].id.Queue()) {
			last.hi++
			return
		}
	}
	b.rejections = append(b.rejections, rejection{lo: k, hi: k + 1, first: first, n: n})
}

// recordRejections counts and traces b.rejections, once their publish is accepted.
func (b *Broker) recordRejections(topic api.ShardID, out *Output) {
	for _, r := range b.rejections {
		rejecting := b.topics[topic][r.lo:r.hi]
		if b.isCounted(topic) {
			for _, s := range rejecting {
				out.Filtered = append(out.Filtered, Counted{s.id, int64(r.n)})
			}
		}
		if b.level < api.FeatureFilteredCounts {
			continue
		}
		for _, s := range rejecting {
			b.saveForSnapshot(s.id, s.shard)
			s.shard.sub.filtered += int64(r.n)
		}
		e := event.Event{Kind: event.Unmatched, Seq: uint64(r.first), N: uint64(r.n)}
		e.ID = api.NewMsgID(b.set, b.index, r.first)
		if len(rejecting) > 0 {
			e.Kind, e.Lane, e.Other = event.Filtered, int64(rejecting[0].id), rejecting[len(rejecting)-1].id
		}
		b.eventsOf(topic, b.caller, out).Add(e)
	}
}

// Filtered returns the number of published messages that a subscription's filters have not accepted.
func (b *Broker) Filtered(id api.ShardID) int64 { return b.shards[id].filtered() }

// filtered is 0 for a queue's shard. s may be nil.
func (s *shard) filtered() int64 {
	if s == nil || s.sub == nil {
		return 0
	}
	return s.sub.filtered
}

func (s *shard) setFiltered(n int64) {
	if s.sub != nil {
		s.sub.filtered = n
	}
}
