package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestRewindReplaysFIFOMessagesInFlight(t *testing.T) {
	r := newRig(t)
	ask := func(call api.Call) *api.Reply { return r.do(api.Request{Shard: api.QueueID(30).Shard(0), Call: call}) }
	ask(&api.OpenShard{Version: 1, Attributes: api.ShardAttributes{
		VisibilityTimeout: time.Minute, MsgRetention: time.Hour, Rewind: time.Hour, Groups: api.GroupPolicy{FIFO: true},
	}})
	ask(&api.Send{Bodies: [][]byte{[]byte("a"), []byte("b")}})
	held := ask(&api.Receive{Max: 1}).Messages
	require.Nil(t, ask(&api.Rewind{Time: held[0].Enqueued}).Err)
	r.restart()
	require.Nil(t, ask(&api.Delete{Handles: api.HandlesOf(held)}).Errors[0])
	require.Equal(t, []string{"a"}, bodies(ask(&api.Receive{Max: 1}).Messages))
}
