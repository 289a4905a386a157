package engine

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// countingRig returns a rig with the subscriptions of rig.subscribe at the level that has discard counts, and its log.
func countingRig(t *testing.T) (*rig, *bytes.Buffer) {
	r, log := newRig(t), new(bytes.Buffer)
	r.m.cfg.Logger = slog.New(slog.NewTextHandler(log, nil))
	r.do(api.Request{Call: &api.RaiseLevel{Level: api.FeatureDiscardCounts}})
	r.subscribe()
	return r, log
}

func (r *rig) discardsOf(id api.SubscriptionID) api.Discards {
	status, err := api.ReadPayload[api.PushStatus](r.do(api.Request{Shard: id.Shard(), Call: &api.Status{}}).Payload)
	require.NoError(r.t, err)
	return status.Discards
}

// failLastAttempt drops the next message of the subscription pushed.
func (r *rig) failLastAttempt() {
	call := &api.Delete{Handles: api.HandlesOf(r.receiveFrom(pushed, 1))}
	r.do(api.Request{Shard: pushed.Shard(), Call: call, By: api.Caller("").WithPushResult(api.PushResult{Answer: "status 500"})})
}

func TestDiscardsAreCountedAndLogged(t *testing.T) {
	for how, discard := range map[api.Removal]func(r *rig, id api.MsgID){
		api.DiscardUndeliverable: func(r *rig, _ api.MsgID) { r.failLastAttempt() },
		api.DiscardExpired:       func(r *rig, _ api.MsgID) { r.pass(retains + time.Minute) },
		api.DiscardPurged:        func(r *rig, _ api.MsgID) { r.do(api.Request{Shard: pushed.Shard(), Call: &api.Clear{}}) },
		api.DiscardRemoved: func(r *rig, _ api.MsgID) {
			r.do(api.Request{Shard: pushed.Shard(), Call: &api.Discard{Spans: []api.Span{{N: 1}}}})
		},
		api.DiscardDamaged: func(r *rig, id api.MsgID) {
			r.damage(id, nobody)
			r.receiveFrom(pushed, 1)
		},
	} {
		t.Run(how.String(), func(t *testing.T) {
			r, log := countingRig(t)
			discard(r, r.publish(api.Publication{}, "a").IDs[0])
			var want api.RemovalCounts
			want[how] = 1
			load := r.loadsNow()[pushed.Shard()]
			require.Equal(t, want, load.Tally.Removed)
			require.Zero(t, load.All.Deleted)
			require.Equal(t, how.IsLoss(), load.RecentlyLost == 1)
			require.Contains(t, log.String(), "from="+api.QueueID(pushed).String()+" reason="+how.String()+" messages=1")

			r.restart()
			require.Equal(t, want, r.discardsOf(pushed).Counts)
			require.Equal(t, how.IsLoss(), !r.discardsOf(pushed).LastLoss.IsZero())
		})
	}
}

func TestDeletingASubscriptionDiscardsItsMessages(t *testing.T) {
	r, log := countingRig(t)
	r.publish(api.Publication{}, "a", "b")
	require.EqualValues(t, 2, r.loadsNow()[picky.Shard()].Tally.Filtered)
	r.do(api.Request{Shard: pushed.Shard(), Call: &api.DropShard{}})
	require.EqualValues(t, 2, r.m.stats.Removed[api.DiscardOwnerDeleted].Load())
	require.Contains(t, log.String(), "reason=owner-deleted messages=2")
}

func TestDiscardLogHasARateLimit(t *testing.T) {
	r, log := countingRig(t)
	for range 30 {
		r.publish(api.Publication{}, "a")
		r.failLastAttempt()
	}
	require.Equal(t, 1, strings.Count(log.String(), "reason=undeliverable"))
	r.pass(discardLogPeriod * time.Millisecond)
	require.Equal(t, 2, strings.Count(log.String(), "reason=undeliverable"))
	require.Contains(t, log.String(), "reason=undeliverable messages=29")
}

func TestLossesAreRecentForAnHour(t *testing.T) {
	r, _ := countingRig(t)
	for _, step := range []struct {
		pause time.Duration
		want  int64
	}{{0, 1}, {api.LossMemory - time.Minute, 2}, {api.LossMemory, 1}} {
		r.pass(step.pause)
		r.publish(api.Publication{}, "a")
		r.failLastAttempt()
		require.Equal(t, step.want, r.loadsNow()[pushed.Shard()].RecentlyLost)
	}
	r.pass(api.LossMemory)
	require.Zero(t, r.loadsNow()[pushed.Shard()].RecentlyLost)
	require.EqualValues(t, 3, r.discardsOf(pushed).Lost())
}
