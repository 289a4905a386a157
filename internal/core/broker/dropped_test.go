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
