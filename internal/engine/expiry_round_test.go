package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

const roundGroups = 8 * scanLimit

// sendToEvery sends one message to every nth of roundGroups groups.
func (r *rig) sendToEvery(n int) {
	for first := 0; first < roundGroups; first += 512 {
		req := keyedSend(first, 512, "x", asGroup)
		send := req.Call.(*api.Send)
		send.Bodies = send.Bodies[:512/n]
		for i := range send.Bodies {
			send.Attributes[i] = send.Attributes[i*n]
		}
		send.Attributes = send.Attributes[:512/n]
		require.Nil(r.t, r.do(req).Err)
	}
}

func (r *rig) storedReady() int64 {
	status, _ := r.m.b.Status(testShard, r.m.now)
	return status.Active
}

func TestGroupsExpireTogetherAfterARestart(t *testing.T) {
	r := newRigWithMemory(t, new(Memory), func(a *api.ShardAttributes) { a.MsgRetention = 20 * time.Second })
	r.sendToEvery(1)
	r.restart()
	r.pass(19 * time.Second)
	require.EqualValues(t, roundGroups, r.storedReady())
	before := r.index
	r.pass(2 * time.Second)
	require.Zero(t, r.storedReady())
	require.LessOrEqual(t, r.index-before, uint64(roundGroups/scanLimit+4))
	r.pass(10 * time.Second)
	require.Nil(t, r.m.views.byID[testShard].round, "an empty shard needs no rounds")
}

func TestScatteredGroupsExpireBetweenLiveOnes(t *testing.T) {
	r := newRigWithMemory(t, new(Memory), func(a *api.ShardAttributes) { a.MsgRetention = 20 * time.Second })
	r.sendToEvery(1)
	r.pass(5 * time.Second)
	r.sendToEvery(1)
	r.pass(5 * time.Second)
	r.sendToEvery(64)
	r.pass(11 * time.Second)
	require.EqualValues(t, roundGroups+roundGroups/64, r.storedReady())
	r.pass(5 * time.Second)
	require.EqualValues(t, roundGroups/64, r.storedReady())
}

func TestTimeToLiveKeepsPaceWithTheMover(t *testing.T) {
	r := newRigWithMemory(t, new(Memory), func(a *api.ShardAttributes) {
		a.DeadLetter = api.DeadLetterPolicy{Queue: 9, Policy: api.PolicyAge, MaxTimeToLive: 5 * time.Second}
	})
	r.sendToEvery(1)
	r.pass(5500 * time.Millisecond)
	require.LessOrEqual(t, r.m.b.TransferCount(testShard), int64(2*scanLimit))
	moved := int64(0)
	for range 2 * roundGroups / scanLimit {
		moved += r.m.b.TransferCount(testShard)
		require.Nil(t, r.do(api.Request{Call: &api.Forget{Number: uint64(moved)}}).Err)
		r.pass(10 * time.Millisecond)
	}
	require.EqualValues(t, roundGroups, moved)
}
