package engine

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
)

// In smallBudget, 1 % is 100 ids or due times.
const smallBudget = 1_000_000

func deduplicating(a *api.ShardAttributes) { a.Dedup.Window = time.Hour }

// openQueue opens a further queue with one shard.
func (r *rig) openQueue(id api.QueueID, change func(*api.ShardAttributes)) api.ShardID {
	a := api.DefaultQueueAttributes().ShardAttributes
	change(&a)
	require.Nil(r.t, r.do(api.Request{Shard: id.Shard(0), Call: &api.OpenShard{Attributes: a, Version: 1}}).Err)
	return id.Shard(0)
}

func (r *rig) sendIDs(to api.ShardID, first, n int) *api.Error {
	req := keyedSend(first, n, "x", asDedupID)
	req.Shard = to
	return r.do(req).Err
}

func TestIDsOfAnEmptiedQueueStopOnlyThatQueue(t *testing.T) {
	r := newRigWithMemory(t, &Memory{Limit: smallBudget}, deduplicating)
	other := r.openQueue(8, deduplicating)
	require.Nil(t, r.sendIDs(testShard, 0, 3500))
	for messages := r.receive(256); len(messages) > 0; messages = r.receive(256) {
		for _, m := range messages {
			r.delete(m.Handle)
		}
	}
	refusal := r.sendIDs(testShard, 3500, 1)
	require.True(t, refusal.Equal(api.ErrMemoryFull))
	require.ErrorContains(t, refusal, "shorten its deduplication window")
	require.NotContains(t, refusal.Text, "consume")

	for _, call := range []api.Call{
		keyedSend(0, 1, "x", asDedupID).Call, keyedSend(0, 1, "x", asGroup).Call,
		&api.Send{Bodies: [][]byte{{1}}, Delay: time.Second},
	} {
		require.Nil(t, r.do(api.Request{Shard: other, Call: call}).Err)
	}
	require.Nil(t, r.do(api.Request{Shard: r.openQueue(9, transactional), Call: &api.Prepare{Bodies: [][]byte{{1}}}}).Err)
	require.Nil(t, r.sendIDs(other, 1, 100))
	require.True(t, r.sendIDs(other, 101, 1).Equal(api.ErrMemoryFull), "it has become large")

	r.pass(2 * time.Minute)
	a := api.DefaultQueueAttributes().ShardAttributes
	a.Dedup.Window = time.Minute
	require.Nil(t, r.do(api.Request{Call: &api.SetShard{Attributes: a, Version: 2}}).Err)
	r.pass(time.Second)
	require.Nil(t, r.sendIDs(testShard, 3500, 1), "the advice helps")
}

func TestManySmallShardsStopAtTheCeiling(t *testing.T) {
	budget := &Memory{Limit: smallBudget}
	r := newRigWithMemory(t, budget, nil)
	for id := range api.QueueID(200) {
		refusal := r.sendIDs(r.openQueue(100+id, deduplicating), 0, 50)
		if id < 90 {
			require.Nil(t, refusal)
		} else {
			require.Equal(t, api.ErrMemoryFullOfOthers(), refusal)
		}
	}
	require.EqualValues(t, smallBudget*45/100, budget.state.Load())
	r.send("plain")
}

func TestTopicIsJudgedWithItsSubscriptions(t *testing.T) {
	r := newRigWithMemory(t, new(Memory), nil)
	r.subscribe()
	r.m.SetPeerPressure(set.MemoryFull, smallBudget)
	publish := func(first, n int) *api.Error {
		send := keyedSend(first, n, "x", asGroup).Call.(*api.Send)
		call := &api.Publish{Bodies: send.Bodies, Attributes: send.Attributes, Publication: api.Publication{Tags: []string{"rare"}}}
		return r.do(api.Request{Shard: topic.Shard(), Call: call}).Err
	}
	require.Nil(t, publish(0, 40), "no subscription is large with 40 groups")
	require.ErrorContains(t, publish(40, 1), "this topic's subscriptions")
	require.Equal(t, []MemoryUser{{topic.Shard(), r.m.b.Memory()}}, r.m.LargestMemoryUsers(5))
	require.Nil(t, r.do(api.Request{Shard: picky.Shard(), Call: &api.DropShard{}}).Err)
	require.Nil(t, publish(40, 1))
}

func TestLeaderJudgesByTheBudgetOfItsFullestFollower(t *testing.T) {
	r := newRigWithMemory(t, &Memory{Limit: 100 * smallBudget}, deduplicating)
	r.m.SetPeerPressure(set.MemoryFull, smallBudget)
	require.Nil(t, r.sendIDs(testShard, 0, 101))
	require.True(t, r.sendIDs(testShard, 101, 1).Equal(api.ErrMemoryFull))
}

func TestLargestMemoryUsersComeFirst(t *testing.T) {
	r := newRigWithMemory(t, new(Memory), nil)
	for _, n := range rand.New(rand.NewPCG(1, 2)).Perm(20) {
		require.Nil(t, r.sendIDs(r.openQueue(api.QueueID(100+n), deduplicating), 0, 1+n))
	}
	users := r.m.LargestMemoryUsers(3)
	require.Len(t, users, 3)
	for i, u := range users {
		require.EqualValues(t, 119-i, u.Unit.Queue())
		require.Equal(t, api.MemoryOfDedupIDs, u.Mostly())
	}
}
