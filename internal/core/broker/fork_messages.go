package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// A promoted unit keeps the messages of its fork point on disk, even after consumers have deleted them, because the
// reconciliation report reads their ids. A full set gives that up. It must not give up the fork snapshot: without one,
// the old site reports nothing, and is then seeded, which overwrites the messages that only it has.

// keepsForkMessages reports whether api.MirrorReleaseForkMessages would change the unit. It is false for a mirror,
// whose kept messages include those of a seed.
func (t *ownership) keepsForkMessages() bool {
	return t.role == Active && t.local.forkSnapshot != nil && !t.local.forkReleased
}

// releaseForkMessages applies api.MirrorReleaseForkMessages. From now on, a message is stored only while its queue
// needs it. A step for another fork point is ignored.
func (b *Broker) releaseForkMessages(t *ownership, fork api.ReplicationPosition) {
	if t.keepsForkMessages() && t.local.forkPosition == fork {
		t.local.forkReleased = true
		b.releaseKept(t)
	}
}

func (b *Broker) releaseKept(t *ownership) {
	for _, m := range b.members(t.id) {
		b.saveForSnapshot(m.id, m.shard)
		m.shard.ReleaseKept()
	}
}

// ForkMessagesReleased reports whether a unit has a fork snapshot whose messages it no longer keeps.
func (b *Broker) ForkMessagesReleased(unit api.ShardID) bool {
	t := b.ownershipOf(unit)
	return t != nil && t.local.forkReleased
}

// KeptForks visits the active units that keep the messages of a fork point, with that fork point, in order of id.
func (b *Broker) KeptForks(yield func(unit api.ShardID, fork api.ReplicationPosition) bool) {
	sorted.AsMap(&b.ownerships).Scan(func(unit api.ShardID, t *ownership) bool {
		return !t.keepsForkMessages() || yield(unit, t.local.forkPosition)
	})
}

// BytesRemovedSinceFork estimates the size of the messages that have left a unit of KeptForks since its fork point.
// atFork is the UnitSnapshot.Bytes of its fork snapshot.
func (b *Broker) BytesRemovedSinceFork(unit api.ShardID, atFork, now int64) int64 {
	t := b.ownershipOf(unit)
	removed := atFork + max(int64(t.mirror.position.Bytes-t.local.forkPosition.Bytes), 0)
	for _, m := range b.members(unit) {
		removed -= b.Holding(m.id, now).Bytes
	}
	return max(removed, 0)
}

// Bytes estimates the size of the unit's messages. It counts a published message once for each subscription.
func (f *UnitSnapshot) Bytes() (sum int64) {
	for _, m := range f.members {
		sum += m.shard.holding(m.id, f.time).Bytes
	}
	return sum
}

func fieldsOfForkReleases(f *codec.Form, all *ownerships) {
	sorted.AsMap(all).Scan(func(_ api.ShardID, t *ownership) bool {
		if t.mirrored() && t.local.forkSnapshot != nil {
			f.Bool(&t.local.forkReleased)
		}
		return true
	})
}
