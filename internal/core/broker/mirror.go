package broker

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// mirrorState is the part of a mirrored placement unit's state that both sites keep. It is included in every UnitSnapshot, and the
// mirror updates it by applying the active unit's changes.
//
// Each site has one instance of the unit. The instance that serves requests is active. The other, its mirror, applies the active
// unit's changes (replicate.go). switch.go changes which instance is active. internal/site/DESIGN.md describes the whole protocol.
type mirrorState struct {
	// position names the unit's state, whichever set or site holds it. Its Number rises by one with each change, and its
	// FailoverEpoch with each forced failover. Number is 0 if the unit is not mirrored.
	position   api.ReplicationPosition
	mode       api.SiteMode
	lastSwitch api.SwitchID // the latest switchover or failover; a hand-over with this id or a lower one is ignored
	handedOver bool         // the latest change was a hand-over; a mirror that reaches such a state becomes active
	// degraded is true if the active unit acknowledges writes without waiting for the mirror, as asynchronous units do.
	degraded bool
	// inSyncSince is the number of the change that last cleared degraded. A mirror that has not reached this change may be missing
	// acknowledged writes.
	inSyncSince uint64
	// waitEndedAt is the number of the change that switched the mode away from api.SiteWait, and is reset to 0 once the mirror is
	// known to have that change. Until then the mirror may believe that it has every acknowledged write, so the active unit must
	// keep waiting for it.
	waitEndedAt uint64
	last        newestIDs
}

// newestIDs holds the id of the newest message that was first stored in a placement unit, for each of the last sets on which the
// unit was active. The most recent set comes first.
type newestIDs [4]api.MsgID

func (n *newestIDs) note(id api.MsgID) {
	i := slices.IndexFunc(n[:], func(old api.MsgID) bool { return old.Set() == id.Set() })
	if i < 0 {
		i = len(n) - 1
	}
	copy(n[1:i+1], n[:i])
	n[0] = id
}

func (n *newestIDs) list() []api.MsgID {
	return slices.DeleteFunc(slices.Clone(n[:]), func(id api.MsgID) bool { return id == 0 })
}

// localMirrorState is the part of a mirrored placement unit's state that is not sent to the other site. It is replicated within this
// set and is part of the set's snapshots, except for lastRound.
type localMirrorState struct {
	// offset is the active unit's time minus this set's time (roles Standby and Demoted). It is measured when a change arrives, so
	// the time computed from it can be late but never early.
	offset int64
	// handOverUnacked is true while a standby that has handed over does not know that the other site has received the hand-over. The
	// standby still sends its changes, and it may be the only holder of some, so a failover demotes it like an active unit.
	handOverUnacked bool
	// promised is the lowest position whose state the mirror still accepts. It never falls until the mirror becomes active, so a
	// delayed request from an earlier leader or an earlier failover epoch cannot move the mirror backwards.
	promised api.ReplicationPosition
	seed     uint64 // id of the seed that the mirror accepts; 0: none
	// staged is true once a seed has delivered data that is ahead of the mirror's state. The mirror then accepts no ordinary changes
	// until a seed has installed a new state.
	staged    bool
	demotedTo api.SwitchID // role Demoted: the failover that demoted the unit
	reported  bool         // role Demoted: the reconciliation report is written, so a seed may replace the state

	// forkSnapshot is the encoded UnitSnapshot from the moment of promotion, or nil if none is kept. The old site compares its state
	// with this fork point to write the reconciliation report.
	forkSnapshot []byte
	forkPosition api.ReplicationPosition // position at the fork point
	forkLast     newestIDs               // mirrorState.last at the fork point
	// forkReleased is true if the shards no longer keep the messages of the fork snapshot; see fork_messages.go.
	// Invariant: it is false if forkSnapshot is nil.
	forkReleased bool

	// lagPosition is how far the mirror had come when it fell behind, and lagSince is the time of the oldest change that it was
	// missing. The leader records them for later leaders; see api.MirrorRecordLag.
	lagPosition api.ReplicationPosition
	lagSince    int64

	lastRound uint64 // the round in which position.Number was last raised; not in snapshots
}

// Mirror is the state of a mirrored placement unit, as the set's leader needs it.
type Mirror struct {
	Unit         api.ShardID
	Role         Role
	Position     api.ReplicationPosition
	Mode         api.SiteMode
	Degraded     bool
	Ships        bool   // the latest change was made at this site, which therefore sends changes to the other
	WaitEndedAt  uint64 // if not 0, the unit must not degrade before its mirror has this change
	InSyncSince  uint64 // number of the change since which the unit is not degraded
	HasForkPoint bool
	LagPosition  api.ReplicationPosition
	LagSince     int64
}

// mirrored reports whether the unit is replicated between sites, in any role. t may be nil.
func (t *ownership) mirrored() bool {
	return t != nil && (t.mirror.position.Number != 0 || t.role == Uninitialized)
}

// belongsToOtherSite reports whether the unit's role here is Standby, Uninitialized or Demoted. t may be nil.
func (t *ownership) belongsToOtherSite() bool { return t != nil && t.role >= Standby }

// Mirror returns the state of the placement unit with this id, or of the unit that contains this shard. It returns false if the unit
// is not mirrored.
func (b *Broker) Mirror(id api.ShardID) (Mirror, bool) {
	t := b.ownershipOf(id)
	if !t.mirrored() {
		return Mirror{}, false
	}
	return Mirror{
		Unit: t.id, Role: t.role, Position: t.mirror.position, Mode: t.mirror.mode, Degraded: t.mirror.degraded, WaitEndedAt: t.mirror.waitEndedAt, InSyncSince: t.mirror.inSyncSince,
		Ships:        t.serves() || t.role == HandedOver || t.role == Standby && t.local.handOverUnacked,
		HasForkPoint: t.local.forkSnapshot != nil, LagPosition: t.local.lagPosition, LagSince: t.local.lagSince,
	}, true
}

// Mirrors visits the mirrored placement units whose ids are at least from, in order, until yield returns false.
func (b *Broker) Mirrors(from api.ShardID, yield func(api.ShardID) bool) {
	sorted.AsMap(&b.ownerships).Ascend(from, func(id api.ShardID, t *ownership) bool { return !t.mirrored() || yield(id) })
}

// ShardsOfUnit returns the ids of a placement unit's shards.
func (b *Broker) ShardsOfUnit(unit api.ShardID) (ids []api.ShardID) {
	for _, m := range b.members(unit) {
		ids = append(ids, m.id)
	}
	return ids
}

// OutdatedCopies reports whether the set keeps a state of some unit that does not follow the unit's deletions: for the reconciliation
// report of a forced failover, or during a relocation.
func (b *Broker) OutdatedCopies() (failover, relocation bool) {
	sorted.AsMap(&b.ownerships).Scan(func(_ api.ShardID, t *ownership) bool {
		failover = failover || t.role == Demoted || t.local.forkSnapshot != nil
		relocation = relocation || t.role == HandedOver || t.copying()
		return true
	})
	return failover, relocation
}

// HasOwnerships reports whether the set has any ownership record. If it has none, no unit is mirrored.
func (b *Broker) HasOwnerships() bool { return sorted.AsMap(&b.ownerships).Len() > 0 }

// Unreported counts the demoted placement units whose reconciliation report is not written yet.
func (b *Broker) Unreported() (n int) {
	b.demoted.Scan(func(unit api.ShardID) bool {
		if t, _ := sorted.AsMap(&b.ownerships).Get(unit); t != nil && t.role == Demoted && !t.local.reported {
			n++
		}
		return true
	})
	return n
}

// MirrorStatus returns the part of a placement unit's mirror status that the replicated state knows. The leader adds the rest.
func (b *Broker) MirrorStatus(unit api.ShardID) api.MirrorStatus {
	t, s := b.ownershipOf(unit), api.MirrorStatus{PlacementUnit: unit}
	if !t.mirrored() {
		return s
	}
	switch t.role {
	case Standby:
		s.Role = api.MirrorStandby
	case Uninitialized:
		s.Role = api.MirrorUninitialized
	case Demoted:
		s.Role, s.DemotedTo, s.Reported = api.MirrorDemoted, t.local.demotedTo, t.local.reported
	case Active, Shipping:
		s.Role = api.MirrorActive
	}
	s.Topic, s.Moving = b.topics[unit] != nil, t.role != Active && !t.belongsToOtherSite()
	s.Mode, s.Position, s.LastSwitch, s.LastIDs = t.mirror.mode, t.mirror.position, t.mirror.lastSwitch, t.mirror.last.list()
	s.WaitsForMirror = t.mirror.mode == api.SiteWait || t.mirror.waitEndedAt != 0
	s.Degraded, s.InSyncSince = t.mirror.degraded, t.mirror.inSyncSince
	if t.local.forkSnapshot != nil {
		s.ForkPoint, s.ForkLastIDs = new(t.local.forkPosition), t.local.forkLast.list()
	}
	return s
}

// ForkSnapshot returns the encoded UnitSnapshot from the moment at which the unit was promoted, or nil if none is kept. The caller
// must not modify it.
func (b *Broker) ForkSnapshot(unit api.ShardID) []byte {
	if t := b.ownershipOf(unit); t != nil {
		return t.local.forkSnapshot
	}
	return nil
}

// incrementChangeNumber raises the change number of a unit that is about to change, at most once per round. One log entry at the
// active unit becomes one change at the mirror, so both sites count alike.
func (b *Broker) incrementChangeNumber(t *ownership, out *Output) {
	if turn := b.round(); t.local.lastRound != turn {
		t.local.lastRound = turn
		t.mirror.position.Number++
		out.Mirrors = append(out.Mirrors, t.id)
	}
}

// countStored adds newly placed messages to the totals in a mirrored unit's replication position.
func (b *Broker) countStored(p *Placed) {
	if t := b.ownershipOf(p.Shard); t.mirrored() {
		t.mirror.position.Messages += uint64(p.N)
		t.mirror.position.Bytes += uint64(p.Bytes)
		if p.Index == 0 {
			t.mirror.position.Bytes += uint64(b.batch.BodyBytes(p.Slot, p.N))
		}
	}
}

// recordNewestID records the id of the last message that an operation has sent, prepared or published to a mirrored unit.
func (b *Broker) recordNewestID(t *ownership, op *command.Op) {
	if t.mirrored() && op.N > 0 {
		t.mirror.last.note(b.firstID(op) + api.MsgID(op.N-1))
	}
}

// createdAtOtherSite reports whether this set has nothing of a placement unit whose attributes name the other site as its home. Such
// a unit starts as an uninitialized mirror, so that a new queue is never active at both sites. That includes a topic without
// subscriptions that this set is moving.
func (b *Broker) createdAtOtherSite(unit api.ShardID, a *api.ShardAttributes) bool {
	if a.Site.Home == 0 || a.SiteOf(unit).Home == b.set.Site() || b.dropped.has(unit) {
		return false
	}
	return b.vacant(unit) || (b.level >= featureMirrorAbortsMove && b.vacantIn(Shipping, unit))
}

// vacant reports whether the set has no state of a placement unit. That includes a topic without subscriptions that is not mirrored,
// even if it has an ownership record or a deduplication shard.
func (b *Broker) vacant(unit api.ShardID) bool { return b.vacantIn(Active, unit) }

// vacantIn is like vacant, but expects this role in the unit's ownership record, if there is one.
func (b *Broker) vacantIn(role Role, unit api.ShardID) bool {
	t := b.ownershipOf(unit)
	return (t == nil || (t.id == unit && t.role == role && !t.mirrored())) && b.shards[unit] == nil && !b.hasSubscriptions(unit)
}

// createUninitialized creates the ownership record of a mirror that has no state yet. It keeps the relocation epoch of an earlier
// record, so that late relocation steps are still refused. It aborts a move in progress, because only an active unit can move.
func (b *Broker) createUninitialized(unit api.ShardID) *ownership {
	t := &ownership{id: unit, role: Uninitialized, epoch: 1, since: b.index}
	if old := b.ownershipOf(unit); old != nil {
		t.epoch, t.aborted = old.epoch, old.aborted || old.role == Shipping
	}
	sorted.AsMap(&b.ownerships).Set(unit, t)
	for _, m := range b.members(unit) { // at most a deduplication shard, which the seed or a promotion will remove
		m.shard.ownership = t
	}
	return t
}

// applySitePolicy starts or ends the mirroring of a placement unit, or changes its mode, to match the current attributes of its
// shards. A topic uses the strictest mode of its subscriptions. created says that the shard s is new.
func (b *Broker) applySitePolicy(id api.ShardID, s *shard, created bool, out *Output) {
	t := s.ownership
	if !t.mirrored() && s.Attributes().Site.Home == 0 {
		return
	}
	members, linked, mode, waiting := b.members(s.unit(id)), false, api.SiteAsync, uint64(0)
	for _, m := range members {
		p := m.shard.Attributes().Site
		linked, mode, waiting = linked || p.Home != 0, max(mode, p.Mode), waiting+m.shard.Heap()
	}
	if t == nil {
		t = b.createOwnership(s.unit(id))
	}
	switch w := &t.mirror; {
	case !linked && !t.belongsToOtherSite():
		b.dropForkPoint(t)
		t.mirror, t.local = mirrorState{}, localMirrorState{}
	case !t.mirrored(): // The messages that the unit already has exist only here, so only a new, synchronous unit starts in sync.
		*w = mirrorState{position: api.ReplicationPosition{Number: 1, Messages: waiting}, mode: mode, degraded: mode == api.SiteAsync || !created || len(members) > 1}
	// The mirror relies on api.SiteWait until it has received this change; see mirrorState.waitEndedAt.
	case w.mode == api.SiteWait && mode != api.SiteWait:
		w.mode = mode
		w.waitEndedAt = w.position.Number
	case w.mode == api.SiteAsync && mode != api.SiteAsync:
		w.mode = mode
		w.markInSync()
	default:
		w.mode = mode
	}
	out.Mirrors = append(out.Mirrors, t.id)
}

// markInSync ends the degraded state as of the current change.
func (w *mirrorState) markInSync() {
	if w.degraded {
		w.degraded, w.inSyncSince = false, w.position.Number
	}
}

// dropForkPoint discards the fork snapshot, and releases the messages that were kept on disk for it.
func (b *Broker) dropForkPoint(t *ownership) {
	if t.local.forkSnapshot == nil {
		return
	}
	t.local.forkSnapshot, t.local.forkPosition, t.local.forkLast = nil, api.ReplicationPosition{}, newestIDs{}
	t.local.forkReleased = false
	b.releaseKept(t)
}

func (w *mirrorState) fields(f *codec.Form) {
	command.ReplicationPosition(f, &w.position)
	codec.Uint(f, &w.mode)
	if w.mode > api.SiteWait {
		f.Fail()
	}
	codec.Uint(f, &w.lastSwitch)
	f.Bool(&w.handedOver)
	f.Bool(&w.degraded)
	codec.Uint(f, &w.inSyncSince)
	codec.Uint(f, &w.waitEndedAt)
	w.last.fields(f)
}

func (n *newestIDs) fields(f *codec.Form) {
	for i := range n {
		codec.Uint(f, &n[i])
	}
}

func (p *localMirrorState) fields(f *codec.Form) {
	codec.Varint(f, &p.offset)
	for _, flag := range []*bool{&p.handOverUnacked, &p.staged, &p.reported} {
		f.Bool(flag)
	}
	for _, mark := range []*api.ReplicationPosition{&p.promised, &p.forkPosition, &p.lagPosition} {
		command.ReplicationPosition(f, mark)
	}
	codec.Uint(f, &p.seed)
	codec.Uint(f, &p.demotedTo)
	codec.Int(f, &p.lagSince)
	p.forkLast.fields(f)
	f.Bytes(&p.forkSnapshot)
	if !f.Writes {
		p.forkSnapshot = append([]byte(nil), p.forkSnapshot...)
	}
}
