package engine

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

func newRigWithMemory(t *testing.T, budget *Memory, change func(*api.ShardAttributes)) *rig {
	r := newRig(t)
	r.m.cfg.Memory = budget
	r.do(api.Request{Call: &api.RaiseLevel{Level: api.NewestLevel}})
	r.open(change)
	return r
}

// keyedSend has n messages, whose keys are made from the numbers from first on.
func keyedSend(first, n int, body string, keys func(id string) api.MessageKeys) api.Request {
	send := &api.Send{Bodies: slices.Repeat([][]byte{[]byte(body)}, n)}
	for i := range n {
		send.Attributes = append(send.Attributes, api.PackedAttributes{}.WithKeys(keys(strconv.Itoa(first+i))))
	}
	return api.Request{Call: send}
}

func asGroup(id string) api.MessageKeys   { return api.MessageKeys{GroupID: id} }
func asDedupID(id string) api.MessageKeys { return api.MessageKeys{DedupID: id} }

func TestLowMemoryCombinesGroupsAndKeepsTheirOrder(t *testing.T) {
	const groups = 6000
	budget := &Memory{Limit: 2_000_000}
	r := newRigWithMemory(t, budget, func(a *api.ShardAttributes) { a.Groups.FIFO = true })
	for _, body := range []string{"a", "b"} {
		for first := 0; first < groups; first += 100 {
			require.Nil(t, r.do(keyedSend(first, 100, body, asGroup)).Err)
		}
		require.Equal(t, set.MemoryLow, budget.pressure())
	}
	follower := New(r.config())
	for index := uint64(3); index <= r.index; index++ {
		follower.Apply(index, r.term, r.log[index])
	}
	require.Equal(t, r.m.b.Encode(), follower.b.Encode(), "a replica with ample memory has the same state")

	got := map[string]string{}
	for messages := r.receive(256); len(messages) > 0; messages = r.receive(256) {
		var handles []api.Handle
		for _, m := range messages {
			got[m.Attributes.Keys().GroupID] += string(m.Body)
			handles = append(handles, m.Handle)
		}
		r.delete(handles...)
	}
	for i := range groups {
		require.Equal(t, "ab", got[strconv.Itoa(i)])
	}
	require.Zero(t, budget.state.Load())
}

func TestFullMemoryRefusesOnlyMessagesThatNeedIt(t *testing.T) {
	relief := map[string]func(*rig){
		"the ids of an idle queue expire": func(r *rig) { r.pass(time.Minute + time.Second) },
		"the queue is deleted":            func(r *rig) { r.do(api.Request{Call: &api.DropShard{}}) },
		"the replica is removed":          func(r *rig) { r.m.Close() },
	}
	for name, relieve := range relief {
		budget := &Memory{Limit: 1_000_000}
		deduplicate := func(a *api.ShardAttributes) { a.Dedup.Window = time.Minute }
		filled, r := newRigWithMemory(t, budget, deduplicate), newRigWithMemory(t, budget, deduplicate)
		require.Nil(t, filled.do(keyedSend(0, 3000, "x", asDedupID)).Err)
		require.Nil(t, filled.do(keyedSend(3000, 4000, "x", asDedupID)).Err)
		for _, req := range []api.Request{
			keyedSend(0, 1, "x", asDedupID), keyedSend(0, 1, "x", asGroup),
			{Call: &api.Send{Bodies: [][]byte{{1}}, Delay: time.Second}}, {Call: &api.Prepare{Bodies: [][]byte{{1}}}},
		} {
			require.Equal(t, api.ErrMemoryFullOfOthers(), r.do(req).Err)
		}
		r.send("plain")
		r.delete(r.receive(1)[0].Handle)
		relieve(filled)
		require.Nil(t, r.do(keyedSend(0, 1, "x", asDedupID)).Err, name)
	}
}

func TestOnlyTheMemoryOfReceivedMessagesLimitsReceives(t *testing.T) {
	budget := &Memory{Limit: 2_000_000} // for 2,000 locks
	r := newRigWithMemory(t, budget, nil)
	budget.state.Add(budget.Limit) // the ids of another set
	r.send(slices.Repeat([]string{"x"}, 3000)...)
	require.Len(t, r.receive(1999), 1999)
	last := api.Request{Call: &api.Receive{Max: 1, Attempt: api.DedupHash{1}, ReceiveOptions: api.AllReceiveOptions}}
	require.Len(t, r.do(last).Messages, 1)
	require.Equal(t, api.ErrInFlightMemory, r.do(api.Request{Call: &api.Receive{Max: 1}}).Err)
	repeated := r.do(last).Messages
	require.Len(t, repeated, 1, "a repetition needs no new lock")
	r.delete(repeated[0].Handle)
	require.Len(t, r.receive(1), 1)
}

func TestReceivedMessagesOfAPeerLimitLocks(t *testing.T) {
	r := newRigWithMemory(t, new(Memory), nil)
	r.m.SetPeerPressure(set.ReceivedFull, 0)
	require.Nil(t, r.do(keyedSend(0, 2*shardAllowance, "x", asGroup)).Err)
	require.Len(t, r.receive(shardAllowance), shardAllowance)
	require.Equal(t, api.ErrInFlightMemory, r.do(api.Request{Call: &api.Receive{Max: 1}}).Err)
	r.pass(time.Minute)
	require.Len(t, r.receive(1), 1, "the locks have expired")
}

func TestDeadLettersThatCannotLeaveStopReceives(t *testing.T) {
	r := newRigWithMemory(t, &Memory{Limit: 4_000_000}, func(a *api.ShardAttributes) {
		a.DeadLetter = api.DeadLetterPolicy{Queue: 9, MaxReceiveCount: 1}
	})
	require.Nil(t, r.do(keyedSend(0, 2*shardAllowance, "x", asGroup)).Err)
	require.Len(t, r.receive(shardAllowance), shardAllowance)
	r.pass(time.Minute)
	refusal := r.do(api.Request{Call: &api.Receive{Max: 1}}).Err
	require.True(t, refusal.Equal(api.ErrInFlightMemory))
	require.ErrorContains(t, refusal, "dead-letter queue")
	require.Nil(t, r.do(api.Request{Call: &api.Forget{Number: 1}}).Err)
	require.Len(t, r.receive(1), 1)
}

func TestOverdueGroupsWaitForDeadLettersThatCannotLeave(t *testing.T) {
	r := newRigWithMemory(t, &Memory{Limit: 4_000_000}, func(a *api.ShardAttributes) {
		a.DeadLetter = api.DeadLetterPolicy{Queue: 9, Policy: api.PolicyAge, MaxTimeToLive: 5 * time.Second}
	})
	for _, first := range []int{0, shardAllowance} {
		require.Nil(t, r.do(keyedSend(first, shardAllowance, "x", asGroup)).Err)
		r.pass(10 * time.Second)
		require.EqualValues(t, shardAllowance, r.m.b.TransferCount(testShard))
	}
	require.Nil(t, r.do(api.Request{Call: &api.Forget{Number: shardAllowance}}).Err)
	r.pass(2 * time.Second)
	require.EqualValues(t, shardAllowance, r.m.b.TransferCount(testShard), "the other groups follow")
}

func TestConsumerThatDeletesNothingDoesNotReachTheWholeBacklog(t *testing.T) {
	for _, kind := range []string{"plain", "fair", "FIFO"} {
		r := newRigWithMemory(t, new(Memory), func(a *api.ShardAttributes) { a.Groups.FIFO = kind == "FIFO" })
		keys := asGroup
		if kind == "plain" {
			keys = func(string) api.MessageKeys { return api.MessageKeys{} }
		}
		for range 2 {
			require.Nil(t, r.do(keyedSend(0, 2*shardAllowance, "x", keys)).Err)
		}
		r.m.SetPeerPressure(set.ReceivedFull, 0)
		for count := 1; count <= 3; count++ {
			messages := r.receive(shardAllowance)
			require.Len(t, messages, shardAllowance)
			for _, m := range messages {
				require.Equal(t, count, m.DequeueCount, kind)
			}
			r.pass(time.Minute)
		}
		require.Len(t, r.receive(shardAllowance+1), shardAllowance+1, "new messages follow the returned ones")
	}
}

func TestFullMemoryHoldsUpOnlyDelayedDeliveriesBehindABacklog(t *testing.T) {
	r := newRigWithMemory(t, new(Memory), nil)
	r.m.SetPeerPressure(set.MemoryFull, 0)
	deliver := func(number uint64, delay time.Duration) *api.Error {
		share := api.Share{Shard: testShard, From: api.QueueID(99).Shard(0), Number: number, Indexes: []uint16{0}}
		call := &api.Spread{IDs: []api.MsgID{1}, Bodies: [][]byte{{1}}, Shares: []api.Share{share}, Delay: delay}
		return r.do(api.Request{Call: call}).Err
	}
	require.Nil(t, deliver(0, time.Minute))
	r.send(slices.Repeat([]string{"x"}, shardAllowance)...)
	require.Nil(t, deliver(1, 0))
	require.True(t, deliver(2, time.Minute).Equal(api.ErrMemoryFull))
	r.receive(2)
	require.Nil(t, deliver(2, time.Minute))
}

func TestSendsWaitWhileNewReferencesFillTheirShareOfMemory(t *testing.T) {
	r := newRigWithMemory(t, &Memory{Limit: 100 << 20}, nil)
	for lane := int64(1); !r.m.BuffersFull(); lane++ {
		r.m.refs.Load().Add(msgindex.Key{Shard: 99, Lane: lane}, 0, 1, 0, 1, start, 1)
	}
	r.send("x")
	refused, _ := r.submit(keyedSend(0, 1, "x", asGroup))
	require.ErrorIs(t, refused.err, api.ErrBusy)
	require.Len(t, r.receive(1), 1)
}

func TestFullShardStillSaysWhatItHasStored(t *testing.T) {
	r := newRigWithMemory(t, new(Memory), func(a *api.ShardAttributes) { a.Assignment.Active = "\x20" })
	r.m.SetPeerPressure(set.MemoryFull, 0)
	r.m.SetSpace(set.SpaceSoft)
	repetition := keyedSend(0, 1, "x", asGroup)
	send := repetition.Call.(*api.Send)
	send.Session, send.RepeatOnly = api.Session{ID: 7, Epoch: 1, Number: 1}, true
	require.ErrorIs(t, r.do(repetition).Err, api.ErrSession)

	r.m.SetSpace(set.SpaceHard)
	query := &api.Transfer{From: api.QueueID(99).Shard(0), Query: true}
	require.ErrorIs(t, r.do(api.Request{Call: query}).Err, api.ErrSealed)
}
