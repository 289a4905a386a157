package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// jump makes the wall clock jump.
func (r *rig) jump(by time.Duration) {
	r.m.SetAhead(r.m.Ahead() + by.Milliseconds())
	r.settle()
}

// After wall-clock jumps, each message keeps the time that the clock showed when it was sent, and a rewind finds messages by these
// times.
func TestDisplayedTimesFollowWallClockJumps(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.Rewind = 24 * time.Hour; a.VisibilityTimeout = time.Minute })
	clock := func() time.Time { return time.UnixMilli(r.now + r.m.Ahead()) }
	sent := map[string]time.Time{}
	send := func(body string) {
		sent[body] = clock()
		r.send(body)
		r.now += 1000
	}
	send("before")
	r.jump(8 * time.Hour)
	send("after the sleep")
	r.jump(-time.Hour)
	send("put right")
	require.Equal(t, sent["before"], r.status().MinMsgTime)
	require.Equal(t, clock(), r.status().Now)
	got := r.receive(9)
	for _, m := range got {
		require.Equal(t, sent[string(m.Body)], m.Enqueued, "%s", m.Body)
		require.Equal(t, clock(), m.FirstDequeue)
		require.Equal(t, clock().Add(time.Minute), m.NextVisible)
		r.delete(m.Handle)
	}
	for _, c := range []struct {
		to   time.Time
		want []string
	}{
		{sent["put right"], []string{"after the sleep", "put right"}}, // both show this or a later time
		{sent["after the sleep"], []string{"after the sleep", "put right"}},
		{sent["before"].Add(time.Second), []string{"after the sleep", "put right"}},
		{sent["before"], []string{"before", "after the sleep", "put right"}},
	} {
		r.restart()
		require.Nil(t, r.do(api.Request{Call: &api.Rewind{Time: c.to}}).Err)
		got := r.receive(9)
		require.Equal(t, c.want, bodies(got))
		for _, m := range got {
			require.Equal(t, sent[string(m.Body)], m.Enqueued, "%s after a restart", m.Body)
			r.delete(m.Handle)
		}
	}
	require.Equal(t, api.ErrRewindTime, r.do(api.Request{Call: &api.Rewind{Time: clock().Add(2 * time.Hour)}}).Err)
	require.Equal(t, api.ErrRewindTime, r.do(api.Request{Call: &api.Rewind{Time: clock().Add(-25 * time.Hour)}}).Err)
}

// How long a delivery is retried depends on the message's real age, not on corrections of the wall clock.
func TestClockCorrectionDoesNotAgeMessages(t *testing.T) {
	r := newRig(t)
	r.subscribe()
	r.publish(api.Publication{Tags: []string{"a"}}, "m")
	published := r.now
	r.now += 5000
	r.jump(56 * 365 * 24 * time.Hour)
	got := r.receiveFrom(pushed, 1)
	require.Len(t, got, 1)
	require.Equal(t, published, got[0].Enqueued.UnixMilli())
	require.Less(t, got[0].NextVisible.Sub(got[0].Enqueued), time.Hour)
}

func TestWallOffsetIsCommittedWithTheLock(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	for _, offset := range []int64{4000, -70} {
		r.send("m")
		r.m.ObserveWallOffset(offset)
		before := r.index
		require.Len(t, r.receive(1), 1)
		require.Equal(t, before+1, r.index)
		r.restart()
		require.Equal(t, offset, r.m.WallOffset())
	}
	r.m.ObserveWallOffset(-69)
	r.send("m")
	require.EqualValues(t, -70, r.m.WallOffset(), "rounding is not recorded")
}
