package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/queue"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// open creates a shard, unless it exists or has existed. A copy, a mirror and a call with Reopen may recreate a subscription's shard.
func (b *Broker) open(id api.ShardID, c *api.OpenShard) *api.Error {
	unit := id
	if c.Subscriber != nil {
		unit = c.Subscriber.Topic
	}
	t := b.ownershipOf(unit)
	switch {
	case b.shards[id] != nil:
		return nil
	case b.createdAtOtherSite(unit, &c.Attributes):
		return b.createUninitialized(unit).notServedError()
	case t.succeedsRetired(c): // aborted makes it ignore late steps of the retirement
		*t = ownership{id: id, role: Active, epoch: t.epoch, aborted: true, since: b.index}
	case !b.admits(t):
		return t.notServedError()
	case id != unit && id == historyShardOf(unit) && b.dropped.has(unit):
		return api.ErrQueueNotExist
	case id != unit && (b.following != nil || id == historyShardOf(unit)): // a later history has the same id
		b.clearTombstone(id)
	case c.Reopen && id != unit && b.dropped.has(id) && !b.dropped.has(unit):
		b.clearTombstone(id)
	// a unit that was promoted while uninitialized has an ownership record but no shard
	case b.dropped.has(id) || b.ownershipOf(id) != nil && !b.ownershipOf(id).mirrored():
		return b.WhyNotServed(id)
	}
	b.insert(id, b.newShard(id, c, t))
	return nil
}

// newShard returns an empty shard for the placement unit t, which may be nil.
func (b *Broker) newShard(id api.ShardID, c *api.OpenShard, t *ownership) *shard {
	floor := t.epochBase()
	// A subscription's shard may have existed before, here or at the other site, and its queue would discard transfers that repeated
	// earlier numbers. After an unlink the topic has no failover epoch, but the upper half of the version is above every epoch so far
	// (see meta.epochBaseVersion). The rule leaves out mirrored topics, because the mirror may have a lower level.
	unlinked := c.Subscriber != nil && !t.mirrored() && b.level >= featureReopenedSubscriptions
	if nextEpoch := c.Version >> 32; (c.Reopen || unlinked) && nextEpoch > 0 {
		floor = max(floor, nextEpoch<<failoverEpochBits-minAdvance)
	}
	first := floor
	if id.IsSpare() {
		first = max(floor, c.Attributes.SpareFloor)
	}
	s := &shard{Shard: queue.NewAtFloor(id.Ordinal(), c.Attributes, first), version: c.Version, sub: newSubscriber(c.Subscriber), saved: b.writers}
	if floor != 0 {
		s.AdvanceToEpochBase(floor)
	}
	if c.SkipTransfers != 0 {
		s.AdvanceTransferNumbers(floor + c.SkipTransfers)
	}
	return s
}

// insert adds a shard to the broker's maps and derived lists.
func (b *Broker) insert(id api.ShardID, s *shard) {
	b.shards[id] = s
	b.memory.set(id, s.unit(id), s.Memory())
	b.specDigest += s.specSum(id)
	b.order.Insert(id)
	b.subscribe(id, s)
	b.preparedCount += s.PreparedCount()
	if s.HasJob() {
		b.jobs.Insert(id)
	}
	s.ownership, _ = sorted.AsMap(&b.ownerships).Get(s.unit(id))
	if s.ownership != nil {
		s.DivideLimit(s.ownership.hashRange.Count)
	}
	if s.ownership.serves() {
		b.registerWork(id, s)
	}
}

// registerWork adds a served shard to the lists of background work: dead messages and meters.
func (b *Broker) registerWork(id api.ShardID, s *shard) {
	b.setHasTransfers(id, s.TransferCount() > 0)
	if s.meter != nil {
		b.meters.open.Insert(id)
	}
}

// adjust changes the shard's attributes and, for a subscription, its filter, if the version is newer.
func (b *Broker) adjust(id api.ShardID, s *shard, to *api.SetShard) {
	if to.Version <= s.version {
		return
	}
	before := s.specSum(id)
	s.version = to.Version
	s.changeFilter(id, to.Subscriber)
	if s.forwards() {
		s.Adjust(to.Attributes)
	} else {
		s.Set(to.Attributes)
	}
	s.parsePolicy()
	b.closeReplay(s)
	b.specDigest += s.specSum(id) - before
}

// drop deletes a shard or a topic and leaves a tombstone for its id, even if it never existed. A placement unit is dropped in any
// role, but a single subscription only where its topic is served.
func (b *Broker) drop(id api.ShardID, r *Result, out *Output) {
	s := b.shards[id]
	if s != nil && s.sub != nil {
		if !b.admits(s.ownership) {
			r.Err = s.ownership.notServedError()
			return
		}
		b.markShipped(s.ownership, r, out)
	}
	// A mirror may apply the drop of a subscription before its site's metadata has the deletion. A forced failover then keeps the
	// subscription, and must be able to open its shard again. So the mirror keeps no tombstone, as if it had been seeded after the drop.
	mayReopen := s != nil && s.sub != nil && b.following.mirrored() && b.level >= featureReopenedSubscriptions
	if !mayReopen {
		b.dropped.add(id)
	}
	if b.ownershipOf(id).mirrored() {
		out.DroppedMirrored = append(out.DroppedMirrored, id)
		for _, m := range b.members(id) {
			out.DroppedMirrored = append(out.DroppedMirrored, m.id)
		}
	}
	t, hasOwnership := sorted.AsMap(&b.ownerships).Delete(id)
	if t.mirrored() {
		out.Mirrors = append(out.Mirrors, id)
	}
	if hasOwnership || s != nil {
		for _, m := range b.members(id) {
			b.discardAll(m.id, m.shard, out)
			b.remove(m.id, m.shard, out)
		}
	}
	for _, hidden := range []api.ShardID{dedupShardOf(id), historyShardOf(id)} {
		if i, found := b.topics[id].list().find(hidden); found {
			b.remove(hidden, b.topics[id].all[i].shard, out)
		}
	}
}

// remove deletes a shard with its messages.
func (b *Broker) remove(id api.ShardID, s *shard, out *Output) {
	b.saveForSnapshot(id, s)
	b.endMeter(id, s)
	b.unregister(id, s)
	out.Dropped = append(out.Dropped, id)
}

// unregister undoes insert.
func (b *Broker) unregister(id api.ShardID, s *shard) {
	b.preparedCount -= s.PreparedCount()
	b.specDigest -= s.specSum(id)
	delete(b.shards, id)
	b.memory.set(id, s.unit(id), queue.Memory{})
	b.unsubscribe(id, s)
	b.order.Delete(id)
	b.withTransfers.Delete(id)
	b.jobs.Delete(id)
}
