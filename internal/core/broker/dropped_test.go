package broker

import (
	"testing"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/command"
)

// TestDroppedShardsAreForgotten, but not before a late Open can have come; at level 1 never.
func TestDroppedShardsAreForgotten(t *testing.T) {
	for _, level := range []cmq.Level{cmq.FirstLevel, cmq.ForgetsDropped} {
		r, now := newRig(t), start
		r.one(now, command.Op{Call: &cmq.Raise{Level: level}})
		queues := cmq.ShardID(0)
		size := func(days int) int {
			for range days * 100 {
				now += term / 700
				queues++
				r.one(now, command.Op{Shard: queues, Call: &cmq.OpenShard{}})
				r.one(now, command.Op{Shard: queues, Call: &cmq.DropShard{}})
				r.one(now, command.Op{Shard: queues - min(queues-1, 600), Call: &cmq.OpenShard{}})
			}
			if r.b.order.Len() > 0 {
				t.Fatalf("level %d: %d shards came back", level, r.b.order.Len())
			}
			return len(r.b.Encode())
		}
		weeks, months := size(14), size(60)
		if forgets := months < 2*weeks; forgets != (level >= cmq.ForgetsDropped) {
			t.Errorf("level %d: the image has %d bytes after two weeks, %d after two months", level, weeks, months)
		}
		restored, err := Decode(7, r.b.Encode(), Options{})
		if err != nil || restored.Digest() != r.b.Digest() {
			t.Fatalf("level %d: %v", level, err)
		}
		restored.Apply(restored.Index()+1, r.build(now, command.Op{Shard: queues - 600, Call: &cmq.OpenShard{}}), &r.out)
		if restored.Has(queues - 600) {
			t.Errorf("level %d: a shard came back after a restart", level)
		}
	}
}

// TestRetirementOutlastsAnAbsence: whoever carries it on after the cluster was off for weeks must learn how it ended.
func TestRetirementOutlastsAnAbsence(t *testing.T) {
	r, id := newRig(t), cmq.QueueID(1).Shard(0)
	step := func(now int64, step cmq.HandoverStep, epoch uint64) Result {
		r.one(now, command.Op{Shard: id, Call: &cmq.Handover{Step: step, Epoch: epoch}})
		return r.out.Results[0]
	}
	r.one(start, command.Op{Call: &cmq.Raise{Level: cmq.Relocates}})
	r.one(start, command.Op{Shard: id, Call: &cmq.OpenShard{}})
	step(start, cmq.StepSeal, 2)
	step(start, cmq.StepRetire, 3)
	now := start + 3*term
	if got := step(now, cmq.StepRetire, 3); got.Err != nil || cmq.Progress(got.Number) != cmq.Passed {
		t.Errorf("the repeated step is answered with %d, %v", got.Number, got.Err)
	}
	for end := now + 2*term; now <= end; now += shortestAbsence - 1 {
		r.one(now, command.Op{Call: &cmq.Raise{}})
	}
	if role := r.b.Role(id); role != Absent {
		t.Errorf("the seat is still %v after two terms in which the set was there", role)
	}
}
