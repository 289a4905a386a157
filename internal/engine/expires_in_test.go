package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// listedExpiry returns the ExpiresIn of a shard that must be listed as changed, in whole minutes.
func (r *rig) listedExpiry(id api.ShardID) time.Duration {
	r.t.Helper()
	listed := map[api.ShardID]time.Duration{}
	api.ScanLoads(r.do(api.Request{Call: &api.ListLoads{Changed: true}}).Loads, func(id api.ShardID, l *api.Load) {
		listed[id] = time.Duration(l.ExpiresIn) * time.Millisecond
	})
	require.Contains(r.t, listed, id)
	return listed[id].Round(time.Minute)
}

func TestExpiresInLeavesOutPausesAndDowntime(t *testing.T) {
	r := newestRig(t, func(a *api.ShardAttributes) { a.MsgRetention = 10 * time.Minute })
	r.send("a")
	r.pass(3 * time.Minute)
	require.Equal(t, 7*time.Minute, r.listedExpiry(testShard))
	r.pause(testShard, true)
	require.Zero(t, r.listedExpiry(testShard))
	r.pass(time.Hour)
	r.pause(testShard, false)
	require.Equal(t, 7*time.Minute, r.listedExpiry(testShard))
	r.shutDownFor(time.Hour)
	require.Equal(t, 7*time.Minute, r.listedExpiry(testShard))
	require.Greater(t, r.loadsNow()[testShard].Oldest, (2 * time.Hour).Milliseconds())
}

func TestExpiresInOfAPauseStopsWhenTheLevelRises(t *testing.T) {
	r := newestRig(t, func(a *api.ShardAttributes) { a.MsgRetention = 10 * time.Minute })
	r.m.cfg.SharedLevel = func() api.SharedLevel { return api.FloorLevel }
	r.send("a")
	r.pause(testShard, true)
	r.pass(6 * time.Minute)
	require.Equal(t, 4*time.Minute, r.listedExpiry(testShard), "a resume would count the pause")
	r.m.cfg.SharedLevel = nil
	require.Zero(t, r.listedExpiry(testShard))
}

func TestExpiresInRestartsAtARedrive(t *testing.T) {
	for _, group := range []string{"", "g"} {
		r := subscribedRig(t)
		r.publishTo(group, "fails")
		r.failLastAttempt()
		r.pass(time.Minute)
		require.Zero(t, r.listedExpiry(pushed.Shard()))
		r.publishTo(group, "waits")
		r.pass(7 * time.Minute)
		r.redriveAll(pushed)
		require.Equal(t, 3*time.Minute, r.listedExpiry(pushed.Shard()), "the redriven message hides no other")
		for _, m := range r.receiveFrom(pushed, 2) {
			if string(m.Body) == "waits" {
				r.do(api.Request{Shard: pushed.Shard(), Call: &api.Delete{Handles: []api.Handle{m.Handle}}})
			}
		}
		require.Equal(t, 10*time.Minute, r.listedExpiry(pushed.Shard()))
	}
}

func TestExpiresInSkipsMessagesBehindAReplay(t *testing.T) {
	r := subscribedRig(t)
	from := r.now
	r.publishTo("", "a")
	r.pass(6 * time.Minute)
	require.Equal(t, 4*time.Minute, r.listedExpiry(pushed.Shard()))
	replay := &api.Replay{Start: api.ReplayStart{From: from}}
	require.Nil(t, r.do(api.Request{Shard: pushed.Shard(), Call: replay}).Err)
	r.pass(2 * time.Minute)
	require.Equal(t, 8*time.Minute, r.listedExpiry(pushed.Shard()), "only the copy ages")
	delivered := &api.Delete{Handles: api.HandlesOf(r.receiveFrom(pushed, 1))}
	require.Nil(t, r.do(api.Request{Shard: pushed.Shard(), Call: delivered}).Err)
	require.Equal(t, 4*time.Minute, r.listedExpiry(pushed.Shard()))
}
