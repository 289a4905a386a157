package client_test

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
)

// throttling rejects the first requests, and asks for a wait each time.
type throttling struct {
	refusals int32
	wait     time.Duration
	reason   string // empty: rate_quota
	asked    atomic.Int32
}

func (q *throttling) refuse(r *tcptest.Request) *tcptest.Answer {
	const heartbeat = 1040
	if r.Cmd == heartbeat || q.asked.Add(1) > q.refusals {
		return nil
	}
	text := fmt.Sprintf("qps throttling: the account's quota is 1000 bytes a second; try again in %d ms", q.wait.Milliseconds())
	cause := protowire.AppendString(protowire.AppendTag(nil, 10009, protowire.BytesType), cmp.Or(q.reason, "rate_quota"))
	cause = protowire.AppendTag(cause, 10011, protowire.VarintType)
	cause = protowire.AppendVarint(cause, uint64(q.wait.Milliseconds()))
	return &tcptest.Answer{Result: 10250, Error: text, Raw: cause}
}

func TestSendWaitsAsThrottlingAsks(t *testing.T) {
	for name, row := range map[string]struct {
		refusals             int32
		wait, deadline, took time.Duration
		want                 error
	}{
		"more refusals than retries":    {6, 2 * time.Second, time.Hour, 12 * time.Second, nil},
		"a wait beyond the limit":       {1, time.Minute, time.Hour, 0, client.ErrThrottled},
		"a wait beyond the deadline":    {1, 10 * time.Second, 5 * time.Second, 0, client.ErrThrottled},
		"waits that add up to too much": {9, 12 * time.Second, time.Hour, 24 * time.Second, client.ErrThrottled},
	} {
		tcpBubble(t, nil, func(t *testing.T, n *tcptest.Network, c *client.Client) {
			q := newQueue(t, "q")
			q.Refuse = (&throttling{refusals: row.refusals, wait: row.wait}).refuse
			n.Start("a:1", q.Handle)
			n.Start("b:1", q.Handle)
			ctx, cancel := context.WithTimeout(t.Context(), row.deadline)
			defer cancel()
			begun := time.Now()
			_, err := c.Queue("q").Send(ctx, "x")
			require.ErrorIs(t, err, row.want, name)
			require.WithinRange(t, time.Now(), begun.Add(row.took), begun.Add(row.took+2*time.Second), name)
		})
	}
}

func TestSendWaitsForANodesMemoryBeyondItsRetries(t *testing.T) {
	tcpBubble(t, nil, func(t *testing.T, n *tcptest.Network, c *client.Client) {
		q := newQueue(t, "q")
		q.Refuse = (&throttling{refusals: 20, wait: time.Second / 2, reason: "request_memory"}).refuse
		n.Start("a:1", q.Handle)
		n.Start("b:1", q.Handle)
		_, err := c.Queue("q").Send(t.Context(), "x")
		require.NoError(t, err)
	})
}

// The consumer sends no request during the wait, and does not count the wait against the lock of the message that it receives
// afterwards.
func TestConsumerWaitsAsThrottlingAsks(t *testing.T) {
	quota := &throttling{refusals: 1, wait: 20 * time.Second}
	var receives atomic.Int32
	h := func(_ context.Context, m *client.Message) error {
		receives.Store(int32(m.DequeueCount))
		return nil
	}
	consume(t, h, client.ConsumerOptions{Visibility: 5 * time.Second}, func(q *queue) { q.Refuse = quota.refuse }, func(t *testing.T, c *consuming) {
		c.Put("a")
		tcptest.Pass(19 * time.Second)
		require.EqualValues(t, 1, quota.asked.Load())
		tcptest.Pass(2 * time.Second)
		require.EqualValues(t, 1, receives.Load())
		require.Empty(t, c.Bodies())
	})
}

func TestProducerWaitsAsThrottlingAsks(t *testing.T) {
	tcpBubble(t, nil, func(t *testing.T, n *tcptest.Network, c *client.Client) {
		q, quota := newQueue(t, "q"), &throttling{refusals: 1, wait: 50 * time.Second}
		q.Refuse = quota.refuse
		n.Start("a:1", q.Handle)
		n.Start("b:1", q.Handle)
		p := c.Queue("q").NewProducer(client.ProducerOptions{RetryFor: time.Minute})
		begun := time.Now()
		_, err := p.Send(t.Context(), "x")
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(begun), quota.wait)
		require.NoError(t, p.Close(t.Context()))
	})
}

func TestCheckerIsFoundInAnyCase(t *testing.T) {
	var asked atomic.Bool
	checker := client.WithChecker("Orders", func(context.Context, string, string) client.State {
		asked.Store(true)
		return client.Undecided
	})
	tcpBubble(t, []client.Option{checker}, func(t *testing.T, n *tcptest.Network, c *client.Client) {
		n.Start("a:1", func(s *tcptest.Session, r *tcptest.Request) {
			s.Write(tcptest.Query("ORDERS", 7))
			s.Answer(r, tcptest.Answer{})
		})
		require.NoError(t, c.Queue("ORDERS").Delete(t.Context(), "1"))
		tcptest.Pass(time.Second)
		require.True(t, asked.Load())
	})
}
