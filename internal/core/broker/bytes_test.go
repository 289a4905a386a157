package broker

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/test/golden"
)

// TestBytes pins the snapshot encoding, and the state that a long workload produces. That state is part of the format too: replicas
// with different rules would diverge, so a changed rule may apply only from a new feature level on.
func TestBytes(t *testing.T) {
	for level := api.SetLevel(api.FirstLevel); level <= api.NewestLevel; level++ {
		l := workload{rig: newRig(t), Rand: rand.New(rand.NewPCG(1, 2)), epochs: []uint64{0}, now: 1_000_000}
		if level > api.FirstLevel {
			l.one(l.now, command.Op{Call: &api.RaiseLevel{Level: level}})
		}
		l.open()
		for range 3000 {
			l.step()
		}
		if level >= featureJobs {
			l.work(shardIDs[0])
		}
		if level >= featureWallOffset {
			l.one(l.now, command.Op{Call: &command.SetWallOffset{Offset: -4001}})
		}
		golden.Bytes(t, "image of queues after 3000 entries", level, l.b.Encode())
	}
}

// TestBytesOfRelocations pins the data that sets send to each other in a relocation, and a snapshot with ownership records in
// several roles.
func TestBytesOfRelocations(t *testing.T) {
	l := workload{rig: newRig(t), Rand: rand.New(rand.NewPCG(3, 4)), epochs: []uint64{0}, now: 1_000_000}
	l.one(l.now, command.Op{Call: &api.RaiseLevel{Level: featureRelocation}})
	l.open()
	for range 1000 {
		l.step()
	}
	do := func(op command.Op) {
		if r := l.one(l.now, op); r.Err != nil {
			t.Fatalf("%+v: %v", op.Call, r.Err)
		}
	}
	step := func(unit api.ShardID, h api.Handover) {
		h.Epoch, h.Topic = 2, unit == topicID.Shard()
		do(command.Op{Shard: unit, Call: &h})
	}
	old, child := shardIDs[0], shardIDs[0].Queue().Shard(9)
	step(child, api.Handover{Step: api.StepOpen, Version: 1, Attributes: api.DefaultQueueAttributes().ShardAttributes, CounterFloor: 500})
	step(old, api.Handover{Step: api.StepSeal})
	golden.Bytes(t, "legacy of a sealed shard", featureRelocation, l.b.DedupState(old))
	step(child, api.Handover{Step: api.StepInherit, ChildRange: api.HashRange{Index: 1, Count: 2}, ParentRange: api.HashRange{Count: 1}, DedupState: l.b.DedupState(old)})

	step(shardIDs[1], api.Handover{Step: api.StepAllowExport})
	step(topicID.Shard(), api.Handover{Step: api.StepAllowExport})
	step(topicID.Shard(), api.Handover{Step: api.StepHandOver})
	golden.Bytes(t, "state of a topic that has yielded", featureRelocation, l.b.Freeze(topicID.Shard(), l.now+5).Encode())

	roles := map[api.ShardID]Role{old: Active, child: Active, shardIDs[1]: Shipping, topicID.Shard(): HandedOver}
	for i, role := range []Role{Seeding, Gone} {
		copied := api.QueueID(90 + i).Shard(0)
		step(copied, api.Handover{Step: api.StepPrepareCopy})
		if role == Gone {
			step(copied, api.Handover{Step: api.StepCleanUp})
		}
		roles[copied] = role
	}
	for unit, want := range roles {
		if got := l.b.Role(unit); got != want {
			t.Errorf("unit %d is %v, want %v", unit, got, want)
		}
	}
	golden.Bytes(t, "image of queues amid relocations", featureRelocation, l.b.Encode())
}

// workload is a pseudo-random sequence of operations that is the same in every run.
type workload struct {
	*rig
	*rand.Rand
	now      int64
	handles  []api.Handle
	prepared []api.MsgID
	epochs   []uint64
	moved    uint64
}

func (l *workload) open() {
	for i, id := range shardIDs {
		a := api.ShardAttributes{MaxMsgHeapNum: 1000, MaxInFlight: 20, VisibilityTimeout: 5 * time.Second, MsgRetention: time.Hour}
		for j, change := range []func(*api.ShardAttributes){rewind, transactions, receives, age, either} {
			if i>>(j%3)&1 == 1 || i == j {
				change(&a)
			}
		}
		open := &api.OpenShard{Version: 1, Attributes: a}
		if i >= 3 {
			open.Subscriber = &api.Subscriber{Topic: topicID.Shard(), Filter: api.FilterTags, Forward: i == 4, Tags: []string{"a", "b", "c"}[i-3:]}
		}
		l.one(l.now, command.Op{Shard: id, Call: open})
	}
}

// work begins a job that moves some messages, deletes others and does not finish.
func (l *workload) work(shard api.ShardID) {
	l.one(l.now, command.Op{Shard: shard, Call: &api.Send{Bodies: bodies(9)}})
	p := l.out.Placed[0]
	at := func(i uint64) command.LaneSeq { return command.LaneSeq{Seq: p.Seq + i} }
	l.apply(l.now, command.Op{Shard: shard, Call: &command.StartJob{ID: 1 << 50, Spec: []byte(`{"to":8}`)}},
		command.Op{Shard: shard, Call: &command.Pick{ID: 1 << 50, Next: at(8), Scanned: 7, Picked: []command.Picked{
			{To: 8, LaneSeq: at(1), N: 2}, {LaneSeq: at(4), N: 1}, {To: 9, LaneSeq: at(6), N: 1},
		}}})
	if r := l.out.Results[1]; r.N != 4 {
		l.t.Fatalf("%+v", r)
	}
}

// step applies an entry and records the handles and ids that it returned.
func (l *workload) step() {
	ops := make([]command.Op, 1+l.IntN(3))
	for i := range ops {
		ops[i] = l.op()
	}
	l.now += pick(l, []int64{0, 1, 100, 1000, 5000, -400, 60_000})
	for i, r := range l.apply(l.now, ops...) {
		for _, d := range r.Deliveries {
			l.handles = append(l.handles, d.Handle)
		}
		switch ops[i].Call.(type) {
		case *api.Prepare:
			for i := range r.N {
				l.prepared = append(l.prepared, api.NewMsgID(7, l.b.Index(), r.FirstSlot+uint16(i)))
			}
		case *api.OpenSession:
			l.epochs = append(l.epochs, r.Number)
		case *api.Transfer:
			l.moved = r.Number
		}
	}
	l.handles, l.prepared = last(l.handles), last(l.prepared)
}

func (l *workload) op() command.Op {
	op, bodies := command.Op{Shard: pick(l, shardIDs)}, bodies(1+l.IntN(3))
	switch kind := l.IntN(21); kind {
	case 0, 1, 2, 3:
		send := &api.Send{Bodies: bodies, Delay: ms(pick(l, []int64{0, 0, 0, 1, 2000, 61_000, 3_700_000}))}
		if l.IntN(3) == 0 {
			send.Session = api.Session{ID: 1 + l.Uint64N(2), Epoch: pick(l, last(l.epochs)), Number: 1 + l.Uint64N(9), Acked: l.Uint64N(3)}
		}
		op.Call = send
	case 4, 5, 6:
		op.Call = &api.Receive{Max: l.IntN(6), Lock: ms(pick(l, []int64{0, 0, 700, 9000}))}
	case 7, 8, 9, 10:
		handles, lock := l.handles[len(l.handles)/2:], ms(pick(l, []int64{0, 900, 70_000}))
		op.Call = []api.Call{&api.Delete{Handles: handles}, &api.Delete{Handles: handles}, &api.Release{Handles: handles}, &api.ChangeVisibility{Handles: handles, Lock: lock}}[kind-7]
	case 11:
		op.Call = &api.Prepare{Bodies: bodies, Interval: ms(pick(l, []int64{0, 5000})), Origin: api.Origin{Node: 4, Conn: 5}}
	case 12:
		decide := new(api.Decide)
		for i, id := range l.prepared {
			decide.Decisions = append(decide.Decisions, api.Decision{ID: id, Commit: i%3 > 0})
		}
		op.Call = decide
	case 13:
		op.Call = &command.RecordQueries{IDs: l.prepared}
	case 14:
		op.Call = &api.OpenSession{ID: 1 + l.Uint64N(2)}
	case 15, 16:
		op.Shard, op.Call = topicID.Shard(), &api.Publish{Bodies: bodies, Publication: api.Publication{Tags: []string{pick(l, []string{"a", "b", "c"})}}}
	case 17:
		op.Call = &api.Transfer{From: 50, Number: l.moved, IDs: make([]api.MsgID, len(bodies)), Bodies: bodies}
	case 18:
		op.Call = &command.Rewind{To: []command.LaneSeq{{Seq: l.Uint64N(2000)}}}
	case 19:
		op.Call = &command.Expire{Watermarks: []command.LaneWatermarks{{Low: l.Uint64N(200), Floor: l.Uint64N(100), Age: l.Uint64N(100)}}}
	case 20: // rare
		op.Call = new(api.Clear)
		if l.IntN(20) > 0 {
			op.Call = &api.Receive{Max: 1}
		}
	}
	return op
}

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func pick[T any](l *workload, list []T) T { return list[l.IntN(len(list))] }

func last[T any](list []T) []T { return list[max(0, len(list)-8):] }
