package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// beginMirrorChange applies a MirrorHeader. It decides whether the mirror accepts the operations that follow; if not, replicate
// skips them. The decision uses only replicated state, so requests may be repeated, reordered or sent by a former leader without
// harm.
//
//   - A change of a seed is accepted only if it belongs to the current seed, is the next in order, and is not for a state before the
//     promised position.
//   - An ordinary change is accepted only by a replicating standby, in the same failover epoch, and only if it has the next number.
//
// For PurposeBeginSeed and PurposeReplace, the result's Number is the id of the new seed, or 0 if the seed was refused.
func (b *Broker) beginMirrorChange(unit api.ShardID, c *command.MirrorHeader, r *Result, out *Output) {
	b.current = currentChange{left: c.Ops, time: c.Time, forMirror: true, header: *c}
	if c.Purpose.BeginsSeed() {
		r.Number = b.beginSeed(unit, c, out)
		return
	}
	t := b.ownershipOf(unit)
	if !t.belongsToOtherSite() || t.id != unit {
		return
	}
	switch p := &t.local; {
	case c.Purpose == command.PurposeSeed && p.seed != 0 && c.Seed == p.seed && c.Number == t.next && !c.Position.Before(p.promised):
		t.next, p.staged, p.promised = t.next+1, true, c.Position
	case c.Purpose == command.PurposeReplicate && t.replicating() && c.Position.FailoverEpoch == t.mirror.position.FailoverEpoch && t.expects(c.Position.Number):
		p.seed, p.handOverUnacked, t.mirror.handedOver = 0, false, false
	default:
		return
	}
	b.current.ownership, b.current.prevTime = t, t.time
	b.changesApplied++
}

// expects reports whether number is that of the mirror's next change. Duplicates and gaps are both refused.
func (t *ownership) expects(number uint64) bool {
	has := t.mirror.position.Number
	return number == has+1
}

// replicating reports whether the mirror accepts ordinary changes: it is a standby, no seed has delivered data, and it knows of no
// later failover epoch.
func (t *ownership) replicating() bool {
	return t.role == Standby && !t.local.staged && t.local.promised.FailoverEpoch <= t.mirror.position.FailoverEpoch
}

// beginSeed begins a seed and returns its id, or 0 if the seed is refused. Any earlier seed ends. A seed of a later failover epoch
// first demotes the unit.
//
// The seed is refused if the unit is still active here, if it is demoted and its reconciliation report is not written, or if the
// seed's state is older than the mirror's state or promised position. The mirror's state stays intact, and can be promoted, until
// installSeed replaces it. The exception is PurposeReplace at a demoted unit, which drops the state first.
func (b *Broker) beginSeed(unit api.ShardID, c *command.MirrorHeader, out *Output) (seed uint64) {
	if c.Position.FailoverEpoch != 0 { // a unit that this site deleted after the fork point still exists at the new active site
		b.dropped.remove(unit)
	}
	t := b.ownershipOf(unit)
	if b.vacant(unit) && !b.dropped.has(unit) {
		t = b.createUninitialized(unit)
	}
	if !t.mirrored() || t.id != unit || t.role != Active && !t.belongsToOtherSite() {
		return 0
	}
	b.demote(t, c.Position.FailoverEpoch, out)
	if !t.belongsToOtherSite() || t.role == Demoted && !t.local.reported || c.Position.Before(t.local.promised) || c.Position.Before(t.mirror.position) {
		return 0
	}
	if c.Purpose == command.PurposeReplace && t.role == Demoted {
		b.wipe(t, out)
	}
	t.dropDecoded()
	t.local.promised, t.local.seed, t.next, t.state = c.Position, b.index<<20+uint64(len(out.Results)), 1, nil
	return t.local.seed
}

// wipe drops a mirror's state and messages and makes it uninitialized. It keeps the promised position, so that stale seeds are still
// refused.
func (b *Broker) wipe(t *ownership, out *Output) {
	for _, m := range b.members(t.id) {
		b.remove(m.id, m.shard, out)
	}
	*t = ownership{id: t.id, role: Uninitialized, epoch: t.epoch, aborted: t.aborted, since: b.index, local: localMirrorState{promised: t.local.promised}}
	out.Mirrors = append(out.Mirrors, t.id)
}

// replicate applies one operation of a change to a mirror, with the same code and at the same unit time as at the active site. After
// the last operation of an ordinary change it compares the mirror's checksum with the active unit's.
//
// If the checksums differ or an operation is not valid here, the mirror has diverged. It is wiped, so that nothing can promote the
// wrong state, and the active site seeds it again.
func (b *Broker) replicate(batch *command.Batch, op *command.Op, r *Result, out *Output) (err error) {
	b.current.left--
	t, fits := b.current.ownership, false
	if t == nil {
		return nil
	}
	seeds := b.current.header.Purpose == command.PurposeSeed
	switch c := op.Call.(type) {
	case *command.Stage:
		fits = seeds && b.keepStaged(t, op, c, out)
	case *command.StageShared:
		fits = seeds && stageShared(t, op, c, b.keepStaged, out)
	case *command.SetDiscards:
		fits = seeds && b.setDiscards(t, op.Shard, b.shardOfCopy(t, op.Shard), c)
	case *command.Install:
		fits = seeds && b.installSeed(t, c, out)
	default:
		fits = !seeds && b.belongsToUnit(t, op)
		if fits {
			t.time, b.following = b.current.time, t
			err = b.execute(batch, op, r, out)
			b.following = nil
		}
	}
	if fits && !seeds && b.current.left == 0 {
		t.mirror.position = b.current.header.Position
		fits = b.SumOf(t.id) == b.current.header.Sum
		if fits {
			b.finishMirrorChange(t, out)
		}
	}
	if !fits {
		b.wipe(t, out)
		b.current.ownership, out.Diverged = nil, append(out.Diverged, t.id)
	}
	return err
}

// finishMirrorChange runs when a mirror has reached a new position. It records the sender's clock and downtime. If the change was
// the sender's hand-over, it makes the mirror active.
func (b *Broker) finishMirrorChange(t *ownership, out *Output) {
	from := b.current.header.SenderClock
	t.local.offset, b.current.ownership = from.Now-b.time, nil
	if away := t.clock.downtimes; away.end() <= from.DowntimeFrom {
		// If there were several downtimes since the previous change, the mirror learns only when the last but one ended. It treats
		// all the time until then as downtime, so that no message expires early.
		if longer := away.with(max(b.current.prevTime, away.end()), from.PrevDowntimeEnd).with(from.DowntimeFrom, from.DowntimeUntil); len(longer) > 0 {
			t.clock = &unitClock{display: t.clock.display, downtimes: longer}
		}
	}
	if t.mirror.handedOver {
		b.activate(t, from.Now-t.time, out)
	}
}

// keepStaged stores the messages of a seed that the mirror does not have yet. They are kept beside the mirror's state, which does
// not change.
func (b *Broker) keepStaged(t *ownership, op *command.Op, c *command.Stage, out *Output) bool {
	s := b.shardOfCopy(t, op.Shard)
	if s == nil {
		return false
	}
	b.placeStaged(op, c, s.Keep, s.KeepPrepared, out)
	return true
}

// installSeed collects the parts of a seed's state. With the last part, it replaces the mirror's state in one step and makes the
// mirror a standby. It returns false if the state is invalid or is not at the announced position.
func (b *Broker) installSeed(t *ownership, c *command.Install, out *Output) bool {
	f, whole, ok := b.collect(t, c, out)
	if !ok || !whole {
		return ok
	}
	if f.mirror.position != b.current.header.Position {
		return false
	}
	t.local = localMirrorState{promised: f.mirror.position}
	if b.level >= featureLastingCounts {
		for _, m := range f.members { // the encoded state has no counts
			old := b.shards[m.id]
			m.shard.discards = old.discards
			m.shard.setFiltered(old.filtered())
		}
	}
	b.replace(t, Standby, f, out)
	b.finishMirrorChange(t, out)
	out.Mirrors = append(out.Mirrors, t.id)
	return true
}

// SenderClock returns the clock of a unit that sends changes, at the set's time now.
func (b *Broker) SenderClock(unit api.ShardID, now int64) command.SenderClock {
	t := b.ownershipOf(unit)
	s := command.SenderClock{Now: b.at(now) + t.skew()}
	if t.belongsToOtherSite() {
		s.Now = b.at(now) + t.local.offset
	}
	if away := b.DowntimesOf(unit, b.time); len(away) > 0 {
		s.DowntimeFrom, s.DowntimeUntil, s.PrevDowntimeEnd = away[len(away)-1].From, away.end(), away[:len(away)-1].end()
	}
	return s
}

// Ack returns the state of this set's instance of a placement unit, as the answer to a change batch.
func (b *Broker) Ack(unit api.ShardID) command.Ack {
	t := b.ownershipOf(unit)
	switch {
	case b.vacant(unit):
		return command.Ack{State: command.AckAbsent}
	case !t.mirrored() || t.id != unit || t.role == HandedOver || t.copying():
		return command.Ack{}
	}
	r := command.Ack{State: command.AckNeedsSeed, Position: t.mirror.position, Seed: t.local.seed, Next: t.next}
	switch {
	case t.serves():
		r.State = command.AckActive
	case t.replicating():
		r.State = command.AckReplicating
	case t.role == Demoted:
		r.Position.FailoverEpoch, r.Position.Number = 0, 0
		if !t.local.reported { // its position belongs to an abandoned history
			r.State = command.AckUnreported
		}
	}
	return r
}
