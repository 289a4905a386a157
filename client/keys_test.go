package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
)

// overBothProtocols runs f against the server's real front ends, once over HTTP and once over TCP.
func overBothProtocols(t *testing.T, f func(t *testing.T, c *client.Client)) {
	for name, opts := range map[string][]client.Option{"HTTP": nil, "TCP": {client.WithTCP()}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f(t, newClient(t, startFrontends(t), opts...))
		})
	}
}

// overBothProtocolsInVirtualTime is overBothProtocols for tests in which a lock must not expire merely because the machine is busy.
func overBothProtocolsInVirtualTime(t *testing.T, f func(t *testing.T, c *client.Client)) {
	for name, opts := range map[string][]client.Option{"HTTP": nil, "TCP": {client.WithTCP()}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { f(t, newClientInMemory(t, opts...)) })
		})
	}
}

func createQueue(t *testing.T, c *client.Client, name string, s client.Settings) *client.Queue {
	_, err := c.CreateQueue(t.Context(), name, s)
	require.NoError(t, err)
	return c.Queue(name)
}

func keysOfMessage(m *client.Message) client.MessageKeys {
	return client.MessageKeys{GroupID: m.GroupID, DedupID: m.DedupID, Priority: m.Priority}
}

func TestKeysReachConsumersAndDuplicatesGetTheFirstID(t *testing.T) {
	overBothProtocols(t, func(t *testing.T, c *client.Client) {
		ctx := t.Context()
		q := createQueue(t, c, "q", client.Settings{DedupWindow: new(time.Hour)})
		first, err := q.SendWith(ctx, "one", client.SendOptions{GroupID: "g", DedupID: "1", Priority: client.PriorityHigh, Headers: map[string]string{"h": "v"}})
		require.NoError(t, err)
		ids, err := q.BatchSendWith(ctx, []string{"two", "again", "three"}, client.SendOptions{GroupID: "all",
			Keys: []client.MessageKeys{{GroupID: "own", Priority: client.PriorityLow}, {DedupID: "1"}, {}}})
		require.NoError(t, err)
		require.Equal(t, first, ids[1])

		want := map[string]client.MessageKeys{
			"one": {GroupID: "g", DedupID: "1", Priority: client.PriorityHigh}, "two": {GroupID: "own", Priority: client.PriorityLow}, "three": {GroupID: "all"},
		}
		page, err := q.Peek(ctx, client.PeekOptions{})
		require.NoError(t, err)
		peeked, received := make(map[string]client.MessageKeys), make(map[string]client.MessageKeys)
		for _, m := range page.Messages {
			peeked[m.Body] = keysOfMessage(&m.Message)
		}
		require.Equal(t, want, peeked)
		messages, err := q.BatchReceive(ctx, 16, 0)
		require.NoError(t, err)
		for _, m := range messages {
			received[m.Body] = keysOfMessage(&m)
			require.Equal(t, m.Body == "one", m.Headers == `{"h":"v"}`)
		}
		require.Equal(t, want, received)

		_, err = createQueue(t, c, "plain", client.Settings{}).SendWith(ctx, "x", client.SendOptions{DedupID: "1"})
		require.ErrorIs(t, err, client.ErrUnsupportedCombination)
		_, err = q.BatchSendWith(ctx, []string{"a", "b"}, client.SendOptions{DedupID: "2"})
		require.ErrorContains(t, err, "one deduplication id for each message")
		_, err = q.SendWith(ctx, "x", client.SendOptions{GroupID: "a b"})
		require.ErrorContains(t, err, "a group id must be")
	})
}

func TestPublishedMessagesKeepTheirKeys(t *testing.T) {
	overBothProtocols(t, func(t *testing.T, c *client.Client) {
		ctx := t.Context()
		q, topic := createQueue(t, c, "q", client.Settings{}), c.Topic("news")
		_, err := c.CreateTopic(ctx, "news", client.TopicSettings{})
		require.NoError(t, err)
		_, err = topic.Subscribe(ctx, "s", client.Subscription{Protocol: client.ToQueue, Endpoint: "q"})
		require.NoError(t, err)

		_, err = topic.Publish(ctx, "single", client.PublishOptions{GroupID: "a", Priority: client.PriorityUrgent})
		require.NoError(t, err)
		p := topic.NewProducer(client.ProducerOptions{InFlight: 1, Linger: time.Hour}, client.PublishOptions{GroupID: "default"})
		accept(t, p, "first")
		acceptInGroups(t, p, "b")
		require.NoError(t, p.Close(ctx))
		got := make(map[string]client.MessageKeys)
		for range 3 {
			m, err := q.Receive(ctx, 10*time.Second)
			require.NoError(t, err)
			got[m.Body] = keysOfMessage(m)
		}
		require.Equal(t, map[string]client.MessageKeys{"single": {GroupID: "a", Priority: client.PriorityUrgent}, "first": {GroupID: "default"}, "b": {GroupID: "b"}}, got)
	})
}

func TestGroupSettings(t *testing.T) {
	c := newClient(t, startFrontends(t))
	q := createQueue(t, c, "q", client.Settings{FIFO: new(true), DedupWindow: new(time.Minute), DedupByContent: new(true),
		DedupPerGroup: new(true), Shards: new(3)})
	require.NoError(t, q.SetAttributes(t.Context(), client.Settings{DedupByContent: new(false)}))
	a, err := q.Attributes(t.Context())
	require.NoError(t, err)
	require.Equal(t, []any{true, time.Minute, false, true, 3}, []any{a.FIFO, a.DedupWindow, a.DedupByContent, a.DedupPerGroup, a.Shards})
	for _, fixed := range []client.Settings{{FIFO: new(false)}, {Shards: new(2)}} {
		require.ErrorIs(t, q.SetAttributes(t.Context(), fixed), client.ErrUnsupportedCombination)
	}
	_, err = c.CreateQueue(t.Context(), "plain", client.Settings{Shards: new(2)})
	require.ErrorIs(t, err, client.ErrUnsupportedCombination)
}

func TestIgnoredKeysAreReported(t *testing.T) {
	check := func(t *testing.T, c *client.Client) {
		_, err := c.Queue("q").SendWith(t.Context(), "x", client.SendOptions{GroupID: "g"})
		require.ErrorIs(t, err, client.ErrKeysIgnored)
		require.Equal(t, client.Stored, client.OutcomeOf(err))
		_, err = c.Topic("t").Publish(t.Context(), "x", client.PublishOptions{Priority: client.PriorityLow})
		require.ErrorIs(t, err, client.ErrKeysIgnored)
		_, err = c.Queue("q").SendWith(t.Context(), "x", client.SendOptions{Keys: []client.MessageKeys{{}}})
		require.NoError(t, err)
	}
	check(t, newClient(t, service(t, func(url.Values) string { return `{"code":0,"message":"","requestId":"1","msgId":"7"}` }).URL))
	tcpBubble(t, nil, func(t *testing.T, n *tcptest.Network, c *client.Client) {
		n.Start("a:1", answering(new(tcptest.Request), &tcptest.Answer{IDs: []uint64{7}}))
		check(t, c)
	})
}

func TestSendWithDedupIDsIsRetriedAfterABrokenConnection(t *testing.T) {
	for second, wantAttempts := range map[string]int32{"2": 2, "": 1} {
		tcpBubble(t, withoutSessions, func(t *testing.T, n *tcptest.Network, c *client.Client) {
			var attempts atomic.Int32
			for _, addr := range []string{"a:1", "b:1"} {
				n.Start(addr, func(s *tcptest.Session, r *tcptest.Request) {
					if attempts.Add(1) == 1 {
						s.Conn.Close()
						return
					}
					s.Answer(r, *storedWithKeys(2))
				})
			}
			_, err := c.Queue("q").BatchSendWith(t.Context(), []string{"a", "b"}, client.SendOptions{Keys: []client.MessageKeys{{DedupID: "1"}, {DedupID: second}}})
			require.Equal(t, wantAttempts, attempts.Load())
			require.Equal(t, second != "", err == nil, "%v", err)
		})
	}
}

// A Producer fills a FIFO queue, and Consumers empty it. Handlers fail, one handler runs until its lock is extended, and each Consumer is
// stopped while it has prefetched messages.
func TestGroupsStayInOrderFromProducerToConsumer(t *testing.T) {
	t.Parallel()
	t.Run("one shard", func(t *testing.T) { groupsStayInOrder(t, 1) })
	t.Run("three shards and no session", func(t *testing.T) { groupsStayInOrder(t, 3) })
}

func groupsStayInOrder(t *testing.T, shards int) {
	const groups, perGroup = 12, 25
	overBothProtocolsInVirtualTime(t, func(t *testing.T, c *client.Client) {
		q := createQueue(t, c, "q", client.Settings{FIFO: new(true), Shards: &shards, VisibilityTimeout: new(2 * time.Second)})
		p := q.NewProducer(client.ProducerOptions{})
		want := make(map[string][]string)
		for i := range groups * perGroup {
			group, body := fmt.Sprint("g", i%groups), fmt.Sprint(i)
			_, err := p.SendWithAsync(t.Context(), body, client.SendOptions{GroupID: group})
			require.NoError(t, err)
			want[group] = append(want[group], body)
		}
		require.NoError(t, p.Close(t.Context()))

		var mu sync.Mutex
		got, running := make(map[string][]string), make(map[string]bool)
		calls, handled := 0, 0
		deadline, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for handled < groups*perGroup && deadline.Err() == nil {
			ctx, stop := context.WithCancel(deadline)
			handler := func(ctx context.Context, m *client.Message) error {
				mu.Lock()
				if running[m.GroupID] {
					t.Errorf("two handlers process group %s", m.GroupID)
				}
				running[m.GroupID] = true
				mu.Unlock()
				if m.Body == "0" && m.DequeueCount == 1 {
					assert.Eventually(t, func() bool {
						page, err := q.Peek(ctx, client.PeekOptions{State: client.StateLocked, Word: m.Body})
						return err == nil && slices.ContainsFunc(page.Messages, func(locked client.PeekedMessage) bool {
							return locked.ID == m.ID && locked.NextVisible.After(m.NextVisible.Add(time.Second))
						})
					}, 30*time.Second, 100*time.Millisecond, "the Consumer extends the lock")
				}
				mu.Lock()
				defer mu.Unlock()
				running[m.GroupID] = false
				calls++
				if calls%7 == 0 {
					return errors.New("failed")
				}
				got[m.GroupID] = append(got[m.GroupID], m.Body)
				handled++
				if handled%50 == 0 {
					stop()
				}
				return nil
			}
			noDelay := func(*client.Message, error) time.Duration { return 0 }
			require.NoError(t, q.Consume(ctx, handler, client.ConsumerOptions{Concurrency: 4, Prefetch: 8, Polls: 2, RetryDelay: noDelay}))
			stop()
		}
		require.Equal(t, want, got)
	})
}

func TestConsumerLeavesTheRetryDelayToAQueueWithBackoff(t *testing.T) {
	for queueDelay, want := range map[int]string{0: "1", 5: "0"} {
		var received atomic.Bool
		locks := make(chan string, 1)
		srv := service(t, func(form url.Values) string {
			switch action := form.Get("Action"); {
			case action == "GetQueueAttributes":
				return fmt.Sprintf(`{"code":0,"visibilityTimeout":30,"retryDelaySeconds":%d}`, queueDelay)
			case action == "ChangeMessageVisibility":
				locks <- form.Get("visibilityTimeout")
				return `{"code":0}`
			case action == "BatchReceiveMessage" && !received.Swap(true):
				return `{"code":0,"msgInfoList":[{"msgId":"1","receiptHandle":"2","msgBody":"x","dequeueCount":1}]}`
			}
			return `{"code":7000,"message":"(10200)no message"}`
		})
		ctx, stop := context.WithCancel(t.Context())
		fail := func(context.Context, *client.Message) error {
			stop()
			return errors.New("failed")
		}
		require.NoError(t, newClient(t, srv.URL).Queue("q").Consume(ctx, fail, client.ConsumerOptions{}))
		require.Equal(t, want, <-locks)
	}
}

func TestFailedMessageWaitsForTheBackoffOfItsQueue(t *testing.T) {
	q := createQueue(t, newClient(t, startFrontends(t)), "q", client.Settings{RetryDelay: new(10 * time.Minute)})
	_, err := q.Send(t.Context(), "x")
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	fail := func(context.Context, *client.Message) error {
		stop()
		return errors.New("failed")
	}
	require.NoError(t, q.Consume(ctx, fail, client.ConsumerOptions{Concurrency: 1, Prefetch: -1}))
	page, err := q.Peek(t.Context(), client.PeekOptions{State: client.StateAll})
	require.NoError(t, err)
	require.WithinRange(t, page.Messages[0].NextVisible, time.Now().Add(9*time.Minute), time.Now().Add(12*time.Minute+time.Second))
}
