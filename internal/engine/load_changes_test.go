package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestFormerLeaderCompletesAnEmptyReceive(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("a")
	r.submit(api.Request{Call: &api.Clear{}})
	require.NotNil(t, r.propose())
	receive, _ := r.submit(api.Request{Call: &api.Receive{Max: 1}})
	require.NotNil(t, r.propose())

	r.m.Follow()
	r.applyHeld()
	require.Equal(t, 1, receive.n)
	require.NoError(t, receive.err)
	require.Empty(t, receive.got.Reply.Messages)
}

func TestFailingSubscriptionStaysListedAsChanged(t *testing.T) {
	r := newRig(t)
	r.stopKeepalive() // a keepalive entry would touch the shard
	r.subscribe()
	r.publish(api.Publication{}, "a")
	retry := &api.ChangeVisibility{Handles: api.HandlesOf(r.receiveFrom(pushed, 1))}
	failure := api.Caller("").WithPushResult(api.PushResult{Answer: "status 503"})
	require.Nil(t, r.do(api.Request{Shard: pushed.Shard(), Call: retry, By: failure}).Err)
	failing := func() (ms int64) {
		changed := r.do(api.Request{Call: &api.ListLoads{Changed: true}})
		api.ReadLoads(changed.Loads, func(_ api.ShardID, l *api.Load) { ms += l.Failing })
		return ms
	}
	idle := 2*api.LoadSpan + time.Second
	failing()
	r.pass(idle)
	require.Equal(t, idle.Milliseconds(), failing())
}
