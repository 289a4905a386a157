package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func (r *rig) changeAttributes(id api.ShardID, change func(*api.ShardAttributes)) {
	a, version, _ := r.m.b.Attributes(id)
	change(&a)
	call := &api.SetShard{Version: version + 1, Attributes: a, Subscriber: r.m.b.Subscriber(id)}
	require.Nil(r.t, r.do(api.Request{Shard: id, Call: call}).Err)
}

func TestPendingDeferredPurgeDeletesNothing(t *testing.T) {
	r, log := countingRig(t)
	r.publish(api.Publication{}, "later")
	r.changeAttributes(pushed.Shard(), func(a *api.ShardAttributes) { a.PurgedBefore = r.m.now + 60_000 })
	require.Len(t, r.receiveFrom(pushed, 1), 1)
	require.Contains(t, log.String(), "purge the queue again")
}

// rigWithGroup sends three messages to one group of a FIFO shard, and receives the first two.
func rigWithGroup(t *testing.T) (r *rig, ask func(api.Call) *api.Reply, handles []api.Handle) {
	r = newRig(t)
	ask = func(call api.Call) *api.Reply { return r.do(api.Request{Shard: api.QueueID(30).Shard(0), Call: call}) }
	ask(&api.OpenShard{Version: 1, Attributes: api.ShardAttributes{
		VisibilityTimeout: time.Minute, MsgRetention: time.Hour, Groups: api.GroupPolicy{FIFO: true},
		DeadLetter: api.DeadLetterPolicy{Queue: 9, MaxReceiveCount: 5},
	}})
	send, keys := new(api.Send), api.MessageAttributes{GroupID: "g"}
	for _, body := range []string{"a", "b", "c"} {
		send.Add(api.Content{Body: []byte(body), MessageAttributes: keys})
	}
	ask(send)
	return r, ask, api.HandlesOf(ask(&api.Receive{Max: 2, ReceiveOptions: api.AllReceiveOptions}).Messages)
}

func TestPurgeKeepsADeadLetterThatWaitsForItsGroup(t *testing.T) {
	_, ask, handles := rigWithGroup(t)
	ask(&api.DeadLetterNow{Handles: handles[1:]})
	require.Nil(t, ask(new(api.Clear)).Err)
	require.Equal(t, []string{"b"}, bodies(ask(&api.TransferList{Max: 9}).Messages))
}

func TestDeadLetterByIDIsListedAtOnceAndOutlivesRetentionAndPurge(t *testing.T) {
	r, ask, _ := rigWithGroup(t)
	ask(&api.ChangeMessage{At: api.ShardPosition{Lane: api.FirstGroupLane, Seq: 2}, Change: api.ChangeDeadLetter})
	require.Equal(t, []string{"c"}, bodies(ask(&api.TransferList{Max: 9}).Messages))
	require.Nil(t, ask(new(api.Clear)).Err)
	r.pass(2 * time.Hour)
	r.restart()
	require.Equal(t, []string{"c"}, bodies(ask(&api.TransferList{Max: 9}).Messages))
}
