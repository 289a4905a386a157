package broker

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// The functions here are not log operations: they run offline, when no other replica of this state is left. They change
// no format, so they work at every feature level.

// SkipNumbers advances the numbers that other sets and clients remember, after the set has gone back in time.
func (b *Broker) SkipNumbers(gap api.NumberGap) {
	b.order.Scan(func(id api.ShardID) bool {
		s := b.shards[id]
		if s.isDedupShard(id) { // its counter is a sequence number, which follows the time
			return true
		}
		s.SkipNumbers(gap.Counters())
		// An outbox numbers its messages when they are published, so both histories agree on the acknowledged ones.
		// Those that a replay has yet to copy, or holds back, get numbers after the gap, and may arrive twice.
		if gap.OthersAhead && !s.forwards() && !id.Internal() {
			s.RenumberTransferList()
		}
		return true
	})
	if gap.OthersAhead {
		b.meters.out.Renumber(gap.Counters())
	}
}

// OpenLostShard creates a shard that was opened in the lost history, so that SkipNumbers covers it. Like an
// api.OpenShard, it creates none that the set has dropped, or whose unit is served elsewhere.
func (b *Broker) OpenLostShard(m Member) {
	if b.shards[m.ID] != nil || (m.Subscriber != nil && b.dropped.has(m.Subscriber.Topic)) {
		return
	}
	refusal := b.open(m.ID, &m.OpenShard)
	if refusal == nil {
		s := b.shards[m.ID]
		s.SkipNumbers(m.Floor)
		b.applySitePolicy(m.ID, s, true, new(Output))
	}
}

// ForgetArrivals forgets the transfer numbers of shards that restart empty, whose new transfers would otherwise count as
// duplicates.
func (b *Broker) ForgetArrivals(restarts func(api.ShardID) bool) {
	for id := range b.Shards {
		if s := b.shards[id]; s.arrivals != nil {
			*s.arrivals = slices.DeleteFunc(*s.arrivals, func(a arrival) bool { return restarts(a.from) })
		}
	}
}

// BeginAt sets the feature level of an empty broker, so that its snapshot can hold the shards that a restore creates.
func (b *Broker) BeginAt(level api.SharedLevel) { b.level = api.SetLevel(level) }
