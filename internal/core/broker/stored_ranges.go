package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/queue"
)

// StoredMessages is a frozen view of the messages that a mirror has, which a seed can omit. It may be read off the loop.
type StoredMessages struct {
	ids    []api.ShardID
	shards []queue.Shard

	// Floors is command.Ack.Floors. It is set only for a demoted unit: the references in a lane are only ever appended,
	// so it cannot be given a message again that it has deleted.
	Floors []uint64
}

// FreezeStored returns the messages that a mirror has now. This is cheap; see queue.Shard.Freeze.
func (b *Broker) FreezeStored(unit api.ShardID) *StoredMessages {
	s := new(StoredMessages)
	for _, m := range b.members(unit) {
		s.ids = append(s.ids, m.id)
		s.shards = append(s.shards, m.shard.Shard.Freeze())
		if m.shard.ownership.role == Demoted {
			s.Floors = append(s.Floors, uint64(m.id), m.shard.Placed())
		}
	}
	return s
}

// Ranges lists all the messages, in the form of command.Ack.StoredRanges.
func (s *StoredMessages) Ranges() (list []uint64) {
	for i, id := range s.ids {
		add := func(lane int64, lo, hi uint64) bool {
			list = append(list, uint64(id), uint64(lane), lo, hi)
			return true
		}
		s.shards[i].Stored(add)
		for h := range s.shards[i].StoredPrepared {
			add(PreparedLane, uint64(h.ID), uint64(h.ID)+1)
		}
	}
	return list
}

// LaneEnds lists (shard, lane, end) for at most pageSize lanes of a unit, from the given lane on. A copy already has
// every message below those ends that it can need, so a new feed omits them. That stays true as long as the copy keeps
// its identity, so pages of different moments can be combined.
func (b *Broker) LaneEnds(unit, fromShard api.ShardID, fromLane int64, pageSize int) (list []uint64) {
	for _, m := range b.members(unit) {
		if m.id < fromShard || len(list) >= 3*pageSize {
			continue
		}
		first := int64(0)
		if m.id == fromShard {
			first = fromLane
		}
		m.shard.LanesFrom(first, func(l LaneInfo) bool {
			list = append(list, uint64(m.id), uint64(l.Lane), l.Tail)
			return len(list) < 3*pageSize
		})
	}
	return list
}
