package broker

import (
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// Broker is the replicated state of one data set.
//
// Invariants: index and time never decrease; a shard id is in at most one of shards and dropped.
type Broker struct {
	set   api.SetID
	index uint64 // of the last batch
	time  int64  // cluster time of the last batch, Unix milliseconds
	sum   uint64 // running hash of everything applied; see mix
	level api.SetLevel

	downtimes  Downtimes
	display    DisplayClock
	wallOffset int64 // see WallOffset; 0 below featureWallOffset

	shards         map[api.ShardID]*shard // for lookups
	order          ShardSet               // the keys of shards, for ordered iteration
	dropped        dropped
	topics         map[api.ShardID]*topicIndex // subscriptions by topic; derived from shards
	withTransfers  ShardSet                    // shards with messages to dead-letter or forward; derived from shards
	jobs           ShardSet                    // shards that have a job, finished or not; derived from shards
	demoted        ShardSet                    // includes the units that are demoted and not reported; derived from ownerships
	preparedCount  int64                       // prepared messages in all shards; derived from shards
	specDigest     uint64                      // see api.SpecList; derived from shards
	ownerships     ownerships
	meters         meters
	memory         memoryUse
	batch          *command.Batch // being applied
	call           api.Call       // of the operation being applied
	caller         api.Caller     // likewise
	changesApplied uint64         // changes accepted by copies and mirrors; see round
	current        currentChange
	following      *ownership // the copy or mirror that the current operation is for; nil: an ordinary operation

	warm   [warmShards]api.ShardID // shards that keep spare memory for speed; 0: unused entry
	warmed int                     // index of the next entry of warm to reuse

	writer  *SnapshotWriter // the snapshot being written; nil: none
	writers uint32          // number of snapshots begun
	sizes   []uint32        // scratch buffer

	filterResult               // of the last publish
	unparsed     []api.ShardID // added subscriptions whose filter policies may not be parsed yet; not replicated

	changedFailed api.RemovalCounts // the messages of the last ChangeFailed, by their reasons; not replicated
}

// New returns the empty state of a set.
func New(set api.SetID) *Broker {
	return &Broker{set: set, level: api.FirstLevel, shards: make(map[api.ShardID]*shard), topics: make(map[api.ShardID]*topicIndex)}
}

// Index is the raft index of the last batch applied.
func (b *Broker) Index() uint64 { return b.index }

// Time is the cluster time of the last batch applied, in Unix milliseconds.
func (b *Broker) Time() int64 { return b.time }

// Level returns the feature level in force. It determines how batches and snapshots are encoded, and by which rules operations are
// applied.
func (b *Broker) Level() api.SetLevel { return b.level }

// Apply applies the operations of the batch at this Raft index. An error means that this program cannot apply the log. The replica
// must then stop, because skipping the batch would make it diverge from the others.
func (b *Broker) Apply(index uint64, batch command.Batch, out *Output) error {
	b.parsePolicies(policyBytesPerEntry)
	if index <= b.index {
		return fmt.Errorf("BUG: batch %d applied after batch %d", index, b.index)
	}
	out.reset()
	b.downtimes = b.Downtimes(batch.Time)
	b.index, b.time = index, max(b.time, batch.Time)
	if b.level >= featureTombstoneCleanup {
		if b.dropped.rotate(b.time) {
			b.forgetGone()
		}
	}
	b.batch, b.current = &batch, currentChange{}
	b.rollHour()
	op, it := command.Op{}, batch.Ops()
	for it.Next(&op) {
		if err := b.apply(&batch, &op, out); err != nil {
			return err
		}
	}
	b.updateSum(out)
	b.countMemory(out.Touched)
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
	b.call = op.Call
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
	case *command.Stage, *command.StageShared, *command.Install, *command.SetDiscards, *command.TakeOver:
		r.Err = api.ErrParameters
		return nil
	case *command.ShareMessages:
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
	case *command.SetWallOffset:
		b.setWallOffset(c.Offset)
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
	if c, ok := op.Call.(*api.SetShard); ok && c.Attributes.Assignment != s.Attributes().Assignment {
		out.Sealed = append(out.Sealed, op.Shard)
	}
	known, rewound := true, len(out.Rewound)
	b.touch(op.Shard, s, out, func() {
		known = b.change(s, batch, op, r, out)
		if c, opens := op.Call.(*api.OpenShard); opens && created && c.Replay.From != 0 && !c.Reopen && s.sub != nil {
			b.startReplay(s, c.Replay)
		}
	})
	if len(out.Rewound) > rewound {
		r.Restored = out.Rewound[rewound].N // only touch can count them, because it settles the groups
	}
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
		return s.refusesMessages(id, call)
	}
	if kind := call.Kind(); (s.ownership.role == Shipping || s.ownership.mirrored()) && (kind == api.KindMove || kind == new(command.Fold).Kind()) {
		return api.ErrMustCopy // these calls refer to locations in this set's log, so a copy or mirror could not apply them
	}
	return s.refusesMessages(id, call)
}

// raise puts a higher feature level in force for all later operations. A lower level is ignored, because data of the current level
// is already written.
func (b *Broker) raise(level api.SetLevel, r *Result) error {
	if level > api.NewestLevel {
		return fmt.Errorf("it activates feature level %d, and this program supports levels up to %d: install a newer version of cmq", level, api.NewestLevel)
	}
	offset := b.WallOffset()
	b.level = max(b.level, level)
	b.setWallOffset(offset)
	b.rollHour() // metering may begin with the next operation of this batch
	r.Number = uint64(b.level)
	return nil
}
