package broker

import (
	"bytes"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/queue"
)

// TestCopiesFollow applies random histories to a set that copies two placement units to a set with a different time. After every
// entry, each copy must have its owner's state. This shows that the result of an operation depends only on its own unit.
func TestCopiesFollow(t *testing.T) {
	kinds := list(attributes(transactions, rewind), attributes(either, rewind), attributes(receives), attributes(age, transactions))
	checkHistories(t, 150, func(t *rapid.T) {
		h := newHistory(t, rapid.OneOf(kinds...))
		keyed := rapid.Bool().Draw(t, "keyed")
		if keyed {
			h.attributes = withGroupPolicies(h.attributes)
		}
		c := &copies{history: h, keyed: keyed, to: New(9), skew: rapid.SampledFrom([]int64{0, -900_000, 1 << 33}).Draw(t, "skew")}
		c.play(shardIDs[0], topicID.Shard())
	})
}

// copies is a history in which units of the broker a are copied to another broker.
type copies struct {
	*history
	to      *Broker
	skew    int64
	keyed   bool                   // messages have groups and deduplication ids
	changes map[api.ShardID]uint64 // number of changes sent to each copy
}

func (c *copies) play(units ...api.ShardID) {
	first := []command.Op{{Call: &api.RaiseLevel{Level: api.NewestLevel}}}
	c.there(first...)
	for _, id := range shardIDs {
		c.version++
		first = append(first, command.Op{Shard: id, Call: &api.OpenShard{Version: c.version, Attributes: c.attributes.Draw(c.T, "attributes"), Subscriber: c.subscriber(id)}})
	}
	c.here(first...)
	c.run()
	c.changes = make(map[api.ShardID]uint64)
	for _, unit := range units {
		c.here(c.handover(unit, api.StepAllowExport))
		if c.out.Results[0].Err == nil {
			c.there(c.handover(unit, api.StepPrepareCopy))
			c.seed(unit)
		}
	}
	c.run()
	for _, unit := range units {
		if c.a.Role(unit) != Shipping {
			continue // it was deleted
		}
		c.here(c.op(), c.handover(unit, api.StepHandOver), c.op())
		if c.a.Role(unit) != HandedOver {
			continue
		}
		c.give(unit, c.a.Time(), func(b *command.Builder) { c.a.AddTakeOver(b, unit, c.a.Time()) })
		for _, m := range c.a.members(unit) {
			if want, got := c.a.Filtered(m.id), c.to.Filtered(m.id); got != want {
				c.Fatalf("shard %d has filtered out %d messages, but its copy %d", m.id, want, got)
			}
			want, _ := c.a.Discards(m.id, 0)
			if got, _ := c.to.Discards(m.id, 0); got.Counts != want.Counts {
				c.Fatalf("shard %d has discarded %v, but its copy %v", m.id, want.Counts, got.Counts)
			}
		}
		if c.to.Role(unit) != Active || c.to.TimeOf(unit, c.to.Time()) != c.a.Time() {
			c.Fatalf("the copy is %v at %d, the owner handed over at %d", c.to.Role(unit), c.to.TimeOf(unit, c.to.Time()), c.a.Time())
		}
		delete(c.changes, unit)
	}
}

func (c *copies) handover(unit api.ShardID, step api.HandoverStep) command.Op {
	return command.Op{Shard: unit, Call: &api.Handover{Step: step, Epoch: 2, Topic: unit == topicID.Shard()}}
}

// op draws an operation, but never a send without messages. No client makes such a send, and it has no id from which a copy could
// record the session's result.
func (c *copies) op() command.Op {
	for {
		op := c.history.op()
		if c.keyed {
			addKeys(c.T, op.Call)
		}
		if publish, ok := op.Call.(*api.Publish); ok && c.keyed && len(publish.Bodies) > 0 && c.below("FIFO topic", 2) == 0 {
			keys := make([]api.MessageKeys, len(publish.Bodies))
			for i := range keys {
				keys[i] = api.MessageKeys{GroupID: "g", DedupID: strconv.Itoa(int(c.below("deduplication id", 8)))}
			}
			publish.FIFO, publish.Attributes = true, fifoPublish(c.a.LastSequence(op.Shard), keys...).Attributes
		}
		if send, ok := op.Call.(*api.Send); !ok || len(send.Bodies) > 0 {
			return op
		}
	}
}

func (c *copies) run() {
	for range rapid.IntRange(5, 40).Draw(c.T, "steps") {
		ops := make([]command.Op, rapid.IntRange(1, 4).Draw(c.T, "ops"))
		for i := range ops {
			ops[i] = c.op()
		}
		c.here(ops...)
		if c.below("restore", 8) == 0 {
			restored, err := Decode(9, c.to.Encode())
			if err != nil || restored.Digest() != c.to.Digest() {
				c.Fatalf("the snapshot of the copies' set: %v", err)
			}
			c.to = restored
		}
	}
}

// here applies an entry at the owner, and its changes at the copies.
func (c *copies) here(ops ...command.Op) {
	c.now += rapid.SampledFrom([]int64{0, 1, 999, 5000, 60_000}).Draw(c.T, "later")
	batch := c.apply(c.a, c.now, &c.out, func(b *command.Builder) {
		for _, op := range ops {
			b.Add(op)
		}
	})
	for i, r := range c.out.Results {
		if _, opens := ops[i].Call.(*api.OpenSession); opens && r.Err == nil {
			c.epochs = append(c.epochs, r.Number)
		}
		for k := 0; k < r.N && ops[i].Call.Kind() == api.KindPrepare; k++ {
			c.prepared = append(c.prepared, api.NewMsgID(3, c.a.Index(), r.FirstSlot+uint16(k)))
		}
		for _, d := range r.Deliveries {
			c.handles = append(c.handles, d.Handle)
		}
	}
	for _, p := range c.out.Placed {
		c.lanes = append(c.lanes, p.Lane)
	}
	for _, unit := range []api.ShardID{shardIDs[0], topicID.Shard()} {
		if c.changes[unit] > 0 && c.a.Role(unit) != Absent {
			c.follow(unit, &batch)
			c.equal(unit)
		}
	}
}

func (c *copies) follow(unit api.ShardID, from *command.Batch) {
	change := c.a.ExtractChanges(from, &c.out, func(id api.ShardID) bool { return id == unit })[unit]
	err := change.Err
	if err != nil {
		c.Fatal(err)
	}
	if change.Data == nil {
		return
	}
	batch, err := command.Parse(change.Data)
	if err != nil {
		c.Fatal(err)
	}
	c.give(unit, batch.Time, func(b *command.Builder) {
		for op, ops := (command.Op{}), batch.Ops(); ops.Next(&op); {
			messages := make([]command.Stored, op.N)
			for i := range messages {
				messages[i], _ = batch.Message(op.First + uint16(i))
			}
			b.AddStored(op, messages)
		}
	})
}

func (c *copies) seed(unit api.ShardID) {
	state := c.a.Freeze(unit, c.now)
	for id, s := range state.Shards {
		stage := func(lane int64, lo, hi uint64) bool {
			c.give(unit, 0, func(b *command.Builder) {
				run := command.Staged{Lane: lane, Seq: lo, N: uint16(hi - lo), Sent: 1}
				b.AddStored(command.Op{Shard: id, Call: &command.Stage{Runs: []command.Staged{run}}}, make([]command.Stored, hi-lo))
			})
			return true
		}
		s.Live(stage)
		s.EachPrepared(func(h PreparedMessage) bool { return stage(PreparedLane, uint64(h.ID), uint64(h.ID)+1) })
	}
	c.give(unit, 0, func(b *command.Builder) { b.Add(command.Op{Call: &command.Install{Last: true, Bytes: state.Encode()}}) })
	c.equal(unit)
}

// give sends a copy its next change, twice.
func (c *copies) give(unit api.ShardID, time int64, ops func(*command.Builder)) {
	var count command.Builder
	ops(&count)
	c.changes[unit]++
	for range 2 {
		c.apply(c.to, c.now+c.skew, &c.outB, func(b *command.Builder) {
			b.Add(command.Op{Shard: unit, Call: &command.FeedHeader{Epoch: 2, Copy: c.to.Since(unit), Feed: api.Feed{Term: 1}, Number: c.changes[unit], Time: time, Ops: count.Ops()}})
			ops(b)
		})
		if len(c.outB.Diverged) > 0 {
			c.Fatalf("change %d of %d does not fit", c.changes[unit], unit)
		}
	}
}

func (c *copies) there(ops ...command.Op) {
	c.apply(c.to, c.now+c.skew, &c.outB, func(b *command.Builder) {
		for _, op := range ops {
			b.Add(op)
		}
	})
}

func (c *copies) apply(to *Broker, now int64, out *Output, ops func(*command.Builder)) command.Batch {
	c.builder.Reset(command.Header{Level: api.NewestLevel})
	ops(c.builder)
	batch, err := command.Parse(c.builder.Finish(now))
	if err == nil {
		err = to.Apply(to.Index()+1, batch, out)
	}
	if err != nil {
		c.Fatal(err)
	}
	return batch
}

// equal compares the snapshots of a unit's shards at the owner and the copy, ignoring body locations, meters and counts.
func (c *copies) equal(unit api.ShardID) {
	snapshot := func(b *Broker) (all []byte) {
		for _, m := range b.members(unit) {
			s := new(shard)
			err := s.read(new(codec.NewReader(m.shard.appendSnapshot(nil, b.level))), m.id, b.level, false, func(api.ShardID) int64 { return 0 })
			if err != nil {
				c.Fatal(err)
			}
			nowhere := queue.New(0, api.ShardAttributes{})
			m.shard.EachPrepared(func(h PreparedMessage) bool { return nowhere.StagePrepared(PreparedMessage{ID: h.ID, Sent: 1}) })
			s.AdoptStaged(&nowhere, 3)
			s.meter, s.discards = nil, nil
			s.setFiltered(0)
			all = s.appendSnapshot(all, b.level)
		}
		return all
	}
	if want, got := snapshot(c.a), snapshot(c.to); !bytes.Equal(want, got) || c.a.SumOf(unit) != c.to.SumOf(unit) {
		c.Fatalf("unit %d at the owner and at the copy:\n%x\n%x", unit, want, got)
	}
}
