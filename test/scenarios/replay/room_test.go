package replay

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func (w *world) setQuota(messages int64) {
	change := &adminapi.AccountChange{Do: "limit", Account: owner, Quotas: adminapi.Quotas{Messages: messages}}
	_, err := adminapi.ChangeAccount.Call(w.Context(), w.Admin(1), change)
	require.NoError(w.T, err)
}

func (w *world) storedMessages() int64 {
	messages, _ := w.router().StoredMessages(w.Context(), []string{owner})
	return messages[owner]
}

func TestReplaysLeaveRoomInTheQuota(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const history, queues = 600, 3
		w := start(t, 3, time.Hour)
		from := mark()
		want := w.publish(history)
		w.setQuota(1000) // the replays begin before the first count
		for i := range queues {
			w.subscribeQueue(fmt.Sprint("late", i), api.SubscriptionSettings{ReplayFrom: new(from.UnixMilli())})
		}
		<-time.After(2 * time.Minute)
		require.InDelta(t, 910, w.storedMessages(), 10)
		require.Equal(t, api.ReplayAwaitsQuota, w.status("late0").Replay.WaitsFor)
		require.Nil(t, w.Node(1).Quotas.Limiter.CheckBacklog(owner))

		w.setQuota(history) // the history alone fills it
		<-time.After(5 * time.Second)
		began := time.Now()
		require.Equal(t, want, bodiesOf(w.consume("late0", nil).await(history)))
		require.Less(t, time.Since(began), 15*time.Second)
		require.Zero(t, w.awaitFinished("late0").Missed)
	})
}

func TestReplayFarFromItsQuotaDoesNotWait(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		w := start(t, 3, time.Hour)
		w.setQuota(10_000)
		from := mark()
		w.publish(600)
		<-time.After(10 * time.Second)
		w.subscribeQueue("late", api.SubscriptionSettings{ReplayFrom: new(from.UnixMilli())})
		<-time.After(500 * time.Millisecond)
		require.Equal(t, api.ReplayFinished, w.status("late").Replay.State)
	})
}

// distantSet returns a data set of which the topic's set has at most one node.
func (w *world) distantSet() *api.Set {
	table := w.Node(1).Meta.Table()
	ofTopic := table.Set(w.record().Set).Replicas
	for _, set := range table.Sets() {
		others := slices.DeleteFunc(slices.Clone(set.Replicas), func(id api.NodeID) bool {
			return slices.Contains(ofTopic, id)
		})
		if set.ID != api.ControllerSet && len(others) >= 2 {
			return &api.Set{ID: set.ID, Replicas: others}
		}
	}
	w.T.Fatal("all sets share two nodes with the topic's set")
	return nil
}

func TestReplayLeavesRoomOnTheDisksOfItsQueue(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const soft, history = 8 << 20, 240
		w := start(t, 5, time.Hour, func(o *node.Options) {
			o.Storage.SoftFree = soft
			o.Storage.HardFree = soft / 4
		})
		from := mark()
		large := bytes.Repeat([]byte("x"), 50<<10)
		for range history / 8 {
			require.NoError(t, w.call(&api.Publish{Bodies: slices.Repeat([][]byte{large}, 8)}))
		}
		id, err := w.router().CreateQueue(w.Context(), owner, "late", api.QueueSettings{})
		require.NoError(t, err)
		distant := w.distantSet()
		if q := w.Node(1).Meta.Table().QueueByID(id); q.Shards[0].Set != distant.ID {
			require.NoError(t, w.Node(1).Meta.Change(w.Context(), &meta.Relocate{
				Owner: owner, Name: "late", Epoch: q.Placement.Epoch(),
				Way: api.Copying, Sets: []api.SetID{distant.ID},
			}))
		}
		<-time.After(10 * time.Second)
		for _, id := range distant.Replicas {
			disk := w.Machine(id).Disk
			disk.SetBudget(disk.Used() + 2*soft)
		}
		<-time.After(15 * time.Second)

		w.subscribe("late", api.SubscriptionSettings{
			Protocol: new(api.ProtocolQueue), Endpoint: new("late"), ReplayFrom: new(from.UnixMilli()),
		})
		<-time.After(2 * time.Minute)
		status := w.status("late").Replay
		require.Equal(t, api.ReplayAwaitsDiskSpace, status.WaitsFor)
		require.Greater(t, status.Accepted, int64(history/10))
		_, err = w.Node(1).Calls().Send(w.Context(), owner, "late", [][]byte{large}, 0)
		require.NoError(t, err)

		w.consume("late", nil).await(history + 1)
		require.Zero(t, w.awaitFinished("late").Missed)
	})
}

func TestReplayThatFitsIntoTheQuotaEndsWithoutConsumers(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const history = 480 // the copies take the account from far below the margin to 96 % of its quota
		w := start(t, 3, time.Hour)
		w.setQuota(1000)
		from := mark()
		w.publish(history)
		w.subscribeQueue("late", api.SubscriptionSettings{ReplayFrom: new(from.UnixMilli())})
		<-time.After(2 * time.Minute)
		require.Equal(t, api.ReplayFinished, w.status("late").Replay.State)
		require.EqualValues(t, 2*history, w.storedMessages())
	})
}

func TestSmallReplaysShareThreeQuartersOfTheMargin(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const history, queues = 20, 8
		w := start(t, 3, time.Hour)
		w.setQuota(1000)
		w.publish(890)
		from := mark()
		w.publish(history)
		<-time.After(10 * time.Second)
		for i := range queues {
			w.subscribeQueue(fmt.Sprint("late", i), api.SubscriptionSettings{ReplayFrom: new(from.UnixMilli())})
		}
		<-time.After(2 * time.Minute)
		var waiting []string
		for i := range queues {
			if name := fmt.Sprint("late", i); w.status(name).Replay.State != api.ReplayFinished {
				require.Equal(t, api.ReplayAwaitsQuota, w.status(name).Replay.WaitsFor)
				waiting = append(waiting, name)
			}
		}
		require.Less(t, len(waiting), queues)
		require.LessOrEqual(t, w.storedMessages(), int64(975+queues), "each waiting replay may have made one copy")
		require.Nil(t, w.Node(1).Quotas.Limiter.CheckBacklog(owner))
	})
}

func TestSmallReplayEndsInsideTheMarginOfTheDisks(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const soft = 16 << 20
		w := start(t, 3, time.Hour, func(o *node.Options) {
			o.Storage.SoftFree = soft
			o.Storage.HardFree = soft / 4
		})
		from := mark()
		w.publish(300)
		for id := api.NodeID(1); id <= 3; id++ {
			disk := w.Machine(id).Disk
			disk.SetBudget(disk.Used() + soft + soft*3/8)
		}
		<-time.After(15 * time.Second)
		w.subscribeQueue("late", api.SubscriptionSettings{ReplayFrom: new(from.UnixMilli())})
		<-time.After(5 * time.Second)
		require.Equal(t, api.ReplayFinished, w.status("late").Replay.State)
	})
}
