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

// countingRig returns a rig with the subscriptions of rig.subscribe, and its log.
func countingRig(t *testing.T) (*rig, *bytes.Buffer) {
	r, log := newRig(t), new(bytes.Buffer)
	r.m.cfg.Logger = slog.New(slog.NewTextHandler(log, nil))
	r.subscribe()
	return r, log
}

func (r *rig) discardsOf(id api.SubscriptionID) api.Discards {
	status, err := api.ReadPayload[api.PushStatus](r.do(api.Request{Shard: id.Shard(), Call: &api.Status{}}).Payload)
	require.NoError(r.t, err)
	return status.Discards
}

// failLastAttempt gives up the next message of the subscription pushed, which keeps it as a failed message.
func (r *rig) failLastAttempt() {
	call := &api.Delete{Handles: api.HandlesOf(r.receiveFrom(pushed, 1))}
	r.do(api.Request{Shard: pushed.Shard(), Call: call, By: api.Caller("").WithPushResult(api.PushResult{Answer: "status 500"})})
}

// publishAndLose publishes a message that the subscription pushed loses, because no replica can read it.
func (r *rig) publishAndLose() {
	r.damage(r.publish(api.Publication{}, "a").IDs[0], nobody)
	r.receiveFrom(pushed, 1)
}

func TestDiscardsAreCountedAndLogged(t *testing.T) {
	for how, discard := range map[api.Removal]func(r *rig, id api.MsgID){
		api.DiscardExpired: func(r *rig, _ api.MsgID) { r.pass(retains + time.Minute) },
		api.DiscardPurged:  func(r *rig, _ api.MsgID) { r.do(api.Request{Shard: pushed.Shard(), Call: &api.Clear{}}) },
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
			require.Contains(t, log.String(), "from="+pushed.String()+" reason="+how.String()+" messages=1")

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
	require.Contains(t, log.String(), "from="+pushed.String()+" reason=owner-deleted messages=2")
}

func TestDiscardLogHasARateLimit(t *testing.T) {
	r, log := countingRig(t)
	for range 30 {
		r.publishAndLose()
	}
	require.Equal(t, 1, strings.Count(log.String(), "reason=damaged"))
	r.pass(discardLogPeriod * time.Millisecond)
	require.Equal(t, 2, strings.Count(log.String(), "reason=damaged"))
	require.Contains(t, log.String(), "from="+pushed.String()+" reason=damaged messages=29")
}

func TestLossesAreRecentForAnHour(t *testing.T) {
	r, _ := countingRig(t)
	for _, step := range []struct {
		pause time.Duration
		want  int64
	}{{0, 1}, {api.LossMemory - time.Minute, 2}, {api.LossMemory, 1}} {
		r.pass(step.pause)
		r.publishAndLose()
		require.Equal(t, step.want, r.loadsNow()[pushed.Shard()].RecentlyLost)
	}
	r.pass(api.LossMemory)
	require.Zero(t, r.loadsNow()[pushed.Shard()].RecentlyLost)
	require.EqualValues(t, 3, r.discardsOf(pushed).Lost())
}

func TestPreparedMessagesAreDiscardedUnlessTheyAreDecided(t *testing.T) {
	for how, call := range map[api.Removal]api.Call{api.DiscardPurged: &api.Clear{}, api.DiscardOwnerDeleted: &api.DropShard{}} {
		t.Run(how.String(), func(t *testing.T) {
			r, log := countingRig(t)
			r.open(func(a *api.ShardAttributes) { a.Transaction.On = true })
			ids := r.prepare(1, "committed", "rolled back", "undecided", "undecided")
			r.do(api.Request{Call: &api.Decide{Decisions: []api.Decision{{ID: ids[0], Commit: true}, {ID: ids[1]}}}})
			r.do(api.Request{Call: call})
			require.EqualValues(t, 3, r.m.stats.Removed[how].Load())
			require.Contains(t, log.String(), "reason="+how.String()+" messages=3")
			if load := r.loadsNow()[testShard]; how == api.DiscardPurged {
				require.Equal(t, []int64{3, 3, 3}, []int64{load.All.Arrived, load.Tally.Removed[how], load.Discarded})
			}
		})
	}
}

func TestLossesMoveWithTheirShard(t *testing.T) {
	for _, ahead := range []time.Duration{0, 100 * time.Hour} {
		a, b := twoSets(t, ahead, func(a *api.ShardAttributes) { a.MsgRetention = time.Minute })
		pass := func(d time.Duration) { a.pass(d); b.pass(d) }
		a.send("expires before the copy is made")
		pass(2 * time.Minute)
		c := beginCopy(a, b, 2)
		c.catchUp()
		a.send("expires while the copy follows")
		pass(10 * time.Minute)
		c.finish()
		require.Zero(t, b.m.stats.Removed[api.DiscardExpired].Load(), "the old owner has counted them")

		b.restart()
		load := b.loadsNow()[testShard]
		require.Equal(t, []int64{2, 2}, []int64{load.Discarded, load.RecentlyLost}, ahead)
		pass(api.LossMemory - 12*time.Minute)
		require.EqualValues(t, 2, b.loadsNow()[testShard].RecentlyLost, ahead)
		pass(4 * time.Minute)
		require.Zero(t, b.loadsNow()[testShard].RecentlyLost, ahead)
	}
}

func TestSealedShardStaysWhileItHasARecentLoss(t *testing.T) {
	r, _ := twoSets(t, 0, func(a *api.ShardAttributes) { a.MsgRetention = time.Minute })
	r.send("expires")
	r.progress(api.StepSeal, 2)
	require.False(t, r.m.MayRetire(testShard))
	r.pass(2 * time.Minute)
	require.True(t, r.m.Broker().Drained(testShard))
	require.False(t, r.m.MayRetire(testShard))
	r.pass(api.LossMemory)
	r.m.Due(r.now)
	require.True(t, r.m.MayRetire(testShard))
}

func TestFilteredMessagesAreListedAsChangesOfTheLeaderThatCountedThem(t *testing.T) {
	r, _ := countingRig(t)
	changed := func() (filtered int64, listed bool) {
		api.ReadLoads(r.do(api.Request{Call: &api.ListLoads{Changed: true}}).Loads, func(id api.ShardID, l *api.Load) {
			if id == picky.Shard() {
				filtered, listed = l.Tally.Filtered, true
			}
		})
		return filtered, listed
	}
	changed()
	_, listed := changed()
	require.False(t, listed)
	r.publish(api.Publication{}, "a", "b")
	r.publish(api.Publication{Tags: []string{"rare"}}, "c")
	r.publish(api.Publication{}, "d")
	filtered, _ := changed()
	require.EqualValues(t, 3, filtered)
	r.publish(api.Publication{}, "e")
	filtered, _ = changed()
	require.EqualValues(t, 4, filtered)

	r.publish(api.Publication{}, "f")
	r.m.Follow()
	r.term++
	r.m.Lead(r.term)
	r.publish(api.Publication{}, "g")
	filtered, _ = changed()
	require.EqualValues(t, 1, filtered)
	require.EqualValues(t, 6, r.m.stats.Filtered.Load())
}
