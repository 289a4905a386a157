package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// shutDownFor simulates that the whole set is down for d.
func (r *rig) shutDownFor(d time.Duration) {
	r.now += d.Milliseconds()
	r.restart()
}

// stopKeepalive makes the leader write no keepalive entries, and count gaps in the log for retention.
func (r *rig) stopKeepalive() {
	r.m.cfg.NoDowntime = true
	r.m.keepalive.next.cancel()
}

func TestDowntimeDoesNotCountForRetention(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.MsgRetention = time.Hour })
	r.send("a")
	require.Nil(t, r.sendDelayed(24*time.Hour, "due while nobody was there"))
	r.pass(20 * time.Minute)
	r.shutDownFor(5 * 24 * time.Hour)
	r.pass(2 * time.Second)
	r.send("b")
	require.EqualValues(t, 3, r.status().Active)
	r.pass(20 * time.Minute)
	r.shutDownFor(time.Hour)
	r.pass(18 * time.Minute)
	r.restart() // a change of leader without downtime
	require.EqualValues(t, 3, r.status().Active)
	r.pass(3 * time.Minute)
	require.EqualValues(t, 2, r.status().Active, "an hour is over for the first one")
	r.pass(18 * time.Minute)
	require.EqualValues(t, 2, r.status().Active)
	r.pass(3 * time.Minute)
	require.Zero(t, r.status().Active)
	require.Empty(t, r.live())
	r.pass(2 * time.Hour)
	entries := r.index
	r.pass(24 * time.Hour)
	require.Equal(t, entries, r.index, "a set without messages need not show that it is there")
}

// Messages expire on time even if no client sends or receives.
func TestIdleTimeIsNotDowntime(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("a")
	r.pass(4*24*time.Hour - 2*time.Second)
	require.Len(t, r.live(), 1)
	require.Empty(t, r.m.b.Downtimes(r.now))
	r.pass(4 * time.Second)
	require.Empty(t, r.live())
}

// A message that passed its time to live during downtime is dead-lettered, even if its retention ends a second later.
func TestMessageAgedDuringDowntimeIsDeadLettered(t *testing.T) {
	for _, away := range []time.Duration{50 * time.Second, time.Hour, 10 * 24 * time.Hour} {
		r := newRig(t)
		r.open(func(a *api.ShardAttributes) {
			a.MsgRetention = time.Minute
			a.DeadLetter = api.DeadLetterPolicy{Queue: 7, Policy: api.PolicyAge, MaxTimeToLive: 59 * time.Second}
		})
		r.send("a")
		r.pass(15 * time.Second)
		r.shutDownFor(away)
		r.pass(time.Hour)
		require.EqualValues(t, 1, r.m.b.TransferCount(testShard), "after %v", away)
		require.Equal(t, []string{"a"}, bodies(r.do(api.Request{Call: &api.TransferList{Max: 9}}).Messages))
	}
}
