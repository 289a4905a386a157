package engine

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/raft/set"
)

// rigWithFailed publishes "a" and "b". Both subscriptions give "a" up.
func rigWithFailed(t *testing.T) *rig {
	r, _ := countingRig(t)
	r.publish(api.Publication{}, "a", "b")
	r.failLastAttempt()
	r.do(api.Request{Shard: outbox.Shard(), Call: &api.Forget{Number: 1}, By: api.Caller("").WithRemoval(api.DiscardRejected)})
	for _, id := range []api.SubscriptionID{pushed, outbox} {
		load := r.loadsNow()[id.Shard()]
		require.Equal(t, []int64{1, 1, 1, 0}, []int64{load.FailedMessages, load.Messages(), load.Tally.Failed, load.Discarded})
	}
	return r
}

func TestFailedMessagesStayOnAFullDiskUntilTheyAreRedrivenOrDeleted(t *testing.T) {
	r := rigWithFailed(t)
	for _, space := range []set.Space{set.SpaceSoft, set.SpaceHard, set.SpaceReserve} {
		r.m.SetSpace(space)
		r.pass(time.Second)
	}
	for id, action := range map[api.SubscriptionID]api.FailedAction{pushed: api.RedriveFailed, outbox: api.DeleteFailed} {
		require.EqualValues(t, 1, r.m.b.Failed(id.Shard()))
		require.Nil(t, r.do(api.Request{Shard: id.Shard(), Call: &api.ChangeFailed{Action: action}}).Err)
		require.Zero(t, r.m.b.Failed(id.Shard()))
		require.Zero(t, r.discardsOf(id).Lost())
	}
}

// A node of 0.9.0 asks for evictions during an upgrade, and its logs have them.
func TestEvictionIsRefusedButReplayed(t *testing.T) {
	r, evict := rigWithFailed(t), &api.ChangeFailed{Action: api.EvictFailed}
	require.Equal(t, api.ErrParameters, r.do(api.Request{Shard: pushed.Shard(), Call: evict}).Err)
	require.EqualValues(t, 1, r.m.b.Failed(pushed.Shard()))

	old := command.NewBuilder()
	old.Reset(command.Header{Level: r.m.b.Level(), Proposer: 2})
	old.Add(command.Op{Shard: pushed.Shard(), Call: evict})
	r.held = append(r.held, old.Finish(r.now))
	r.applyHeld()
	require.Zero(t, r.m.b.Failed(pushed.Shard()))
	require.Equal(t, map[string]int64{"undeliverable": 1}, r.discardsOf(pushed).ByReason())
}

func TestFailedMessagesExpireWithTheRetention(t *testing.T) {
	r := rigWithFailed(t)
	r.do(api.Request{Shard: pushed.Shard(), Call: &api.Delete{Handles: api.HandlesOf(r.receiveFrom(pushed, 1))}})
	r.restart()
	r.pass(retains - time.Second)
	require.EqualValues(t, 1, r.m.b.Failed(pushed.Shard()))
	r.pass(time.Minute)
	require.Zero(t, r.m.b.Failed(pushed.Shard()))
	require.Equal(t, map[string]int64{"expired": 1}, r.discardsOf(pushed).ByReason())
}

func TestPeekShowsTheSameStatesForAllSubscriptions(t *testing.T) {
	r := rigWithFailed(t)
	for _, id := range []api.SubscriptionID{pushed, outbox} {
		for state, want := range map[api.State]string{api.StateAll: "failed ready ", api.StateReady: "ready ", api.StateFailed: "failed ", api.StateDead: ""} {
			page, err := api.ReadPayload[api.PeekResult](r.do(api.Request{Shard: id.Shard(), Call: &api.Peek{State: state, Max: 9}}).Payload)
			require.NoError(t, err)
			got := ""
			for _, m := range page.Messages {
				got += string(m.State) + string(m.Cause) + " "
			}
			require.Equal(t, want, got)
		}
	}
}

func TestOutboxListsRedrivenMessagesApartFromNewerOnes(t *testing.T) {
	r := rigWithFailed(t)
	r.do(api.Request{Shard: outbox.Shard(), Call: &api.ChangeFailed{Action: api.RedriveFailed}})
	for _, want := range []string{"b", "a"} {
		list := r.do(api.Request{Shard: outbox.Shard(), Call: &api.TransferList{Max: 9}})
		require.Len(t, list.Messages, 1)
		require.Equal(t, want, string(list.Messages[0].Body))
		r.do(api.Request{Shard: outbox.Shard(), Call: &api.Forget{Number: list.FirstTransfer + 1}})
	}
}

func TestFailedMessagesBecomeDeadLetters(t *testing.T) {
	r := rigWithFailed(t)
	list := func(id api.SubscriptionID) *api.Reply {
		return r.do(api.Request{Shard: id.Shard(), Call: &api.TransferList{Max: 9}})
	}
	for _, id := range []api.SubscriptionID{pushed, outbox} {
		r.changeAttributes(id.Shard(), func(a *api.ShardAttributes) {
			a.DeadLetter = api.DeadLetterPolicy{Queue: 9, MaxReceiveCount: 4}
		})
	}
	r.pass(time.Minute)
	ordinary := list(outbox)
	require.Len(t, ordinary.Messages, 1)
	require.Zero(t, ordinary.Overdue)

	r.pass(2 * retains)
	r.restart()
	r.do(api.Request{Shard: outbox.Shard(), Call: &api.Forget{Number: ordinary.FirstTransfer + 1}})
	require.Equal(t, 1, list(outbox).Overdue)
	for _, id := range []api.SubscriptionID{pushed, outbox} {
		require.Equal(t, "a", string(list(id).Messages[0].Body))
		require.Zero(t, r.m.b.Failed(id.Shard()))
	}
}

// rigWithFailedOnFullDisk is rigWithFailed after both subscriptions have got a dead-letter queue on a full disk.
func rigWithFailedOnFullDisk(t *testing.T, space set.Space) *rig {
	r := rigWithFailed(t)
	r.do(api.Request{Call: &api.RaiseLevel{Level: api.NewestLevel}})
	r.m.SetSpace(space)
	for _, id := range []api.SubscriptionID{pushed, outbox} {
		r.changeAttributes(id.Shard(), func(a *api.ShardAttributes) {
			a.DeadLetter = api.DeadLetterPolicy{Queue: 9, MaxReceiveCount: 4}
		})
	}
	r.pass(time.Minute)
	return r
}

func TestNewDeadLetterQueueLeavesFailedMessagesToTheOperatorOnAFullDisk(t *testing.T) {
	for _, space := range []set.Space{set.SpaceSoft, set.SpaceHard, set.SpaceReserve} {
		r := rigWithFailedOnFullDisk(t, space)
		actions := map[api.SubscriptionID]api.FailedAction{pushed: api.RedriveFailed, outbox: api.DeleteFailed}
		for id, action := range actions {
			reply := r.do(api.Request{Shard: id.Shard(), Call: &api.ChangeFailed{Action: action}})
			changed, err := api.ReadPayload[api.FailedChanged](reply.Payload)
			require.NoError(t, err)
			require.EqualValues(t, 1, changed.Messages)
		}
	}
}

func TestFailedMessagesWaitForRoomInTheDeadLetterQueueWithoutExpiring(t *testing.T) {
	r := rigWithFailedOnFullDisk(t, set.SpaceHard)
	r.do(api.Request{Shard: pushed.Shard(), Call: &api.Delete{Handles: api.HandlesOf(r.receiveFrom(pushed, 1))}})
	r.pass(3 * retains)
	for _, id := range []api.SubscriptionID{pushed, outbox} {
		require.EqualValues(t, 1, r.m.b.Failed(id.Shard()))
	}
	r.m.SetSpace(set.SpaceOK)
	r.pass(time.Minute)
	for _, id := range []api.SubscriptionID{pushed, outbox} {
		require.Zero(t, r.m.b.Failed(id.Shard()))
		list := r.do(api.Request{Shard: id.Shard(), Call: &api.TransferList{Max: 9}})
		require.Len(t, list.Messages, 1)
		require.Equal(t, "a", string(list.Messages[0].Body))
	}
}

func TestDiskUsersCountTheDeadLettersThatWait(t *testing.T) {
	r, _ := countingRig(t)
	for range 40 {
		r.publish(api.Publication{}, strings.Repeat("x", 60_000))
	}
	r.failLastAttempt()
	r.changeAttributes(pushed.Shard(), func(a *api.ShardAttributes) {
		a.DeadLetter = api.DeadLetterPolicy{Queue: 9, MaxReceiveCount: 4}
	})
	r.pass(time.Second)
	leaving := make(map[api.ShardID]int64)
	for _, u := range r.m.DiskUsers() {
		leaving[u.Shard] = u.Leaving
	}
	require.Equal(t, map[api.ShardID]int64{pushed.Shard(): 1, outbox.Shard(): 0}, leaving)
}

func TestFailedMessagesThatCouldExpireDoNotWaitForRoom(t *testing.T) {
	r := rigWithFailed(t)
	r.m.SetSpace(set.SpaceHard)
	r.changeAttributes(pushed.Shard(), func(a *api.ShardAttributes) {
		a.DeadLetter = api.DeadLetterPolicy{Queue: 9, MaxReceiveCount: 4}
	})
	r.pass(2 * retains)
	require.EqualValues(t, 1, r.m.b.TransferCount(pushed.Shard()))
}
