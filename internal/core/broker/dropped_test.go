package broker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// TestDroppedShardsAreForgotten checks that a tombstone is removed, but not while a late OpenShard can arrive, and never at feature
// level 1.
func TestDroppedShardsAreForgotten(t *testing.T) {
	for _, level := range []api.SetLevel{api.FirstLevel, featureTombstoneCleanup} {
		r, now := newRig(t), start
		r.one(now, command.Op{Call: &api.RaiseLevel{Level: level}})
		queues := api.ShardID(0)
		size := func(days int) int {
			for range days * 100 {
				now += tombstonePeriod / 700
				queues++
				r.one(now, command.Op{Shard: queues, Call: &api.OpenShard{}})
				r.one(now, command.Op{Shard: queues, Call: &api.DropShard{}})
				r.one(now, command.Op{Shard: queues - min(queues-1, 600), Call: &api.OpenShard{}})
			}
			if r.b.order.Len() > 0 {
				t.Fatalf("level %d: %d shards came back", level, r.b.order.Len())
			}
			return len(r.b.Encode())
		}
		weeks, months := size(14), size(60)
		if forgets := months < 2*weeks; forgets != (level >= featureTombstoneCleanup) {
			t.Errorf("level %d: the snapshot has %d bytes after two weeks, %d after two months", level, weeks, months)
		}
		restored, err := Decode(7, r.b.Encode())
		if err != nil || restored.Digest() != r.b.Digest() {
			t.Fatalf("level %d: %v", level, err)
		}
		restored.Apply(restored.Index()+1, r.build(now, command.Op{Shard: queues - 600, Call: &api.OpenShard{}}), &r.out)
		if restored.Has(queues - 600) {
			t.Errorf("level %d: a shard came back after a restart", level)
		}
	}
}

// TestRetirementOutlastsDowntime checks that a node which resumes a retirement after weeks of downtime still learns its outcome.
func TestRetirementOutlastsDowntime(t *testing.T) {
	r, id := newRig(t), api.QueueID(1).Shard(0)
	step := func(now int64, step api.HandoverStep, epoch uint64) Result {
		r.one(now, command.Op{Shard: id, Call: &api.Handover{Step: step, Epoch: epoch}})
		return r.out.Results[0]
	}
	r.one(start, command.Op{Call: &api.RaiseLevel{Level: featureRelocation}})
	r.one(start, command.Op{Shard: id, Call: &api.OpenShard{}})
	step(start, api.StepSeal, 2)
	step(start, api.StepRetire, 3)
	now := start + 3*tombstonePeriod
	if got := step(now, api.StepRetire, 3); got.Err != nil || api.Progress(got.Number) != api.ProgressCommitted {
		t.Errorf("the repeated step is answered with %d, %v", got.Number, got.Err)
	}
	for end := now + 2*tombstonePeriod; now <= end; now += minDowntime - 1 {
		r.one(now, command.Op{Call: &api.RaiseLevel{}})
	}
	if role := r.b.Role(id); role != Absent {
		t.Errorf("the role is still %v after two tombstone periods without downtime", role)
	}
}

func TestReopenedSubscription(t *testing.T) {
	r := newTopicRig(t)
	r.one(start, command.Op{Call: &api.RaiseLevel{Level: featureReopenedSubscriptions}})
	id := r.subscribe(51, forward)
	r.one(start, command.Op{Shard: id, Call: &api.DropShard{}})
	const lastEpoch = 18
	open := func(shard api.ShardID, reopen bool, subscriber *api.Subscriber) *api.Error {
		call := &api.OpenShard{Version: (lastEpoch + 1) << 32, Attributes: api.DefaultQueueAttributes().ShardAttributes, Subscriber: subscriber, Reopen: reopen}
		return r.one(start, command.Op{Shard: shard, Call: call}).Err
	}
	subscriber := &api.Subscriber{Topic: theTopic.Shard(), Filter: api.FilterTags, Forward: true}
	require.ErrorIs(t, open(id, false, subscriber), api.ErrQueueNotExist)
	require.Nil(t, open(id, true, subscriber))
	r.published(1, nil, id)
	require.Greater(t, r.b.shards[id].HighestCounter(), uint64(lastEpoch<<failoverEpochBits+arrivalReach), "the queue may remember the numbers of the last epoch")
	require.Less(t, r.b.shards[id].HighestCounter(), uint64((lastEpoch+1)<<failoverEpochBits))
	withoutTombstone := api.SubscriptionID(52).Shard()
	require.Nil(t, open(withoutTombstone, false, subscriber))
	require.Greater(t, r.b.shards[withoutTombstone].HighestCounter(), uint64(lastEpoch<<failoverEpochBits+arrivalReach))

	queue := api.QueueID(60).Shard(0)
	for _, shard := range []api.ShardID{id, theTopic.Shard(), queue} {
		r.one(start, command.Op{Shard: shard, Call: &api.DropShard{}})
	}
	require.ErrorIs(t, open(id, true, subscriber), api.ErrQueueNotExist, "the topic is deleted")
	require.ErrorIs(t, open(queue, true, nil), api.ErrQueueNotExist)
}

func TestRetiredShardKeepsItsDiscardsThroughASnapshot(t *testing.T) {
	r, id := newRig(t), api.QueueID(1).Shard(0)
	r.one(start, command.Op{Call: &api.RaiseLevel{Level: featureLastingCounts}})
	retire := &api.Handover{Step: api.StepRetire, Epoch: 3}
	for _, call := range []api.Call{
		&api.OpenShard{}, &api.Send{Bodies: [][]byte{{1}}}, &api.Handover{Step: api.StepSeal, Epoch: 2}, &api.Clear{},
		retire, retire,
	} {
		r.one(start, command.Op{Shard: id, Call: call})
	}
	restored, err := Decode(r.b.set, r.b.Encode())
	if err != nil {
		t.Fatal(err)
	}
	if got, _ := restored.Discards(id, start); restored.Has(id) || got.Counts[api.DiscardPurged] != 1 {
		t.Errorf("the shard exists: %t; its discards are %v", restored.Has(id), got)
	}
}
