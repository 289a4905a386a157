package layout_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
)

type table struct {
	queue      *api.Queue
	topic      *api.Topic
	relocation *api.Relocation
}

func (t table) QueueByID(api.QueueID) *api.Queue                  { return t.queue }
func (t table) TopicByID(api.TopicID) *api.Topic                  { return t.topic }
func (t table) Relocation(api.QueueID) *api.Relocation            { return t.relocation }
func (t table) SubscriptionByShard(api.ShardID) *api.Subscription { return nil }

const id = api.QueueID(7)

// on returns a queue with one shard on each of the sets.
func on(epoch uint64, sets ...api.SetID) *api.Queue {
	q := &api.Queue{ID: id, Name: "q", Placement: api.Placement{Relocations: epoch - 1}}
	for i, set := range sets {
		q.Shards = append(q.Shards, api.Shard{ID: id.Shard(uint8(i)), Set: set})
	}
	return q
}

func copyTo(epoch uint64, set api.SetID) *api.Relocation {
	return &api.Relocation{QueueID: id, Epoch: epoch, Method: api.Copying, To: on(epoch, set).Shards}
}

func TestNextLayout(t *testing.T) {
	for name, c := range map[string]struct {
		table         table
		refused, next *api.Queue
	}{
		"the table is newer":                {table{queue: on(2, 2), relocation: copyTo(3, 3)}, on(1, 1), on(2, 2)},
		"the table has the relocation":      {table{queue: on(1, 1), relocation: copyTo(2, 2)}, on(1, 1), on(2, 2)},
		"the copy has not taken over":       {table{queue: on(1, 1), relocation: copyTo(2, 2)}, on(2, 2), on(2, 2)},
		"the guess was given up":            {table{queue: on(2, 1)}, on(2, 2), on(2, 1)},
		"the guess was right, and moves on": {table{queue: on(2, 2), relocation: copyTo(3, 3)}, on(2, 2), on(3, 3)},
		"it has switched":                   {table{queue: on(2, 2), relocation: copyTo(2, 2)}, on(2, 2), on(2, 2)},
		"the table knows nothing":           {table{queue: on(1, 1)}, on(1, 1), on(1, 1)},
	} {
		require.Equal(t, c.next, layout.Next(c.table, c.refused), name)
	}
}

func TestPlannedShardsOfALinkedQueueAreNotAddedYet(t *testing.T) {
	q, split := on(1, 1), &api.Relocation{QueueID: id, Epoch: 2, Method: api.Sealing, To: on(2, 1, 2).Shards}
	require.Equal(t, split.To[1:], layout.Added(table{queue: q, relocation: split}, q))
	q.Attributes.Site.Home = api.FirstSite
	require.Empty(t, layout.Added(table{queue: q, relocation: split}, q))
}

func TestTopicIsAQueueOfOneShard(t *testing.T) {
	moving := table{topic: &api.Topic{ID: api.TopicID(id), Set: 1}, relocation: copyTo(2, 2)}
	q := layout.Of(moving, id)
	require.Equal(t, []api.Shard{{ID: moving.topic.ID.Shard(), Set: 1, Epoch: 1}}, q.Shards)
	require.Equal(t, on(2, 2).Shards, layout.Next(moving, q).Shards)
}

func TestRetryBacksOffAndGivesUp(t *testing.T) {
	moving, now := table{queue: on(1, 1), relocation: copyTo(2, 2)}, time.Unix(1, 0)
	retry := layout.Retry{Limit: 60 * time.Millisecond}
	q := retry.Refused(moving, moving.queue, now).Queue
	var rests []int64
	step := retry.Refused(moving, q, now)
	for ; step.Err == nil; step = retry.Refused(moving, q, now) {
		rests, now = append(rests, step.Backoff.Milliseconds()), now.Add(step.Backoff)
	}
	require.Equal(t, []int64{1, 2, 4, 8, 16, 20, 20}, rests)
	require.ErrorIs(t, step.Err, api.ErrNoContact)
	require.False(t, layout.Outdated(step.Err))
	require.ErrorIs(t, retry.Refused(table{}, q, now).Err, api.ErrQueueNotExist)
}

func TestTimeThatAPollWaitedDoesNotCount(t *testing.T) {
	known, retry := table{queue: on(1, 1)}, layout.Retry{Limit: time.Second}
	retry.Refused(known, known.queue, time.Unix(1, 0))
	require.NoError(t, retry.Refused(known, known.queue, time.Unix(30, 0)).Err)
}

func TestCommittedRetryDoesNotGuess(t *testing.T) {
	moving, retry := table{queue: on(1, 1), relocation: copyTo(2, 2)}, layout.Retry{Limit: time.Second, Committed: true}
	require.Equal(t, layout.Step{Backoff: time.Millisecond}, retry.Refused(moving, moving.queue, time.Unix(1, 0)))
}

func TestOnlyActiveShardsAcceptSends(t *testing.T) {
	q := on(2, 1, 2, 3)
	q.Shards[0].Sealed = true
	require.Equal(t, q.Shards[1:], layout.ShardsForSend(q, &api.Send{}, 0))
	require.Equal(t, []api.Shard{q.Shards[2], q.Shards[1]}, layout.ShardsForSend(q, &api.Send{}, 1))
	require.Equal(t, q.Shards[2:], layout.ShardsForSend(q, &api.Send{Session: api.Session{ID: 5}}, 0))
	require.Equal(t, q.Shards[2:], layout.ShardsForSend(q, &api.OpenSession{ID: 5}, 0))
}

func TestEveryShardGetsItsTurn(t *testing.T) {
	q := on(2, 1, 2, 3, 4, 5)
	q.Shards[0].Sealed, q.Shards[1].Sealed = true, true
	first := make(map[api.SetID]int)
	for turn := range uint64(16) {
		order := layout.ShardsForReceive(q, turn, func(s api.ShardID) bool { return s.Ordinal() == 2 })
		require.ElementsMatch(t, q.Shards, order)
		require.Equal(t, q.Shards[2], order[4], "it was seen empty")
		first[order[0].Set]++
	}
	require.Equal(t, map[api.SetID]int{1: 6, 2: 6, 4: 2, 5: 2}, first)
}
