package messages

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func rewindableFIFO(shards int) api.QueueSettings {
	settings := fifoSettings(shards)
	settings.RewindSeconds = new(int64(3600))
	return settings
}

// ledger has the entries of each account, in the order in which they were booked.
type ledger map[string][]string

func (l ledger) book(entries ...string) ledger {
	for _, entry := range entries {
		l[groupOf(entry)] = append(l[groupOf(entry)], entry)
	}
	return l
}

// Both consumers hold a message during the rewind, and the rewind starts in the middle of a batch with many accounts.
func TestLedgerReplayedFromOneMessageEqualsTheOriginal(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const start, rewindAt = 11, 30
		m, entries := startThreeSetCluster(t), groupBodies(0, 6)
		m.create("q", rewindableFIFO(1))
		ids := mustAsk(t, m.Node(1), "q", keyedSend(entries...)).IDs

		var mu sync.Mutex
		received, replay := 0, ledger{}
		holding, rewound := make(chan struct{}), make(chan struct{})
		handle := func(entry string) {
			mu.Lock()
			received++
			n := received
			if n > rewindAt+2 {
				replay.book(entry)
			}
			mu.Unlock()
			if n == rewindAt+1 || n == rewindAt+2 {
				holding <- struct{}{}
				<-rewound
			}
		}
		var consumers sync.WaitGroup
		for _, id := range []api.NodeID{1, 2} {
			q, ctx := m.CMQ(id).Queue("q"), nodetest.Context(t)
			consumers.Go(func() { assert.ErrorIs(t, consumeAll(ctx, q, handle), client.ErrNoMessage) })
		}
		<-holding
		<-holding
		assert.NoError(t, m.CMQ(3).Queue("q").RewindToMessage(m.Context(), ids[start].String()))
		close(rewound)
		consumers.Wait()
		require.Equal(t, ledger{}.book(entries[start:]...), replay)
	})
}

// consumeAll handles and deletes one message at a time, until a call fails or the queue is empty.
func consumeAll(ctx context.Context, q *client.Queue, handle func(body string)) error {
	for {
		msg, err := q.Receive(ctx, 2*time.Second)
		if err != nil {
			return err
		}
		handle(msg.Body)
		<-time.After(10 * time.Millisecond)
		if err := q.Delete(ctx, msg.Handle); err != nil {
			return err
		}
	}
}

func TestRewindStartsAtAMessageOrATime(t *testing.T) {
	withOneAndThreeShards(t, func(m threeSetCluster, shards int) {
		t, n, entries := m.T, m.Node(1), groupBodies(0, 3)
		subject := m.create("q", rewindableFIFO(shards))
		gap := 50 * time.Millisecond // one shard is exact
		if shards > 1 {
			gap = 1100 * time.Millisecond
		}
		var ids []string
		var times []time.Time
		for _, entry := range entries {
			ids = append(ids, mustAsk(t, n, "q", keyedSend(entry)).IDs[0].String())
			times = append(times, time.Now())
			<-time.After(gap)
		}
		requireGroups(t, n, "q", entries, deleteAll)
		q := m.CMQ(2).Queue("q")
		<-time.After(time.Second)
		start := times[5].Add(time.Second - gap/2 + 1) // not a whole second, so the queue goes back one more
		result, err := q.RewindFrom(m.Context(), client.RewindStart{Time: start})
		require.NoError(t, err)
		require.EqualValues(t, len(entries)-5, *result.Restored)
		requireGroups(t, n, "q", entries[5:], deleteAll)

		page, err := q.Peek(m.Context(), client.PeekOptions{State: client.StateDeleted, NewestFirst: true})
		require.NoError(t, err)
		require.NoError(t, q.RewindToPosition(m.Context(), page.Messages[3].Position))
		requireGroups(t, n, "q", entries[len(entries)-4:], deleteAll)

		m.relocate(subject, api.Copying, 1)
		result, err = q.RewindFrom(m.Context(), client.RewindStart{MessageID: ids[9]})
		require.NoError(t, err)
		require.EqualValues(t, len(entries)-9, *result.Restored)
		require.NoError(t, q.RewindToMessage(m.Context(), ids[20]), "older messages that are not deleted are no obstacle")
		requireGroups(t, n, "q", entries[9:], deleteAll)
	})
}

func TestRewindToAMessageIncludesLaterDelayedMessagesAndRefusesOthers(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		m.create("q", api.QueueSettings{RewindSeconds: new(int64(10))})
		m.create("off", api.QueueSettings{})
		c, ctx := m.CMQ(1), nodetest.Context(t)
		q := c.Queue("q")
		var ids []string
		for i := range 6 {
			id, err := q.SendDelayed(ctx, fmt.Sprint(i), time.Duration(i%2)*time.Second)
			require.NoError(t, err)
			ids = append(ids, id)
		}
		drain := func() (got []string) {
			require.ErrorIs(t, consumeAll(ctx, q, func(body string) { got = append(got, body) }), client.ErrNoMessage)
			return got
		}
		require.Len(t, drain(), 6)
		require.NoError(t, q.RewindToMessage(ctx, ids[3]))
		require.ElementsMatch(t, []string{"3", "5"}, drain(), "4 was sent before 3 was due")
		require.NoError(t, q.RewindToMessage(ctx, ids[4]))
		require.ElementsMatch(t, []string{"1", "3", "4", "5"}, drain())

		for _, position := range []string{"0-0-99", "0-5-0", "7-0-0", "0-9223372036854775807-1"} {
			require.ErrorContains(t, q.RewindToPosition(ctx, position), api.ErrRewindMessage.Text)
		}
		require.ErrorContains(t, q.RewindToMessage(ctx, "7"), api.ErrRewindMessage.Text)
		require.ErrorContains(t, c.Queue("off").RewindToMessage(ctx, ids[0]), api.ErrNotRewindable.Text)
		both := []client.Param{{Name: "queueName", Value: "q"}, {Name: "msgId", Value: ids[0]}, {Name: "position", Value: "0-0-0"}}
		require.ErrorContains(t, c.Call(ctx, "RewindQueue", both, nil), "only one of")
		require.NoError(t, q.Clear(ctx))
		require.ErrorContains(t, q.RewindToPosition(ctx, "0-0-0"), api.ErrRewindMessage.Text)

		old, err := q.Send(ctx, "older than the window")
		require.NoError(t, err)
		<-time.After(11 * time.Second)
		require.ErrorContains(t, q.RewindToMessage(ctx, old), api.ErrRewindMessage.Text)
	})
}

func TestRewindThroughTheStandbySurvivesASwitchover(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		first, second := nodetest.StartSites(t, 1)
		a, b, ctx := first.Node(1), second.Node(1), nodetest.Context(t)
		_, err := a.Router.CreateQueue(ctx, "1", "q", rewindableFIFO(1))
		require.NoError(t, err)
		nodetest.Await(t, func() bool {
			table := b.Meta.Table()
			level := min(table.SharedLevel(), a.Meta.Table().SharedLevel())
			return table.Queue("1", "q") != nil && level >= api.FloorLevel
		})
		entries := []string{"g/0", "g/1", "g/2", "g/3", "g/4"}
		ids := mustAsk(t, a, "q", keyedSend(entries[:3]...)).IDs
		requireGroups(t, a, "q", entries[:3], deleteAll)
		mustAsk(t, a, "q", keyedSend(entries[3:]...))
		held := mustAsk(t, a, "q", &api.Receive{Max: 1, Lock: time.Hour}).Messages

		require.NoError(t, second.CMQ(1).Queue("q").RewindToMessage(ctx, ids[1].String()))
		b.MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, a)
		require.Empty(t, mustAsk(t, b, "q", &api.Receive{Max: 1}).Messages, "the group still has its consumer")
		require.Nil(t, mustAsk(t, b, "q", deleteAll(api.HandlesOf(held))).Errors[0])
		requireGroups(t, b, "q", entries[1:], deleteAll)

		require.NoError(t, first.CMQ(1).Queue("q").RewindToMessage(ctx, ids[2].String()))
		requireGroups(t, b, "q", entries[2:], deleteAll)
	})
}

// A rewind marks only locks. So a FIFO queue must refuse a delete after the lock, which a standard queue accepts.
func TestLateDeleteLeavesNoGapInTheReplayOfAGroup(t *testing.T) {
	const lock = 2 * time.Second
	for name, rewindAfter := range map[string]time.Duration{"during the lock": 0, "after the lock": 2 * lock} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				m, entries := startThreeSetCluster(t), []string{"g/0", "g/1", "g/2"}
				m.create("q.fifo", rewindableFIFO(1))
				n, ctx := m.Node(1), m.Context()
				first := mustAsk(t, n, "q.fifo", keyedSend(entries[0])).IDs[0]
				requireGroups(t, n, "q.fifo", entries[:1], deleteAll)
				mustAsk(t, n, "q.fifo", keyedSend(entries[1:]...))
				held, err := m.AWS(1).Call(ctx, "sqs", "ReceiveMessage",
					"QueueUrl", "q.fifo", "VisibilityTimeout", fmt.Sprint(lock.Seconds()))
				require.NoError(t, err)
				require.Equal(t, entries[1], held["Message.Body"])

				<-time.After(rewindAfter)
				require.NoError(t, m.CMQ(1).Queue("q.fifo").RewindToMessage(ctx, first.String()))
				<-time.After(2 * lock)
				response, err := m.AWS(1).Call(ctx, "sqs", "DeleteMessage",
					"QueueUrl", "q.fifo", "ReceiptHandle", held["Message.ReceiptHandle"])
				require.NoError(t, err)
				require.True(t, response.Refused())
				requireGroups(t, n, "q.fifo", entries, deleteAll)
			})
		})
	}
}
