package broker

import (
	"bytes"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/queue"
)

// busy returns a rig with a few small shards and two that have thousands of entries.
func busy(t *testing.T) *rig {
	r := newRig(t)
	now := int64(1_000_000)
	for q := range api.QueueID(20) {
		a := api.ShardAttributes{VisibilityTimeout: time.Minute, Rewind: time.Hour}
		r.one(now, command.Op{Shard: (q + 1).Shard(0), Call: &api.OpenShard{Version: 1, Attributes: a}})
		r.one(now, command.Op{Shard: (q + 1).Shard(0), Call: &api.Send{Bodies: bodies(100)}})
	}
	for i := range int64(3 * maxInlineWeight) {
		r.one(now, command.Op{Shard: heavyShards[0], Call: &api.Send{Bodies: bodies(2), Delay: time.Duration(1+i) * time.Millisecond}})
		r.one(now, command.Op{Shard: heavyShards[1], Call: &api.Send{Bodies: bodies(1)}})
		r.one(now, command.Op{Shard: heavyShards[1], Call: &api.Receive{Max: 1}})
	}
	return r
}

var heavyShards = []api.ShardID{api.QueueID(3).Shard(0), api.QueueID(9).Shard(0)}

// churn changes all shards in many ways, and advances the time.
func churn(r *rig, rounds int64) {
	var handles []api.Handle
	for i := range rounds {
		now := r.b.Time() + 100
		for q := range api.QueueID(20) {
			r.apply(now,
				command.Op{Shard: (q + 1).Shard(0), Call: &api.Send{Bodies: bodies(3), Delay: time.Duration(i%5*700) * time.Millisecond}},
				command.Op{Shard: (q + 1).Shard(0), Call: &api.Delete{Handles: handles}},
				command.Op{Shard: (q + 1).Shard(0), Call: &api.Receive{Max: 5}})
			handles = handles[:0]
			for _, d := range r.out.Results[2].Deliveries {
				handles = append(handles, d.Handle)
			}
		}
	}
	r.one(r.b.Time(), command.Op{Shard: heavyShards[0], Call: &api.DropShard{}})
	r.one(r.b.Time(), command.Op{Shard: api.QueueID(100).Shard(0), Call: &api.OpenShard{}})
	r.one(r.b.Time(), command.Op{Shard: heavyShards[1], Call: &api.Clear{}})
}

func TestSnapshotIsWrittenBesideApply(t *testing.T) {
	r := busy(t)
	for _, before := range []bool{false, true} { // Parts runs while shards change that were frozen by Step, or before Step reached them
		want := r.b.Encode()
		s := r.b.BeginSnapshot()
		if before {
			churn(r, 3)
		}
		for steps := 0; !s.Step(1 << 10); steps++ {
			if steps > 1000 {
				t.Fatal("the writer is never done")
			}
		}
		parts := make(chan [][]byte)
		go func() { parts <- s.Parts() }()
		churn(r, 30)
		if got := bytes.Join(<-parts, nil); !bytes.Equal(got, want) {
			t.Fatal("the snapshot is not that of the moment of the writer")
		}
	}
}

func TestWalkSnapshotFindsDamage(t *testing.T) {
	r := busy(t)
	s := r.b.BeginSnapshot()
	s.Step(1 << 30)
	parts := s.Parts()
	visit := func(api.ShardID, *queue.Shard) error { return nil }
	if err := WalkSnapshot(7, parts, visit); err != nil {
		t.Fatal(err)
	}
	for name, bad := range map[string][][]byte{
		"nothing":         nil,
		"part missing":    parts[:len(parts)-1],
		"part twice":      append(parts[:len(parts):len(parts)], parts[len(parts)-1]),
		"truncated part":  append(parts[:1:1], parts[1][:len(parts[1])/2]),
		"byte at the end": append(parts[:len(parts)-1:len(parts)-1], append(bytes.Clone(parts[len(parts)-1]), 0)),
	} {
		if err := WalkSnapshot(7, bad, visit); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
	if err := WalkSnapshot(8, parts, visit); err == nil {
		t.Error("the snapshot of another set is accepted")
	}
}

// TestSumDistinguishesHistories checks that the sum detects a difference that is only in a result, or only in the state.
func TestSumDistinguishesHistories(t *testing.T) {
	id := heavyShards[0]
	sums := map[uint64]string{}
	for name, op := range map[string]command.Op{
		"nothing":     {Shard: id, Call: &command.Expire{}},
		"other queue": {Shard: heavyShards[1], Call: &command.Expire{}},
		"received":    {Shard: id, Call: &api.Receive{Max: 1}},
		"longer lock": {Shard: id, Call: &api.Receive{Max: 1, Lock: 7 * time.Millisecond}},
		"sent":        {Shard: id, Call: &api.Send{Bodies: bodies(1)}},
		"delayed":     {Shard: id, Call: &api.Send{Bodies: bodies(1), Delay: 5 * time.Millisecond}},
		"refused":     {Shard: id, Call: &api.Delete{Handles: []api.Handle{1}}},
		"cleared":     {Shard: id, Call: &api.Clear{}},
		"expired":     {Shard: id, Call: &command.Expire{Watermarks: []command.LaneWatermarks{{Low: 1}}}},
	} {
		r := newRig(t)
		r.one(1000, command.Op{Shard: id, Call: &api.OpenShard{}})
		r.one(1000, command.Op{Shard: id, Call: &api.Send{Bodies: bodies(2)}})
		r.one(1000, op)
		restored, err := Decode(7, r.b.Encode())
		if err != nil || restored.Sum() != r.b.Sum() {
			t.Fatalf("%s: the sum is not restored: %v", name, err)
		}
		if other, ok := sums[r.b.Sum()]; ok {
			t.Errorf("%s and %s have the same sum", name, other)
		}
		sums[r.b.Sum()] = name
	}
}
