package broker

import (
	"github.com/opencmq/cmq/internal/api"
)

// mirrorStep applies one step of a switchover or failover, or the leader's decision to wait or not to wait for the mirror. A
// hand-over, promotion or demotion names its switch, so it changes nothing if it is repeated or arrives late.
//
// A hand-over and a change between degraded and in sync are changes of the unit (markShipped): the mirror applies them too, in order
// with all other changes. The other steps affect only this site.
func (b *Broker) mirrorStep(unit api.ShardID, c *api.MirrorControl, r *Result, out *Output) {
	t, err := b.ownershipForMirrorStep(unit, c)
	r.Err = err
	if t == nil {
		return
	}
	switch w := &t.mirror; c.Step {
	case api.MirrorHandOver:
		if b.admits(t) && c.SwitchID > w.lastSwitch {
			b.markShipped(t, r, out)
			b.handOverToMirror(t, c.SwitchID, out)
		}
	case api.MirrorPromote:
		b.promote(t, c, out)
	case api.MirrorDemote:
		b.demote(t, c.SwitchID, out)
	case api.MirrorReported:
		t.local.reported = t.local.reported || t.role == Demoted && t.local.demotedTo == c.SwitchID
		if t.local.reported {
			b.demoted.Delete(t.id)
		}
	case api.MirrorDegrade, api.MirrorForceDegrade:
		if b.admits(t) && (c.Step == api.MirrorForceDegrade || w.mode != api.SiteWait) {
			b.markShipped(t, r, out)
			w.degraded = true
		}
	case api.MirrorInSync:
		if b.admits(t) && w.mode != api.SiteAsync {
			b.markShipped(t, r, out)
			w.markInSync()
		}
	case api.MirrorRecordLag:
		t.local.lagPosition, t.local.lagSince = c.Position, c.OldestMissing
	case api.MirrorDropForkPoint:
		b.mirrorReached(t, c.Position)
	case api.MirrorReleaseForkMessages:
		b.releaseForkMessages(t, c.Position)
	}
	out.Mirrors = append(out.Mirrors, t.id)
	b.sum = mix(mix(b.sum, uint64(t.role), uint64(t.mirror.position.FailoverEpoch)), t.mirror.position.Number, uint64(t.mirror.lastSwitch))
}

// ownershipForMirrorStep returns the ownership record that a step applies to, or nil if there is nothing to do. A unit that is being
// relocated refuses hand-over, promotion and demotion with api.ErrMoved.
func (b *Broker) ownershipForMirrorStep(unit api.ShardID, c *api.MirrorControl) (*ownership, *api.Error) {
	t := b.ownershipOf(unit)
	switches := c.Step == api.MirrorHandOver || c.Step == api.MirrorPromote || c.Step == api.MirrorDemote
	switch absent := b.vacant(unit); {
	case b.level < levelOfMirrorStep(c.Step):
		return nil, api.ErrUpgradePending
	case !c.Step.Logged() || t != nil && t.id != unit:
		return nil, api.ErrParameters
	case b.dropped.has(unit):
		return nil, api.ErrQueueNotExist
	case absent && c.Step == api.MirrorPromote:
		return b.createUninitialized(unit), nil
	case absent && c.Step == api.MirrorHandOver && c.Topic && c.Home == b.set.Site(): // a topic without subscriptions
		if t == nil {
			t = b.createOwnership(unit)
		}
		t.mirror = mirrorState{position: api.ReplicationPosition{Number: 1}, degraded: true}
	case switches && t != nil && t.role != Active && !t.belongsToOtherSite():
		return nil, api.ErrMoved
	case !t.mirrored():
		return nil, nil
	}
	return t, nil
}

// handOverToMirror applies the hand-over of a switchover. It runs twice: at the active unit, which stops serving at once, and later
// at the mirror, which receives it as the last change and becomes active in finishMirrorChange.
//
// The old site has therefore stopped before the new site starts, and the new site has every change. Between the two moments neither
// site serves the unit.
func (b *Broker) handOverToMirror(t *ownership, order api.SwitchID, out *Output) {
	t.mirror.lastSwitch, t.mirror.handedOver = order, true
	if b.following == nil {
		b.dropForkPoint(t)
		b.deactivate(t, Standby, out)
		t.local.handOverUnacked = true
	}
}

// deactivate stops serving a unit and gives it the new role. The unit's clock stands still until a change from the other site sets
// it.
func (b *Broker) deactivate(t *ownership, role Role, out *Output) {
	stopped := &unitClock{display: b.DisplayClockOf(t.id), downtimes: b.DowntimesOf(t.id, b.time)}
	b.suspend(t, out)
	t.time, t.local.offset = t.at(b.time), t.skew()
	t.role, t.clock = role, stopped
}

// demote records that the other site has promoted the unit in the given failover epoch. It ignores an epoch that is not newer than
// those it knows. From then on the unit accepts no change or seed of an earlier epoch.
//
// An active unit, or a standby whose hand-over is not acknowledged, may have changes that the other site never received. It becomes
// Demoted, which preserves its state until the reconciliation report is written. Any other standby has no changes of its own, and
// only waits for a seed.
func (b *Broker) demote(t *ownership, failoverEpoch api.SwitchID, out *Output) {
	if failoverEpoch <= max(t.mirror.position.FailoverEpoch, t.local.promised.FailoverEpoch) {
		return
	}
	t.local.promised, t.local.seed = api.ReplicationPosition{FailoverEpoch: failoverEpoch}, 0
	switch {
	case t.role == Active:
		b.deactivate(t, Demoted, out)
	case t.role == Standby && t.local.handOverUnacked:
		t.role = Demoted
	default:
		return // a unit that is already demoted has not changed since, so there is nothing new to report
	}
	b.demoted.Insert(t.id)
	t.local.demotedTo, t.local.reported, t.local.handOverUnacked = failoverEpoch, false, false
	out.Mirrors = append(out.Mirrors, t.id)
}

// mirrorReached records that the other site has the unit's state at the position has. A position of another failover epoch is
// ignored. At a standby, this may acknowledge its hand-over. At the active unit, it shows that the other site has joined the current
// epoch, so the fork point is no longer needed.
func (b *Broker) mirrorReached(t *ownership, has api.ReplicationPosition) {
	if has.FailoverEpoch != t.mirror.position.FailoverEpoch {
		return
	}
	if t.belongsToOtherSite() {
		t.local.handOverUnacked = t.local.handOverUnacked && has.Number < t.mirror.position.Number
		return
	}
	b.dropForkPoint(t)
	if has.Number >= t.mirror.waitEndedAt {
		t.mirror.waitEndedAt = 0
	}
}

// Each failover epoch has its own range of message positions, receipt handles and transfer numbers, which begins at epoch <<
// failoverEpochBits. The old site may have kept counting after the fork point, and the ranges keep its numbers distinct from the new
// site's.
const (
	failoverEpochBits = 40
	// minAdvance is the smallest distance by which a promotion advances a shard's counters. It matters for a shard whose counters
	// have outgrown the range of their epoch.
	minAdvance = 1 << (failoverEpochBits - 1)
)

// epochBase returns the start of the counter range of the unit's failover epoch, where the counters of a new shard begin. t may be
// nil.
func (t *ownership) epochBase() uint64 {
	if t == nil {
		return 0
	}
	return uint64(t.mirror.position.FailoverEpoch) << failoverEpochBits
}

// promote applies a forced failover: it makes the unit active here, with the state that it has, in the new failover epoch
// c.SwitchID. It does not contact the other site. Package failover is responsible for making sure that the other site has stopped
// serving, or else sets OnlyIfSafe.
//
// The step is ignored if the unit is already in that epoch or a later one, or has learned of a later one (promised). The unit starts
// degraded, because its mirror has nothing of the new epoch.
//
// A unit that was not active records its fork point, and advances all its counters past those that the old site can have used. A
// unit that was already active has no fork point, and advances only its transfer numbers.
func (b *Broker) promote(t *ownership, c *api.MirrorControl, out *Output) {
	w := &t.mirror
	if c.SwitchID <= w.position.FailoverEpoch || c.SwitchID < t.local.promised.FailoverEpoch || c.OnlyIfSafe && t.promotionUnsafe() {
		return
	}
	forks := t.role != Active
	// In mode api.SiteWait, the old site transfers nothing before an in-sync mirror has all earlier changes, so dead letters keep their
	// numbers and arrive once. Outboxes also keep theirs, because the removal of a dead-letter policy does not change an outbox.
	renumbers := t.promotionUnsafe() && b.level >= featureRenumberOnFailover
	if forks {
		b.recordForkPoint(t, out)
	}
	w.position.FailoverEpoch, w.lastSwitch, w.degraded, w.waitEndedAt = c.SwitchID, max(w.lastSwitch, c.SwitchID), true, 0
	w.position.Number++
	if !forks {
		// The other site may have promoted its instance earlier, and sent transfers with the numbers of that epoch. A target would
		// discard this site's later transfers if they reused those numbers.
		for _, m := range b.members(t.id) {
			b.saveForSnapshot(m.id, m.shard)
			m.shard.AdvanceTransferNumbers(t.epochBase())
		}
		return
	}
	for _, m := range b.members(t.id) {
		m.shard.AdvanceToEpochBase(max(t.epochBase(), m.shard.HighestCounter()+minAdvance))
		if renumbers && !m.shard.forwards() {
			m.shard.RenumberDeadLetters()
		}
	}
	b.activate(t, max(c.Downtime.Milliseconds(), b.downtimeSinceLastChange(t)), out)
}

// downtimeSinceLastChange returns the milliseconds since this set's first downtime after the mirror's latest change, or 0 if there
// was none. The mirror could not have served in that time. If the clock was wrong when the set started, the result is longer than
// the time for which the other site has been silent.
func (b *Broker) downtimeSinceLastChange(t *ownership) int64 {
	changed := t.time - t.local.offset
	for _, a := range b.downtimes {
		if a.Until > changed {
			return b.time - max(a.From, changed)
		}
	}
	return 0
}

// promotionUnsafe reports whether a promotion could leave both sites acknowledging writes, if the other site is still running. It
// decides promotions with OnlyIfSafe.
//
//   - Promoting a mirror is safe only if it is a standby that is in sync in mode api.SiteWait. The other site then cannot
//     acknowledge a write without this mirror, which refuses changes of the old epoch once it is promoted. A standby whose hand-over
//     is not acknowledged is excluded, because it does not know the other site's state.
//   - Promoting an active unit makes it degraded. That is unsafe if the other site's mirror may believe that it is in sync in mode
//     api.SiteWait, because that site may then promote it under the first rule.
func (t *ownership) promotionUnsafe() bool {
	waits := t.mirror.mode == api.SiteWait && !t.mirror.degraded
	if t.role == Active {
		return waits || t.mirror.waitEndedAt != 0 && !t.mirror.degraded
	}
	return !waits || t.role != Standby || t.local.handOverUnacked
}

// recordForkPoint prepares a mirror for promotion. It drops the shards that only an unfinished seed has created, saves the state as
// the fork snapshot, and keeps the messages of that state on disk.
//
// An existing fork snapshot stays: the other site has not caught up since it was taken, so it is still the last state that both
// sites share.
func (b *Broker) recordForkPoint(t *ownership, out *Output) {
	for _, m := range b.members(t.id) {
		b.saveForSnapshot(m.id, m.shard)
		if t.role == Uninitialized || m.shard.stagedOnly() {
			b.remove(m.id, m.shard, out)
		}
	}
	if t.role == Uninitialized {
		t.time, t.local.offset, t.clock = b.time, 0, &unitClock{display: b.display}
	}
	if t.local.forkReleased { // an unfinished seed may have left messages, which no later step would release
		b.releaseKept(t)
	}
	if t.local.forkSnapshot != nil {
		return
	}
	t.local.forkSnapshot, t.local.forkPosition, t.local.forkLast = b.Freeze(t.id, b.time).Encode(), t.mirror.position, t.mirror.last
	for _, m := range b.members(t.id) {
		m.shard.KeepLive()
	}
}

// stagedOnly reports whether the shard was created to hold the messages of a seed, and has no state yet.
func (s *shard) stagedOnly() bool { return s.version == 0 && s.Attributes().Site.Home == 0 }

// activate makes a mirror the active unit. The unit's clock continues from the other site's, as estimated by offset, and never goes
// back, so no lock or delay ends early. No client could receive during the last unserved milliseconds; they are recorded as
// downtime, which does not count towards retention. Of the local state, only the fork point is kept.
func (b *Broker) activate(t *ownership, unserved int64, out *Output) {
	own := max(t.time, b.time+t.local.offset)
	skew, away := own-b.time, t.clock.downtimes
	from := max(own-unserved, away.end())
	t.clock = &unitClock{skew: skew, from: b.time, display: t.clock.display.with(own, b.display.Ahead()-skew), downtimes: away.with(max(from, 1), own)}
	t.dropDecoded()
	t.role, t.since, t.state, t.next, t.mirror.handedOver = Active, b.index, nil, 0, false
	t.local = localMirrorState{
		forkSnapshot: t.local.forkSnapshot, forkPosition: t.local.forkPosition, forkLast: t.local.forkLast,
		forkReleased: t.local.forkReleased,
	}
	b.startServing(t, out)
	out.Mirrors = append(out.Mirrors, t.id)
}
