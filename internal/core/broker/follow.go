package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/meter"
	"github.com/opencmq/cmq/internal/core/queue"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// currentChange is the change whose operations are being applied: a change of a relocation's feed, or a change for a mirror. A
// change never spans log entries.
type currentChange struct {
	ownership *ownership // nil: the change was refused, and its operations are skipped
	left      int        // number of operations still to come
	time      int64      // the owner's time when it applied the change

	forMirror bool // the change is for a mirror; the next two fields are set only then
	header    command.MirrorHeader
	prevTime  int64 // the time of the mirror's previous change
}

// beginFeedChange applies a FeedHeader. The copy accepts the change if it is the next of the current feed, or the first of a later
// feed, which restarts seeding. Otherwise follow skips its operations. Duplicates, gaps and changes from an earlier feed therefore
// have no effect.
func (b *Broker) beginFeedChange(unit api.ShardID, c *command.FeedHeader) {
	b.current = currentChange{left: c.Ops, time: c.Time}
	t := b.ownershipOf(unit)
	if !t.copying() || t.id != unit || t.epoch != c.Epoch || t.since != c.Copy {
		return // a feed omits the messages that its own copy already had, so no other copy may use it
	}
	if t.feed.Before(c.Feed) && c.Number == 1 {
		t.role, t.feed, t.next = Seeding, c.Feed, 1
	}
	if t.feed == c.Feed && c.Number == t.next {
		t.next++
		b.current.ownership = t
		b.changesApplied++
	}
}

// follow applies one operation of a feed's change to a copy. If the operation is not valid here or the takeover's checksum differs,
// the copy has diverged. Its shards are dropped and it restarts as a new copy, whose new value of since makes it refuse the rest of
// the old feed.
func (b *Broker) follow(batch *command.Batch, op *command.Op, r *Result, out *Output) error {
	b.current.left--
	t, fits := b.current.ownership, false
	if t == nil {
		return nil
	}
	switch c := op.Call.(type) {
	case *command.Stage:
		fits = b.stage(t, op, c, out)
	case *command.StageShared:
		fits = stageShared(t, op, c, b.stage, out)
	case *command.Install:
		fits = b.install(t, c, out)
	case *command.SetDiscards:
		fits = t.role == Following && b.setDiscards(t, op.Shard, b.shards[op.Shard], c)
	case *command.TakeOver:
		fits = b.takeOver(t, c.Sum, out)
	default:
		fits = t.role == Following && b.belongsToUnit(t, op)
		if fits {
			t.time, b.following = b.current.time, t
			defer func() { b.following = nil }()
			return b.execute(batch, op, r, out)
		}
	}
	if !fits {
		for _, m := range b.members(t.id) {
			b.remove(m.id, m.shard, out)
		}
		*t, b.current.ownership = ownership{id: t.id, role: Seeding, epoch: t.epoch, since: b.index}, nil
		out.Diverged = append(out.Diverged, t.id)
	}
	if !t.copying() {
		b.current.ownership = nil
	}
	return nil
}

// round identifies the batch being applied or, for a copy or mirror, the change. A shard is settled once per round. Each settling
// processes a limited number of expired locks, so a copy must settle exactly as often as its owner to reach the same state.
func (b *Broker) round() uint64 {
	if b.following != nil {
		return 1<<63 | b.changesApplied
	}
	return b.index
}

// hashDeliveries adds to deliverySum which message got which handle and deadline, which a shard's counters do not show. It does so
// only while there is a copy or mirror to compare the sum with.
func (t *ownership) hashDeliveries(list []Delivery) {
	if t == nil || t.role == Active && !t.mirrored() {
		return
	}
	for _, d := range list {
		t.deliverySum = mix(mix(t.deliverySum, uint64(d.Lane), d.Seq), uint64(d.Handle), uint64(d.Deadline))
	}
}

// belongsToUnit reports whether an operation is of a kind that an owner sends to its copy or mirror, and affects only the unit t.
func (b *Broker) belongsToUnit(t *ownership, op *command.Op) bool {
	switch c := op.Call.(type) {
	case *api.Handover, *command.FeedHeader, *command.MirrorHeader, *api.RaiseLevel, *command.SetClock, *command.SetWallOffset,
		*api.Move, *command.Fold:
		return false
	case *api.Spread:
		return true // admits is checked for each share
	case *api.OpenShard:
		if b.shards[op.Shard] == nil {
			return c.Subscriber != nil && c.Subscriber.Topic == t.id || op.Shard == t.id && t.mirrored()
		}
	case *api.DropShard:
		return op.Shard != t.id && b.ownershipOf(op.Shard) == t
	}
	return b.ownershipOf(op.Shard) == t
}

// admits reports whether the current operation may change a unit. An operation of a replicated change may change only the copy or
// mirror that it is for. Any other operation may change only a unit that is served here.
func (b *Broker) admits(t *ownership) bool {
	if b.following != nil {
		return t == b.following
	}
	return t.serves()
}

// markShipped calls beginUnitChange and, if the unit has a copy or mirror, marks the operation's result so that ExtractChanges
// includes the operation.
func (b *Broker) markShipped(t *ownership, r *Result, out *Output) {
	if b.beginUnitChange(t, out) {
		r.Shipped = t.id
	}
}

// beginUnitChange must be called before an operation changes a unit. It raises the change number of a mirrored unit, and reports
// whether the operation must be sent to a copy or mirror. t may be nil.
func (b *Broker) beginUnitChange(t *ownership, out *Output) bool {
	if t.mirrored() {
		b.incrementChangeNumber(t, out)
	}
	return t != nil && b.following == nil && (t.role == Shipping || t.mirrored())
}

// shardOfCopy finds or creates a shard of a copy or mirror. It returns nil if the id belongs to another unit.
func (b *Broker) shardOfCopy(t *ownership, id api.ShardID) *shard {
	t.dropDecoded()
	if s := b.shards[id]; s != nil {
		if s.ownership != t {
			return nil
		}
		b.saveForSnapshot(id, s)
		return s
	}
	s := &shard{Shard: queue.New(id.Ordinal(), api.ShardAttributes{}), saved: b.writers}
	if id != t.id {
		s.sub = newSubscriber(&api.Subscriber{Topic: t.id})
		b.clearTombstone(id)
	}
	b.insert(id, s)
	return s
}

// clearTombstone forgets that a subscription's shard was dropped or has left this set, because the shard is returning with its
// topic.
func (b *Broker) clearTombstone(id api.ShardID) {
	sorted.AsMap(&b.ownerships).Delete(id)
	b.dropped.remove(id)
}

// stage stores the messages of a Stage operation that the copy does not have yet.
func (b *Broker) stage(t *ownership, op *command.Op, c *command.Stage, out *Output) bool {
	s := b.shardOfCopy(t, op.Shard)
	if s == nil {
		return false
	}
	t.role = Seeding
	held := s.PreparedCount()
	b.placeStaged(op, c, s.Stage, s.StagePrepared, out)
	b.preparedCount += s.PreparedCount() - held
	return true
}

// stageFunc is Broker.stage for a copy, and Broker.keepStaged for a mirror.
type stageFunc func(t *ownership, op *command.Op, c *command.Stage, out *Output) (fits bool)

// stageShared applies each run of a StageShared as a Stage of the slots that the run names. Several shards then refer
// to one stored body, as they do after a publish.
func stageShared(t *ownership, op *command.Op, c *command.StageShared, stage stageFunc, out *Output) bool {
	one := command.Stage{Runs: make([]command.Staged, 1)}
	var part command.Op
	for _, run := range c.Runs {
		one.Runs[0] = run.Staged
		part = command.Op{Shard: run.Shard, First: op.First + run.Slot, N: int(run.N)}
		if !stage(t, &part, &one, out) {
			return false
		}
	}
	return true
}

// placeStaged assigns positions to the staged messages that are new. note and notePrepared record the messages in the shard, and
// report which of them it already had.
func (b *Broker) placeStaged(op *command.Op, c *command.Stage, note func(lane int64, seq, n uint64) (had uint64), notePrepared func(queue.PreparedMessage) bool, out *Output) {
	slot := op.First
	for _, run := range c.Runs {
		if run.Lane == PreparedLane {
			h := queue.PreparedMessage{ID: api.MsgID(run.Seq), Index: b.index, Slot: slot, Sent: run.Sent}
			h.Bytes = b.preparedBytes(b.batch, slot, 1)
			if notePrepared(h) {
				b.relocated(op.Shard, PreparedLane, run.Seq, h.ID, out)
			}
		} else if had := note(run.Lane, run.Seq, uint64(run.N)); had < uint64(run.N) {
			b.placeCopies(Placed{Shard: op.Shard, Lane: run.Lane, Seq: run.Seq + had, Slot: slot + uint16(had), N: int(run.N) - int(had), Time: run.Sent}, out)
		}
		slot += run.N
	}
}

// placeCopies reports the positions that messages have received in a copy or mirror.
func (b *Broker) placeCopies(p Placed, out *Output) {
	out.Placed = append(out.Placed, p)
	for i := range p.N {
		id := p.id
		if id == 0 {
			id = b.batch.OriginalID(p.Slot + uint16(i))
		}
		b.relocated(p.Shard, p.Lane, p.Seq+uint64(i), id, out)
	}
}

// relocated emits the event that says where a copy has a message. A copy emits no other events, because the owner has emitted them.
func (b *Broker) relocated(shard api.ShardID, lane int64, seq uint64, id api.MsgID, out *Output) {
	if b.IsHistory(shard) {
		return
	}
	out.events.Shard, out.events.Epoch, out.events.By = shard, 0, ""
	out.events.Add(event.Event{Kind: event.Relocated, Lane: lane, Seq: seq, N: 1, ID: id})
}

// install collects the parts of a unit's state. With the last part, the state replaces the staged shards and the copy begins to
// follow.
func (b *Broker) install(t *ownership, c *command.Install, out *Output) bool {
	t.role = Seeding
	f, whole, ok := b.collect(t, c, out)
	if ok && whole {
		b.replace(t, Following, f, out)
	}
	return ok
}

// replace replaces the state and the shards of a unit with those of f, and sets its role.
func (b *Broker) replace(t *ownership, role Role, f *UnitSnapshot, out *Output) {
	t.role, t.state, t.time, t.ownershipState, t.clock = role, nil, f.time, f.ownershipState, &f.clock
	for _, old := range b.members(t.id) {
		if _, stays := f.members.find(old.id); stays {
			b.unregister(old.id, old.shard)
		} else {
			b.remove(old.id, old.shard, out)
		}
	}
	for _, m := range f.members {
		m.shard.saved = b.writers
		b.insert(m.id, m.shard)
	}
}

// AddTakeOver adds the operations of the last change of a unit that this set has handed over. now is the set's time.
func (b *Broker) AddTakeOver(change *command.Builder, unit api.ShardID, now int64) {
	addCounts(change, b.members(unit), b.at(now))
	change.Add(command.Op{Shard: unit, Call: &command.TakeOver{Sum: b.SumOf(unit)}})
}

// takeOver makes a copy the owner, if its checksum equals sum, the old owner's checksum at the hand-over. The unit's clock continues
// from the time of the change, which is slightly in the past, so no lock or delay ends early.
func (b *Broker) takeOver(t *ownership, sum uint64, out *Output) bool {
	if t.role != Following || b.SumOf(t.id) != sum {
		return false
	}
	own := max(t.time, b.current.time)
	skew := own - b.time
	c := &unitClock{skew: skew, from: b.time, display: t.clock.display.with(own, b.display.Ahead()-skew), downtimes: t.clock.downtimes}
	*t = ownership{id: t.id, role: Active, epoch: t.epoch, since: b.index, ownershipState: t.ownershipState, clock: c}
	b.startServing(t, out)
	if t.mirrored() {
		out.Mirrors = append(out.Mirrors, t.id)
	}
	return true
}

// startServing resumes the shards of a unit that this set has begun to serve, and reports them in out.Arrived.
func (b *Broker) startServing(t *ownership, out *Output) {
	for _, m := range b.members(t.id) {
		b.saveForSnapshot(m.id, m.shard)
		b.resume(m.id, m.shard)
		out.Arrived = append(out.Arrived, m.id)
	}
}

// resume restarts the metering of a shard that was not served, and registers its background work.
func (b *Broker) resume(id api.ShardID, s *shard) {
	if s.meter != nil {
		s.meter.Resume(b.meters.hour, b.time, b.meters.begun+meter.HourMillis)
	}
	b.registerWork(id, s)
}

// Followed returns the progress of a relocation at its copy, and whether the copy has all changes of the feed below number. has is
// also true if the copy needs no more changes.
func (b *Broker) Followed(unit api.ShardID, epoch uint64, feed api.Feed, number uint64) (p api.Progress, has bool) {
	switch t := b.ownershipOf(unit); {
	case t == nil || t.epoch != epoch || t.aborted:
		return api.ProgressObsolete, true
	case t.copying():
		return api.ProgressReversible, t.feed == feed && t.next >= number
	}
	return api.ProgressCommitted, true
}

// Since returns the log index at which a unit came to this set or its copy was begun, or 0 if the unit has always been here.
func (b *Broker) Since(id api.ShardID) uint64 {
	if t := b.ownershipOf(id); t != nil {
		return t.since
	}
	return 0
}
