package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// relocationStep applies one step of a relocation, and returns the relocation's progress at this set in r.Number. Package relocate
// defines the order of the steps.
//
// Every step is idempotent and names its relocation by an epoch. A step of an earlier epoch, or of a relocation that was aborted
// here, changes nothing. The source's log thus decides the outcome: it applies either the abort or the seal or hand-over, whichever
// comes first, and refuses the other.
func (b *Broker) relocationStep(id api.ShardID, c *api.Handover, r *Result, out *Output) {
	t, err := b.ownershipForStep(id, c)
	r.Err = err
	if err != nil || c.Epoch < t.epoch || c.Epoch == t.epoch && t.aborted {
		return // r.Number is api.ProgressObsolete
	}
	p, mirrored := api.ProgressObsolete, t.mirrored()
	switch c.Step {
	case api.StepOpen:
		p, r.Err = b.openChild(t, c, out)
	case api.StepSeal:
		p, r.Err = b.seal(t, c.Epoch, out)
	case api.StepInherit:
		p, r.Err = b.inherit(t, c, out)
	case api.StepRetire:
		p = b.retire(t, c.Epoch, out)
	case api.StepPrepareCopy:
		p, r.Err = b.host(t, c.Epoch, out)
	case api.StepAllowExport:
		p, r.Err = t.startShipping(c.Epoch)
	case api.StepHandOver:
		p, r.Err = b.handOverToCopy(t, c.Epoch, out)
	case api.StepAbort:
		p = t.abort(c.Epoch)
	case api.StepCleanUp:
		p = b.leave(t, c.Epoch, out)
	}
	r.Number = uint64(p)
	if mirrored {
		out.Mirrors = append(out.Mirrors, id)
	}
	b.sum = mix(b.sum, uint64(t.role)|uint64(t.inherited)<<8, t.epoch)
}

// ownershipForStep returns the ownership record that a step applies to. If the unit has none, it creates one: as Active for a unit
// that is here, or as Gone for a unit that the step may bring here.
func (b *Broker) ownershipForStep(id api.ShardID, c *api.Handover) (*ownership, *api.Error) {
	switch s := b.shards[id]; {
	case b.level < featureRelocation:
		return nil, api.ErrUpgradePending
	case b.dropped.has(id):
		return nil, api.ErrQueueNotExist
	case s != nil && (s.sub != nil || c.Topic):
		return nil, api.ErrParameters
	}
	if t, ok := sorted.AsMap(&b.ownerships).Get(id); ok {
		return t, nil
	}
	absent, comes := b.Role(id) == Absent, c.Step == api.StepOpen || c.Step == api.StepPrepareCopy || c.Step == api.StepCleanUp
	if absent && !comes && !c.Topic {
		return nil, api.ErrQueueNotExist
	}
	t := b.createOwnership(id)
	if absent && comes {
		t.role, t.time = Gone, b.time
	}
	return t, nil
}

// createOwnership creates the record for a unit that this set has so far owned implicitly, without one.
func (b *Broker) createOwnership(unit api.ShardID) *ownership {
	t := &ownership{id: unit, role: Active, epoch: 1}
	sorted.AsMap(&b.ownerships).Set(unit, t)
	for _, m := range b.members(unit) {
		m.shard.ownership = t
	}
	return t
}

// enter records that the relocation with this epoch has reached the unit.
func (t *ownership) enter(epoch uint64) { t.epoch, t.aborted, t.newChild = epoch, false, false }

// passed reports whether the relocation has passed its point of no return at this set, its source.
func (t *ownership) passed(epoch uint64) bool {
	return t.epoch == epoch && (t.role == HandedOver || t.role == Gone || t.layout == epoch)
}

// startShipping allows the unit to be copied. The unit keeps serving, and the step can still be aborted. A unit with a fork snapshot
// cannot move, because that snapshot is local state which a copy would not get.
func (t *ownership) startShipping(epoch uint64) (api.Progress, *api.Error) {
	switch {
	case t.passed(epoch):
		return api.ProgressCommitted, nil
	case t.belongsToOtherSite():
		return 0, api.ErrRelocation("it is active at the other site; switch it here first")
	case t.local.forkSnapshot != nil:
		return 0, api.ErrRelocation("it was promoted by a forced failover, and the other site has not returned yet")
	case !t.serves():
		return 0, api.ErrMoved
	}
	t.enter(epoch)
	t.role = Shipping
	return api.ProgressReversible, nil
}

// handOverToCopy ends this set's ownership of the unit and stops the unit's clock. It is the point of no return of a move by
// copying: no operation and no timer gives the unit back. The copy takes over only after it has applied every change up to this one,
// so the unit never has two owners.
func (b *Broker) handOverToCopy(t *ownership, epoch uint64, out *Output) (api.Progress, *api.Error) {
	switch {
	case t.passed(epoch):
		return api.ProgressCommitted, nil
	case t.role != Shipping || t.epoch != epoch:
		return 0, api.ErrParameters
	}
	b.suspend(t, out)
	t.role, t.time = HandedOver, t.at(b.time)
	return api.ProgressCommitted, nil
}

// suspend ends the metering and the background work of a unit's shards, because this set is about to stop serving the unit.
func (b *Broker) suspend(t *ownership, out *Output) {
	for _, m := range b.members(t.id) {
		b.saveForSnapshot(m.id, m.shard)
		b.endMeter(m.id, m.shard)
		b.withTransfers.Delete(m.id)
		out.Departed = append(out.Departed, m.id)
	}
}

// abort gives up the relocation, unless it has passed its point of no return. Afterwards relocationStep refuses all steps of this
// epoch.
func (t *ownership) abort(epoch uint64) api.Progress {
	if t.passed(epoch) {
		return api.ProgressCommitted
	}
	t.enter(epoch)
	if t.role == Shipping {
		t.role = Active
	}
	t.aborted = true
	return api.ProgressObsolete
}

// host prepares this set to receive a copy of the unit, and drops anything that an earlier relocation left here.
func (b *Broker) host(t *ownership, epoch uint64, out *Output) (api.Progress, *api.Error) {
	switch {
	case t.epoch == epoch && t.copying():
		return api.ProgressReversible, nil
	case t.epoch == epoch:
		return api.ProgressCommitted, nil
	case t.serves() || t.belongsToOtherSite():
		return 0, api.ErrParameters // there would be two owners
	}
	b.vacate(t, out)
	*t = ownership{id: t.id, role: Seeding, epoch: epoch, since: b.index}
	return api.ProgressReversible, nil
}

// leave drops a unit that has handed over, or that was created for a relocation which was then aborted. It never drops a unit that
// is served or belongs to the other site, except a new child shard of this relocation, which has never been active.
func (b *Broker) leave(t *ownership, epoch uint64, out *Output) api.Progress {
	if t.belongsToOtherSite() || t.serves() && !(t.newChild && t.epoch == epoch) {
		return api.ProgressObsolete
	}
	passed := t.passed(epoch)
	b.vacate(t, out)
	t.epoch, t.aborted = epoch, !passed
	if passed {
		return api.ProgressCommitted
	}
	return api.ProgressObsolete
}

// vacate drops the shards of a unit and leaves a record with the role Gone. Unlike a dropped shard, the unit may return later.
func (b *Broker) vacate(t *ownership, out *Output) {
	if s := b.shards[t.id]; s != nil && t.id.IsSpare() { // see succeedsRetired
		t.floor = max(t.floor, s.Attributes().SpareFloor)
	}
	for _, m := range b.members(t.id) {
		b.remove(m.id, m.shard, out)
		if m.id != t.id {
			sorted.AsMap(&b.ownerships).Set(m.id, &ownership{id: m.id, role: Gone, time: b.time})
		}
		out.Departed = append(out.Departed, m.id)
	}
	*t = ownership{id: t.id, role: Gone, epoch: t.epoch, floor: t.floor, time: b.time}
}

// Floor returns a value at or above all counters of a retired shard.
func (b *Broker) Floor(id api.ShardID) uint64 {
	if t := b.ownershipOf(id); t != nil {
		return t.floor
	}
	return 0
}

// Begun reports whether the relocation with this epoch has reached the unit on this set.
func (b *Broker) Begun(unit api.ShardID, epoch uint64) bool {
	t := b.ownershipOf(unit)
	return t != nil && t.epoch == epoch
}
