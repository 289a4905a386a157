package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestPushStatusSurvivesAChangeOfLeader(t *testing.T) {
	r := newRig(t)
	r.subscribe()
	r.publish(api.Publication{}, "a")
	attempt := func(result api.PushResult) {
		call := &api.ChangeVisibility{Handles: api.HandlesOf(r.receiveFrom(pushed, 1))}
		require.Nil(t, r.do(api.Request{Shard: pushed.Shard(), Call: call, By: api.Caller("").WithPushResult(result)}).Err)
	}
	attempt(api.PushResult{Answer: "time-out"})
	r.pass(time.Minute)
	attempt(api.PushResult{Answer: "status 503", CircuitOpen: true})

	r.m.Follow()
	r.m.Lead(r.term)
	status, err := api.ReadPayload[api.PushStatus](r.do(api.Request{Shard: pushed.Shard(), Call: &api.Status{}}).Payload)
	require.NoError(t, err)
	require.Equal(t, "status 503", status.LastError)
	require.EqualValues(t, 2, status.Failures)
	require.True(t, status.CircuitOpen)
	require.Equal(t, time.Minute.Milliseconds(), r.loadsNow()[pushed.Shard()].Failing)
	require.Zero(t, r.loadsNow()[outbox.Shard()].Failing)

	r.do(api.Request{Shard: pushed.Shard(), Call: &api.DropShard{}})
	require.Empty(t, r.m.pushes)
}
