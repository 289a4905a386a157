package sim

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/meta"
	corequeue "github.com/opencmq/cmq/internal/core/queue"
)

// For each placement unit that a relocation has touched, the oracle tracks the role of each set, as of the newest entry that any
// replica of the set has applied. A set acts only on steps that another set has committed, so these roles form a consistent view of
// the cluster.

// ownership is the role of one set for one shard.
type ownership struct {
	shardOnSet
	serves    bool
	active    bool          // the shard accepts new messages
	hashRange api.HashRange // the deduplication keys that it accepts while it is active
}

// trackRelocation makes the oracle track the shards of a relocation from now on. A shard that no relocation has touched before is
// served by its initial set.
func (o *oracle) trackRelocation(r *api.Relocation) {
	for _, s := range slices.Concat(r.From, r.To) {
		if at := (shardOnSet{s.ID, s.Set}); !slices.ContainsFunc(o.ownerships, func(t ownership) bool { return t.shardOnSet == at }) {
			o.ownerships = append(o.ownerships, ownership{shardOnSet: at, serves: s.Epoch == 1, active: s.Epoch == 1 && !s.ID.IsSpare()})
		}
	}
}

// checkOwners checks that no two sets serve the same placement unit, and that no two shards of a queue accept the same deduplication
// key. p is the first replica to apply its latest entry.
func (o *oracle) checkOwners(p *replica) {
	b := p.m.Broker()
	for i := range o.ownerships {
		t := &o.ownerships[i]
		if t.set != p.set {
			continue
		}
		role := b.Role(t.shard)
		now := ownership{shardOnSet: t.shardOnSet, serves: role == broker.Active || role == broker.Shipping}
		now.hashRange, now.active = b.HashRange(t.shard)
		if now != *t {
			*t = now
			o.checkExclusive(t)
		}
		if t.serves && b.Has(t.shard) && o.w.pair == nil {
			o.checkTransferNumbers(t.shard, b)
		}
	}
}

// checkTransferNumbers checks that the transfer numbers of a shard ordinal never decrease. The target would discard lower numbers as
// duplicates.
func (o *oracle) checkTransferNumbers(shard api.ShardID, b *broker.Broker) {
	number, _ := b.TransferHead(shard, 0)
	if before := o.nextTransferNumbers[shard]; number < before {
		o.w.violation("counters grow", "shard %d of %d numbers its dead letters from %d, after %d", shard.Ordinal(), shard.Queue(), number, before)
	}
	o.nextTransferNumbers[shard] = number
}

func (o *oracle) checkExclusive(t *ownership) {
	for _, other := range o.ownerships {
		switch {
		case other.shardOnSet == t.shardOnSet || other.set.Site() != t.set.Site() || other.shard.Queue() != t.shard.Queue():
		case other.shard == t.shard && other.serves && t.serves:
			o.w.violation("one owner", "sets %d and %d both serve shard %d of %d", t.set, other.set, t.shard.Ordinal(), t.shard.Queue())
		case o.w.shardedByKey(t.shard.Queue()): // the keys of messages decide the shard, and the queue has no producer sessions
		case other.active && t.active && (other.hashRange.Count != t.hashRange.Count || other.hashRange.Index == t.hashRange.Index):
			o.w.violation("one shard a key", "shard %d of %d takes %+v on set %d, and shard %d %+v on set %d",
				t.shard.Ordinal(), t.shard.Queue(), t.hashRange, t.set, other.shard.Ordinal(), other.hashRange, other.set)
		}
	}
}

// checkReply inspects a leader's reply. When a shard is sealed or handed over, the polls that wait at it must be released at once.
func (o *oracle) checkReply(a *attempt, r *api.Reply) {
	step, ok := a.req.Call.(*api.Handover)
	if !ok || step.Step != api.StepSeal && step.Step != api.StepHandOver || r.Progress != api.ProgressCommitted {
		return
	}
	b := a.machine.Broker()
	for _, poll := range a.node.attempts {
		if !poll.done && poll.machine == a.machine && poll.req.Wait() > 0 && (!b.Serves(poll.req.Shard) || b.Outdated(poll.req.Shard, poll.req.Epoch)) {
			o.w.stats.hit("polls overtaken by a relocation")
			o.checkPollReleased(poll)
		}
	}
}

// checkPollReleased checks that a poll is no longer parked once the entry is applied.
func (o *oracle) checkPollReleased(a *attempt) {
	a.node.after(0, func() {
		if !a.done && a.engine.Parked() {
			o.w.violation("poll left behind", "set %d: a %s of epoch %d goes on waiting at shard %d of %d",
				a.call.set, a.req.Call.Kind(), a.req.Epoch, a.req.Shard.Ordinal(), a.req.Shard.Queue())
		}
	})
}

// logWatcher is the log handler of a state machine. It reports a violation when the copy of a relocated unit does not reach the
// state of its source. The real code just makes the copy again, so only the log shows this failure.
type logWatcher struct {
	slog.Handler
	w *world
}

// Enabled implements slog.Handler.
func (h logWatcher) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelError || h.Handler.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h logWatcher) Handle(ctx context.Context, r slog.Record) error {
	if strings.Contains(r.Message, "differs from its source") {
		h.w.violation("copy", "%s", r.Message)
	}
	return h.Handler.Handle(ctx, r)
}

// checkLayout checks at the very end that the sets have exactly the shards and versions that the metadata records.
func (o *oracle) checkLayout() {
	for _, s := range o.w.sites {
		if s.relocator != nil && !s.lost {
			o.checkLayoutAt(s)
		}
	}
}

func (o *oracle) checkLayoutAt(at *site) {
	table, wanted := at.metadata.table(), map[shardOnSet]uint64{}
	for _, q := range table.AllQueues() {
		for _, s := range q.Shards {
			wanted[shardOnSet{s.ID, s.Set}] = q.Version
			_, active := o.w.broker(s.Set).HashRange(s.ID)
			if active == s.Sealed && !o.w.exempt(at.other != nil, "an inactive shard may be a mirror") {
				o.w.violation("layout", "shard %d of %d is %+v by the metadata, and active on its set: %t", s.ID.Ordinal(), q.ID, s, active)
			}
		}
	}
	for _, s := range table.AllSubscriptions() {
		wanted[shardOnSet{s.ID.Shard(), table.TopicByID(s.Topic).Set}] = s.Version
	}
	for _, id := range at.setIDs() {
		o.checkShards(table, id, wanted)
	}
	if len(wanted) > 0 {
		o.w.violation("layout", "these shards are not where the metadata has them: %v", wanted)
	}
}

// checkShards compares the shards of a set with the wanted shards, and removes them from wanted.
func (o *oracle) checkShards(table *meta.Table, id api.SetID, wanted map[shardOnSet]uint64) {
	b := o.w.broker(id)
	err := broker.WalkSnapshot(id, [][]byte{b.Encode()}, func(shard api.ShardID, _ *corequeue.Shard) error {
		want, known := wanted[shardOnSet{shard, id}]
		delete(wanted, shardOnSet{shard, id})
		switch _, version, _ := b.Attributes(shard); {
		case shard == divergenceShard(id) || shard.Internal() || o.w.isDedupShardOn(table, id, shard):
		case !known || b.Role(shard) != broker.Active && b.Role(shard) != broker.Standby:
			o.w.violation("left behind", "set %d has shard %d of %d as %s; the metadata has it there: %t", id, shard.Ordinal(), shard.Queue(), b.Role(shard), known)
		case version != want:
			o.w.violation("layout", "shard %d of %d has version %d on set %d, not %d", shard.Ordinal(), shard.Queue(), version, id, want)
		}
		return nil
	})
	if err != nil {
		o.w.violation("snapshot", "set %d: %v", id, err)
	}
}

// broker returns the state of a set's first replica. It stands for the set when all replicas are equal.
func (w *world) broker(id api.SetID) *broker.Broker {
	return w.node(w.holders(id)[0]).replica(id).m.Broker()
}
