package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meter"
	"github.com/opencmq/cmq/internal/core/queue"
)

type shard struct {
	queue.Shard
	version   uint64       // of the attributes
	sub       *subscriber  // nil for a queue's shard
	arrivals  *[]arrival   // sorted; nil: none
	ownership *ownership   // of its placement unit; nil: the unit has no record
	settled   uint64       // the round in which it was last settled; see Broker.round
	touched   uint64       // index of the last batch that listed it in Output.Touched
	meter     *meter.Meter // nil: nothing was counted in this hour or the one before
	discards  *discards    // nil: none, or the level is below featureDiscardCounts

	// These share one word, which keeps a shard in the allocator's size class of 352 bytes.
	saved  uint32 // number of the last snapshot that has the shard, or that began before the shard was created
	adopts bool   // it has received messages that keep their ids from another shard
	warm   bool   // it is in Broker.warm
}

// touch runs change on a shard, with the bookkeeping that every change needs. Before, it saves the shard for a running snapshot and
// settles it. Afterwards, it accounts for the messages that left, and updates the meter and the broker's derived lists.
func (b *Broker) touch(id api.ShardID, s *shard, out *Output, change func()) {
	b.saveForSnapshot(id, s)
	hadTransfers := s.TransferCount() > 0
	if s.touched != b.index {
		s.touched = b.index
		out.Touched = append(out.Touched, id)
	}
	reported, stored, placed := len(out.events.Events), s.Backlog(), len(out.Placed)
	if turn := b.round(); s.settled != turn {
		s.settled = turn
		s.ReportTo(b.eventsOf(id, "", out)) // events caused by the passing of time have no caller
		s.AdvanceTime(b.now(s, 0))
	}
	held := s.PreparedCount()
	s.ReportTo(b.eventsOf(id, b.caller, out))
	b.measure(id, s, out, func() {
		change()
		s.Settle()
	})
	s.ReportTo(nil)
	b.account(id, s, stored+arrivedIn(id, out.Placed[placed:]), held, out)
	s.ownership.convertEventTimes(id, out.events.Events[reported:])
	if hasTransfers := s.TransferCount() > 0; hasTransfers != hadTransfers && s.ownership.serves() {
		b.setHasTransfers(id, hasTransfers)
	}
	b.preparedCount += s.PreparedCount() - held
}

// warmShards is the number of shards that keep their spare memory. A busy shard should not allocate again each time its last message
// is deleted, but a hundred thousand idle shards must not hold any spare memory.
const warmShards = 64

// warmUp lets the shard keep its spare memory, and releases that of the shard which has been warm longest.
func (b *Broker) warmUp(id api.ShardID, s *shard) {
	if s.warm || !s.Warm() {
		return
	}
	if old := b.shards[b.warm[b.warmed]]; old != nil {
		old.warm = false
		old.ReleaseMemory()
	}
	b.warm[b.warmed], s.warm = id, true
	b.warmed = (b.warmed + 1) % warmShards
}

// setHasTransfers adds a shard to the set of shards with messages on their transfer list, or removes it.
func (b *Broker) setHasTransfers(id api.ShardID, has bool) {
	if has {
		b.withTransfers.Insert(id)
	} else {
		b.withTransfers.Delete(id)
	}
}
