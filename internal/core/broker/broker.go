package broker

import (
	"fmt"
	"slices"

	"github.com/tidwall/btree"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/mutant"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/meter"
	"github.com/opencmq/cmq/internal/core/queue"
)

// Options holds the settings of one replica. They must not influence the state, which is the same on all replicas.
type Options struct {
	Replica uint64 // number of the replica; only the mutant ApplyOrder uses it
}

// Broker is the replicated state of one data set.
//
// Invariants: index and time never decrease; a shard id is in at most one of shards and dropped.
type Broker struct {
	set     api.SetID
	options Options
	index   uint64 // of the last batch
	time    int64  // cluster time of the last batch, Unix milliseconds
	sum     uint64 // running hash of everything applied; see mix
	level   api.Level

	downtimes Downtimes
	display   DisplayClock

	shards         map[api.ShardID]*shard // for lookups
	order          btree.Set[api.ShardID] // the keys of shards, for ordered iteration
	dropped        dropped
	topics         map[api.ShardID]subscriptions // subscriptions by topic; derived from shards
	dead           btree.Set[api.ShardID]        // shards with messages to dead-letter or forward; derived from shards
	jobs           btree.Set[api.ShardID]        // shards that have a job, finished or not; derived from shards
	preparedCount  int64                         // prepared messages in all shards; derived from shards
	ownerships     ownerships
	meters         meters
	batch          *command.Batch // being applied
	caller         api.Caller     // of the operation being applied
	changesApplied uint64         // changes accepted by copies and mirrors; see round
	current        currentChange
	following      *ownership // the copy or mirror that the current operation is for; nil: an ordinary operation

	warm   [warmShards]api.ShardID // shards that keep spare memory for speed; 0: unused entry
	warmed int                     // index of the next entry of warm to reuse

	writer  *SnapshotWriter // the snapshot being written; nil: none
	writers uint64          // number of snapshots begun
	sizes   []uint32        // scratch buffer
	shares  []share         // scratch buffer
}

type shard struct {
	queue.Shard
	version   uint64       // of the attributes
	sub       *subscriber  // nil for a queue's shard
	arrivals  *[]arrival   // sorted; nil: none
	ownership *ownership   // of its placement unit; nil: the unit has no record
	adopts    bool         // it has received messages that keep their ids from another shard
	settled   uint64       // the round in which it was last settled; see Broker.round
	touched   uint64       // index of the last batch that listed it in Output.Touched
	warm      bool         // it is in Broker.warm
	meter     *meter.Meter // nil: nothing was counted in this hour or the one before
	saved     uint64       // number of the last snapshot that has the shard, or that began before the shard was created
}

// New returns the empty state of a set.
func New(set api.SetID, o Options) *Broker {
	return &Broker{set: set, options: o, level: api.FirstLevel, shards: make(map[api.ShardID]*shard), topics: make(map[api.ShardID]subscriptions)}
}

// Index is the raft index of the last batch applied.
func (b *Broker) Index() uint64 { return b.index }

// Time is the cluster time of the last batch applied, in Unix milliseconds.
func (b *Broker) Time() int64 { return b.time }

// Level returns the feature level in force. It determines how batches and snapshots are encoded, and by which rules operations are
// applied.
func (b *Broker) Level() api.Level { return b.level }

// ruleLevel returns the feature level whose rules apply to the current entry, which is the level in force.
func (b *Broker) ruleLevel() api.Level {
	if mutant.On(mutant.AppliesRulesAboveLevel) {
		return api.NewestLevel
	}
	return b.level
}

// Apply applies the operations of the batch at this Raft index. An error means that this program cannot apply the log. The replica
// must then stop, because skipping the batch would make it diverge from the others.
func (b *Broker) Apply(index uint64, batch command.Batch, out *Output) error {
	if index <= b.index {
		return fmt.Errorf("BUG: batch %d applied after batch %d", index, b.index)
	}
	out.reset()
	b.downtimes = b.Downtimes(batch.Time)
	b.index, b.time = index, max(b.time, batch.Time)
	if b.ruleLevel() >= api.FeatureTombstoneCleanup {
		if b.dropped.rotate(b.time) {
			b.forgetGone()
		}
	}
	b.batch, b.current = &batch, currentChange{}
	b.rollHour()
	if mutant.On(mutant.ServesAgainAfterTimeout) {
		b.resumeByTimer()
	}
	if mutant.On(mutant.ApplyOrder) && b.options.Replica%2 == 1 {
		return b.applyBackwards(batch, out)
	}
	op, it := command.Op{}, batch.Ops()
	for it.Next(&op) {
		if err := b.apply(&batch, &op, out); err != nil {
			return err
		}
	}
	b.updateSum(out)
	return nil
}

// applyBackwards implements the mutant ApplyOrder: it applies the operations in reverse order.
func (b *Broker) applyBackwards(batch command.Batch, out *Output) error {
	for i := range batch.Count {
		op, it := command.Op{}, batch.Ops()
		for range batch.Count - i {
			it.Next(&op)
		}
		if err := b.apply(&batch, &op, out); err != nil {
			return err
		}
	}
	slices.Reverse(out.Results)
	b.updateSum(out)
	return nil
}

// apply applies one operation and appends its result.
func (b *Broker) apply(batch *command.Batch, op *command.Op, out *Output) error {
	out.Results = append(out.Results, Result{Kind: op.Number(), Shard: op.Shard})
	r := &out.Results[len(out.Results)-1]
	b.caller = op.By
	if b.current.left > 0 && b.current.forMirror {
		return b.replicate(batch, op, r, out)
	}
	if b.current.left > 0 {
		return b.follow(batch, op, r, out)
	}
	return b.execute(batch, op, r, out)
}

func (b *Broker) execute(batch *command.Batch, op *command.Op, r *Result, out *Output) error {
	created := false
	switch c := op.Call.(type) {
	case *api.OpenShard:
		created = !b.Has(op.Shard)
		r.Err = b.open(op.Shard, c)
		if r.Err != nil {
			return nil
		}
	case *api.DropShard:
		b.drop(op.Shard, r, out)
		return nil
	case *api.Handover:
		b.relocationStep(op.Shard, c, r, out)
		return nil
	case *command.FeedHeader:
		b.beginFeedChange(op.Shard, c)
		return nil
	case *api.MirrorControl:
		b.mirrorStep(op.Shard, c, r, out)
		return nil
	case *command.MirrorHeader:
		b.beginMirrorChange(op.Shard, c, r, out)
		return nil
	case *command.Stage, *command.Install, *command.TakeOver:
		r.Err = api.ErrParameters
		return nil
	case *api.Publish:
		b.publish(op, c, r, out)
		return nil
	case *api.Spread:
		b.spread(op, c.Shares, r, out)
		return nil
	case *api.RaiseLevel:
		return b.raise(c.Level, r)
	case *command.SetClock:
		b.setClock(c.Ahead)
		return nil
	}
	s := b.shards[op.Shard]
	if forget, ok := op.Call.(*api.Forget); ok && op.Shard.Internal() && s == nil {
		b.forgetRecords(forget.Number)
		return nil
	}
	r.Err = b.refusal(op.Shard, s, op.Call)
	if r.Err != nil {
		return nil
	}
	b.markShipped(s.ownership, r, out)
	known := true
	b.touch(op.Shard, s, out, func() { known = b.change(s, batch, op, r, out) })
	b.countRequest(s, op.Call, r)
	// A subscription whose attributes do not have the site link yet may be opened again. That must not end the mirroring of its
	// topic.
	if kind := op.Call.Kind(); kind == api.KindSetShard || kind == api.KindOpenShard && (created || s.Attributes().Site.Home != 0) {
		b.applySitePolicy(op.Shard, s, created, out)
	}
	if !known {
		return fmt.Errorf("BUG: batch %d has a %T", b.index, op.Call)
	}
	return nil
}

// refusal returns the error with which the shard s refuses a call, or nil. s may be nil.
func (b *Broker) refusal(id api.ShardID, s *shard, call api.Call) *api.Error {
	switch {
	case s == nil:
		return b.WhyNotServed(id)
	case !b.admits(s.ownership):
		return s.ownership.notServedError()
	case s.ownership == nil:
		return nil
	}
	if kind := call.Kind(); (s.ownership.role == Shipping || s.ownership.mirrored()) && (kind == api.KindMove || kind == new(command.Fold).Kind()) {
		return api.ErrMustCopy // these calls refer to locations in this set's log, so a copy or mirror could not apply them
	}
	return s.ownership.refuses(call)
}

// raise puts a higher feature level in force for all later operations. A lower level is ignored, because data of the current level
// is already written.
func (b *Broker) raise(level api.Level, r *Result) error {
	if level > api.NewestLevel {
		return fmt.Errorf("it activates feature level %d, and this program supports levels up to %d: install a newer version of cmq", level, api.NewestLevel)
	}
	b.level = max(b.level, level)
	b.rollHour() // metering may begin with the next operation of this batch
	r.Number = uint64(b.level)
	return nil
}

// touch runs change on a shard, with the bookkeeping that every change needs. Before, it saves the shard for a running snapshot and
// settles it. Afterwards, it updates the meter and the broker's derived lists.
func (b *Broker) touch(id api.ShardID, s *shard, out *Output, change func()) {
	b.saveForSnapshot(id, s)
	hadDead := s.Dead() > 0
	if s.touched != b.index {
		s.touched = b.index
		out.Touched = append(out.Touched, id)
	}
	reported := len(out.events.Events)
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
	s.ownership.convertEventTimes(id, out.events.Events[reported:])
	if hasDead := s.Dead() > 0; hasDead != hadDead && s.ownership.serves() {
		b.setHasDead(id, hasDead)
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

// setHasDead adds a shard to the set of shards with dead messages, or removes it.
func (b *Broker) setHasDead(id api.ShardID, dead bool) {
	if dead {
		b.dead.Insert(id)
	} else {
		b.dead.Delete(id)
	}
}

// change applies an operation to an existing shard. It returns false if the kind of operation is unknown.
func (b *Broker) change(s *shard, batch *command.Batch, op *command.Op, r *Result, out *Output) bool {
	switch c := op.Call.(type) {
	case *api.OpenShard: // execute has already opened the shard
	case *api.Send:
		b.send(s, op, c, r, out)
	case *api.Receive:
		at := len(out.deliveries)
		if c.SQSRules {
			out.deliveries, r.Err = s.ReceiveBySQSRules(b.now(s, 0), c.Max, c.Lock.Milliseconds(), c.Attempt, out.deliveries)
		} else {
			out.deliveries, r.Err = s.Receive(b.ruleLevel(), b.now(s, 0), c.Max, c.Lock.Milliseconds(), out.deliveries)
		}
		r.Deliveries = out.deliveries[at:len(out.deliveries):len(out.deliveries)]
		s.ownership.hashDeliveries(r.Deliveries)
	case *api.Delete, *api.Release, *api.ChangeVisibility, *api.DeadLetterNow:
		b.applyToHandles(s, c, r, out)
	case *command.Rewind:
		r.Err = s.Rewind(c.To)
	case *api.Clear:
		s.Clear()
		out.Cleared = append(out.Cleared, op.Shard)
	case *command.Expire:
		s.Expire(c.Watermarks)
	case *api.SetShard:
		if c.Version > s.version {
			s.version = c.Version
			s.adjust(c)
		}
	case *api.Transfer:
		b.transfer(s, op, c, r, out)
	case *api.Move:
		b.move(s, op.Shard, c, r, out)
	case *api.Forget:
		s.Forget(c.Number)
	case *command.Fold:
		b.fold(s, op.Shard, c, r, out)
	case *command.StartJob, *command.SetJobState, *command.Pick, *command.Reclaim:
		b.job(s, op, r)
	case *api.Discard:
		b.discard(s, op.Shard, c, r, out)
	case *api.OpenSession:
		r.Number = s.OpenSession(c.ID)
	case *api.Prepare:
		b.prepare(s, batch, op, c, r, out)
	case *api.Decide:
		b.decide(s, op.Shard, c.Decisions, r, out)
	case *command.CorrectUsage:
		if s.meter != nil {
			s.meter.Correct(c.Out, c.First)
		}
	case *command.RecordQueries:
		at := len(out.queries)
		out.queries = s.RecordQueries(b.now(s, 0), c.IDs, out.queries)
		r.Queries = out.queries[at:len(out.queries):len(out.queries)]
	default:
		return false
	}
	return true
}

func (b *Broker) send(s *shard, op *command.Op, c *api.Send, r *Result, out *Output) {
	if c.Session.ID != 0 && b.repeated(s, c.Session, r) {
		b.recallStored(s, op, r, out)
		return
	}
	if room := s.Room(op.N); c.Joined && 0 < room && room < op.N {
		op = new(*op)
		op.N = room
	}
	if s.placesByKey(op) {
		r.Err = b.placeKeyed(s, op, c, r, out)
	} else {
		r.Err = b.placeSent(s, op, c, out)
	}
	if r.Err != nil {
		return
	}
	if c.Session.ID != 0 {
		sent := queue.Sent{Index: b.index, Slot: op.First, N: op.N}
		if id := b.firstID(op); b.following != nil {
			sent = queue.Sent{Set: id.Set(), Index: id.Index(), Slot: id.Slot(), N: op.N}
		}
		s.RecordRequest(c.Session, sent)
	}
	r.FirstSlot, r.N = op.First, op.N
	b.recordNewestID(s.ownership, op)
}

// placeSent gives positions to all messages of a send, or to none if the shard has no room for all.
func (b *Broker) placeSent(s *shard, op *command.Op, c *api.Send, out *Output) *api.Error {
	if len(c.Delays) > 0 && s.Room(op.N) < op.N {
		return api.ErrHeapFull
	}
	n := op.N // messages that get their positions together
	if len(c.Delays) > 0 {
		n = 1
	}
	for i := range max(1, len(c.Delays)) {
		lane, seq, err := s.Send(b.now(s, 0), c.DelayOf(i).Milliseconds(), n)
		if err != nil {
			return err
		}
		b.put(event.Sent, 0, Placed{Shard: op.Shard, Lane: lane, Seq: seq, Slot: op.First + uint16(i), N: n, due: lane}, out)
	}
	return nil
}

// firstID returns the id of the first message that an operation stores.
func (b *Broker) firstID(op *command.Op) api.MsgID {
	if op.N == 0 {
		return api.NewMsgID(b.set, b.index, op.First)
	}
	return b.idOf(op.First)
}

// idOf returns the id of the message in a slot. Ids come from this set's log position, except at a copy or mirror, where the
// messages carry their original ids.
func (b *Broker) idOf(slot uint16) api.MsgID {
	if b.following != nil {
		return b.batch.OriginalID(slot)
	}
	return api.NewMsgID(b.set, b.index, slot)
}

// repeated fills in r and returns true if a session's send must not be stored: it is a duplicate, or the shard cannot tell whether
// it is.
func (b *Broker) repeated(s *shard, of api.Session, r *Result) bool {
	answer, known, err := s.LookupRequest(of)
	r.Err = err
	r.Set, r.Index, r.FirstSlot, r.N = answer.Set, answer.Index, answer.Slot, answer.N
	return known || err != nil
}

// applyToHandles applies Delete, Release, ChangeVisibility and GiveUp. Each handle gets its own result.
func (b *Broker) applyToHandles(s *shard, call api.Call, r *Result, out *Output) {
	if _, gives := call.(*api.DeadLetterNow); gives && b.ruleLevel() < api.FeatureDeadLetterReason {
		r.Err = api.ErrUpgradePending
		return
	}
	at := len(out.errors)
	for i, h := range *api.HandlesIn(call) {
		err := (*api.Error)(nil)
		switch c := call.(type) {
		case *api.Delete:
			if len(c.Receipts) > 0 {
				err = s.DeleteByReceipt(h, c.Receipts[i])
			} else {
				err = s.Delete(h)
			}
		case *api.Release:
			err = s.Release(h)
		case *api.DeadLetterNow:
			err = s.GiveUp(h, c.Reason)
		case *api.ChangeVisibility:
			if len(c.Receipts) > 0 {
				err = s.ChangeVisibilityByReceipt(b.now(s, 0), c.Lock.Milliseconds(), h, c.Receipts[i])
			} else {
				err = s.ChangeVisibility(b.ruleLevel(), b.now(s, 0), c.Lock.Milliseconds(), h)
			}
		}
		out.errors = append(out.errors, err)
	}
	r.Errors = out.errors[at:len(out.errors):len(out.errors)]
}

// prepare stores prepared messages. Their bodies are stored like those of a send. They have no positions yet, so the state keeps the
// location and size that a commit needs.
func (b *Broker) prepare(s *shard, batch *command.Batch, op *command.Op, c *api.Prepare, r *Result, out *Output) {
	b.sizes = b.sizes[:0]
	for i := range op.N {
		b.sizes = append(b.sizes, batch.BodyBytes(op.First+uint16(i), 1))
	}
	first, now := b.firstID(op), b.now(s, 0)
	r.Err = s.Prepare(now, first, b.sizes, c.Interval.Milliseconds(), c.Origin)
	if r.Err != nil {
		return
	}
	r.FirstSlot, r.N = op.First, op.N
	b.recordNewestID(s.ownership, op)
	if s.meter != nil {
		s.meter.Prepare(uint64(batch.BodyBytes(op.First, op.N)))
	}
	for i := 0; i < op.N && b.following != nil; i++ {
		id := first + api.MsgID(i)
		s.SetLocation(queue.PreparedMessage{ID: id, Index: b.index, Slot: op.First + uint16(i), Bytes: b.sizes[i], Sent: now})
		b.relocated(op.Shard, PreparedLane, uint64(id), id, out)
	}
}

// decide commits or rolls back prepared messages. Each message gets its own result. A committed message gets a position that refers
// to the entry in which it was prepared.
func (b *Broker) decide(s *shard, id api.ShardID, decisions []api.Decision, r *Result, out *Output) {
	at := len(out.errors)
	for _, d := range decisions {
		seq, h, err := s.Decide(d.ID, d.Commit)
		if err == nil && d.Commit {
			b.put(event.Committed, 0, Placed{Shard: id, Seq: seq, Index: h.Index, Slot: h.Slot, N: 1, Bytes: h.Bytes, id: h.ID}, out)
		}
		out.errors = append(out.errors, err)
	}
	r.Errors = out.errors[at:len(out.errors):len(out.errors)]
}

// open creates a shard, unless it exists or has existed.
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
	case !b.admits(t):
		return t.notServedError()
	case b.following != nil && id != unit:
		b.clearTombstone(id)
	// a unit that was promoted while uninitialized has an ownership record but no shard
	case b.dropped.has(id) || b.ownershipOf(id) != nil && !b.ownershipOf(id).mirrored():
		return b.WhyNotServed(id)
	}
	s := &shard{Shard: queue.NewAtFloor(id.Ordinal(), c.Attributes, t.epochBase()), version: c.Version, sub: newSubscriber(c.Subscriber), saved: b.writers}
	if floor := t.epochBase(); floor != 0 {
		s.AdvanceToEpochBase(floor)
	}
	b.insert(id, s)
	return nil
}

// insert adds a shard to the broker's maps and derived lists.
func (b *Broker) insert(id api.ShardID, s *shard) {
	b.shards[id] = s
	b.order.Insert(id)
	b.subscribe(id, s)
	b.preparedCount += s.PreparedCount()
	s.ownership, _ = b.ownerships.Get(s.unit(id))
	if s.ownership != nil {
		s.DivideLimit(s.ownership.hashRange.Count)
	}
	if s.ownership.serves() {
		b.registerWork(id, s)
	}
}

// registerWork adds a served shard to the lists of background work: dead messages, jobs and meters.
func (b *Broker) registerWork(id api.ShardID, s *shard) {
	b.setHasDead(id, s.Dead() > 0)
	if s.HasJob() {
		b.jobs.Insert(id)
	}
	if s.meter != nil {
		b.meters.open.Insert(id)
	}
}

// adjust changes the shard's attributes and, for a subscription, its filter.
func (s *shard) adjust(to *api.SetShard) {
	s.change(to.Subscriber)
	if s.forwards() {
		s.Adjust(to.Attributes)
	} else {
		s.Set(to.Attributes)
	}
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
	b.dropped.add(id)
	t, hasOwnership := b.ownerships.Delete(id)
	if t.mirrored() {
		out.Mirrors = append(out.Mirrors, id)
	}
	if hasOwnership || s != nil {
		for _, m := range b.members(id) {
			b.remove(m.id, m.shard, out)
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
	delete(b.shards, id)
	b.unsubscribe(id, s)
	b.order.Delete(id)
	b.dead.Delete(id)
	b.jobs.Delete(id)
}
