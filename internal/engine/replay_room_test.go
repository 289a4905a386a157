package engine

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/store"
)

// fakeBudget has room for a number of copies, and stands for the subscription's queue.
type fakeBudget struct {
	room     int
	spare    int // how far room can fall below 0 before api.ReplayRoom.Spare is used up
	waitsFor string
	backlog  api.QueueBacklog
	err      error
	queries  int
	rests    [][2]int64 // the copies and bytes of each call of Room
}

func (b *fakeBudget) Room(_ api.ShardID, copies, bytes int64) api.ReplayRoom {
	b.rests = append(b.rests, [2]int64{copies, bytes})
	if b.room > 0 {
		return api.ReplayRoom{Copies: uint64(b.room)}
	}
	return api.ReplayRoom{WaitsFor: b.waitsFor, MaxWindow: 8, Spare: uint64(max(b.room+b.spare, 0))}
}

func (b *fakeBudget) Reserve(_ api.ShardID, reserved int) func(copies, bytes int) {
	b.room -= reserved
	return func(copies, _ int) { b.room += reserved - copies }
}

func (b *fakeBudget) Backlog(api.ShardID) (api.QueueBacklog, error) {
	b.queries++
	return b.backlog, b.err
}

// roomRig replays a history into a queue.
type roomRig struct {
	*rig
	budget    *fakeBudget
	delivered int
}

func newRoomRig(t *testing.T, history, room int) *roomRig {
	r := &roomRig{rig: newestRig(t, nil), budget: &fakeBudget{room: room, waitsFor: api.ReplayAwaitsQuota}}
	r.m.cfg.ReplayBudget = r.budget
	r.fillHistory(topic, history, 1)
	return r
}

func (r *roomRig) begin(retention time.Duration) {
	require.Nil(r.t, r.do(api.Request{Shard: outbox.Shard(), Call: &api.OpenShard{
		Version: 1, Subscriber: &api.Subscriber{Topic: topic.Shard(), Filter: api.FilterTags, Forward: true},
		Attributes: api.ShardAttributes{MsgRetention: retention}, Replay: api.ReplayStart{From: start},
	}}).Err)
	r.transfer()
}

// transfer moves messages to the queue until the subscription has none for it.
func (r *roomRig) transfer() {
	for {
		list := r.do(api.Request{Shard: outbox.Shard(), Call: &api.TransferList{Max: 256}})
		n := len(list.Messages)
		if n == 0 {
			return
		}
		r.delivered += n
		r.budget.backlog.Fresh += int64(n)
		r.budget.backlog.Undeleted += int64(n)
		r.do(api.Request{Shard: outbox.Shard(), Call: &api.Forget{Number: list.FirstTransfer + uint64(n)}})
	}
}

func (r *roomRig) wait(seconds int) {
	for range seconds {
		r.pass(time.Second)
		r.transfer()
	}
}

func (r *roomRig) status() *api.ReplayStatus { return r.m.replayStatus(outbox.Shard()) }

func TestReplayWithRoomNeverAsksItsQueue(t *testing.T) {
	r := newRoomRig(t, 1000, 1000)
	r.begin(time.Hour)
	require.Equal(t, 1000, r.delivered)
	require.Equal(t, api.ReplayFinished, r.status().State)
	require.Zero(t, r.budget.queries)
}

func TestReplayWithoutRoomWaitsAndHoldsNoTurn(t *testing.T) {
	r := newRoomRig(t, 1000, 100)
	r.begin(time.Hour)
	r.wait(30)
	require.Equal(t, 100+1, r.delivered, "one copy shows whether the queue has consumers")
	require.Equal(t, api.ReplayAwaitsQuota, r.status().WaitsFor)
	require.Equal(t, []WaitingReplay{{outbox.Shard(), api.ReplayAwaitsQuota}}, r.m.WaitingReplays())
	require.Less(t, r.budget.queries, 45)
	require.False(t, r.m.RunTimedWork(r.now, nil).Busy)
	r.requireNoTurnHeld()

	r.budget.room = 1000
	r.wait(1)
	require.Equal(t, 1000, r.delivered)
	require.Empty(t, r.m.WaitingReplays())
}

func TestReplayWithoutRoomFollowsTheConsumers(t *testing.T) {
	for name, stuck := range map[string]int64{"empty queue": 0, "messages that stay in flight": 500} {
		t.Run(name, func(t *testing.T) {
			r := newRoomRig(t, 1000, 0)
			r.budget.backlog.Undeleted = stuck
			r.begin(time.Hour)
			var held []int64
			for range 6 {
				held = append(held, r.budget.backlog.Fresh)
				r.budget.backlog = api.QueueBacklog{Undeleted: stuck}
				r.pass(minBacklogPause)
				r.transfer()
			}
			require.Equal(t, []int64{1, 2, 4, 8, 8, 8}, held)
		})
	}
}

func TestFailingMessagesUseOnlyTheSpareRoom(t *testing.T) {
	r := newRoomRig(t, 1000, 0)
	r.budget.spare = 100
	r.begin(time.Hour)
	r.wait(5)
	require.Equal(t, 1, r.delivered, "the queue has no consumers")
	for range 40 {
		r.budget.backlog.Fresh = 0
		r.wait(1)
		require.LessOrEqual(t, r.budget.backlog.Fresh, int64(8))
	}
	require.Equal(t, 100, r.delivered)
}

func TestDelayedCopiesCountAgainstTheWindow(t *testing.T) {
	r := newRoomRig(t, 1000, 0)
	r.budget.spare = 100
	r.begin(time.Hour)
	for range 40 {
		r.budget.backlog = api.QueueBacklog{Delayed: int64(r.delivered), Undeleted: int64(r.delivered)}
		r.wait(1)
	}
	require.Equal(t, 8, r.delivered)
}

func TestRewindableMessagesMakeNoRoomOnDisk(t *testing.T) {
	for waitsFor, continues := range map[string]bool{api.ReplayAwaitsDiskSpace: false, api.ReplayAwaitsQuota: true} {
		r := newRoomRig(t, 1000, 0)
		r.budget.waitsFor = waitsFor
		r.budget.spare = 100
		r.begin(time.Hour)
		for range 20 {
			r.budget.backlog = api.QueueBacklog{Rewindable: int64(r.delivered)}
			r.wait(1)
		}
		require.Equal(t, continues, r.delivered > 8, waitsFor)
	}
}

func TestReplayWithoutRoomWaitsForAQueueThatDoesNotAnswer(t *testing.T) {
	r := newRoomRig(t, 10, 0)
	r.budget.err = errors.New("timeout")
	r.begin(time.Hour)
	r.wait(3)
	require.Zero(t, r.delivered)
	r.budget.err = nil
	r.wait(1)
	require.Equal(t, 1, r.delivered)
}

func TestWaitingReplayCopiesOnlyTheHistoryThatWouldExpire(t *testing.T) {
	r := newRoomRig(t, 100, 0)
	r.pass(time.Hour)
	r.publish(api.Publication{}, "young", "young", "young")
	r.pass(22*time.Hour + 44*time.Minute)
	r.begin(time.Hour)
	r.wait(60)
	require.Equal(t, 1, r.delivered)
	r.wait(60)
	require.Equal(t, 100+1, r.delivered)
	r.wait(20 * 60)
	require.Equal(t, 100+1, r.delivered)
	require.Zero(t, r.status().Missed)
}

func TestNewMessagesDoNotAgeBehindAReplay(t *testing.T) {
	r := newRoomRig(t, 100, 0)
	r.begin(5 * time.Minute)
	r.publish(api.Publication{}, "new")
	r.wait(20 * 60)
	require.Equal(t, 1, r.delivered, "the replay stays within its budget")
	r.restart()
	r.m.cfg.ReplayBudget = r.budget
	r.budget.room = 100
	r.wait(2)
	require.Equal(t, 100+1, r.delivered)
}

func TestWaitingReplayEndsBeforeNewMessagesExpireAtLevel9(t *testing.T) {
	for _, fresh := range []bool{false, true} {
		r := newRoomRig(t, 100, 0)
		r.m.cfg.SharedLevel = func() api.SharedLevel { return api.Level9 }
		r.begin(5 * time.Minute)
		want := 1
		if fresh {
			r.publish(api.Publication{}, "new")
			want = 100 + 1
		}
		r.wait(230)
		require.Equal(t, 1, r.delivered)
		r.wait(20)
		require.Equal(t, want, r.delivered)
	}
}

func TestReplayTellsTheBudgetWhatItHasYetToCopy(t *testing.T) {
	r := newRoomRig(t, 1000, 100)
	r.begin(time.Hour)
	r.wait(3)
	first, last := r.budget.rests[0], r.budget.rests[len(r.budget.rests)-1]
	require.EqualValues(t, 1000, first[0])
	require.EqualValues(t, 1000-r.delivered, last[0])
	require.GreaterOrEqual(t, last[1], last[0], "each body has one byte")
}

func TestFailedReadReturnsItsRoom(t *testing.T) {
	r := newRoomRig(t, 1, 100)
	id := r.publish(api.Publication{}, "damaged").IDs[0]
	r.lost[store.Ref{Index: id.Index(), Slot: id.Slot()}] = errors.New("damaged")
	r.begin(time.Hour)
	r.wait(30)
	require.Nil(t, r.do(api.Request{Shard: outbox.Shard(), Call: &api.Replay{Cancel: true}}).Err)
	r.wait(30)
	require.Equal(t, 100-r.delivered, r.budget.room)
}

func TestCancelEndsTheWaitForRoom(t *testing.T) {
	r := newRoomRig(t, 100, 0)
	r.begin(time.Hour)
	r.publish(api.Publication{}, "new")
	r.wait(2)
	require.Nil(t, r.do(api.Request{Shard: outbox.Shard(), Call: &api.Replay{Cancel: true}}).Err)
	r.transfer()
	require.Equal(t, 1+1, r.delivered)
	require.Empty(t, r.status().WaitsFor)
	r.wait(2)
	require.Empty(t, r.m.replays)
}
