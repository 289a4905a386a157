package client_test

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
	"github.com/opencmq/cmq/test/support/memnet"
)

// distantHTTP delays each response, and counts the requests in flight. Each of them needs a connection.
type distantHTTP struct {
	next  http.RoundTripper
	delay atomic.Int64 // a time.Duration

	mu         sync.Mutex
	open, most int
}

func (d *distantHTTP) count(n int) (most int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.open += n
	d.most = max(d.most, d.open)
	return d.most
}

func (d *distantHTTP) RoundTrip(r *http.Request) (*http.Response, error) {
	d.count(1)
	defer d.count(-1)
	response, err := d.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	select {
	case <-time.After(time.Duration(d.delay.Load())):
		return response, nil
	case <-r.Context().Done():
		response.Body.Close()
		return nil, r.Context().Err()
	}
}

// distantQueue is one queue, as a client beside the server and a distant client see it over HTTP.
type distantQueue struct {
	near, far *client.Queue
	link      *distantHTTP
}

func withDistantQueue(t *testing.T, delay time.Duration, f func(t *testing.T, q distantQueue)) {
	synctest.Test(t, func(t *testing.T) {
		network := &memnet.Network{Buffer: 256 << 10}
		endpoint := startFrontendsOn(t, network.Listen, nil)
		direct := &http.Transport{DialContext: network.Dial, MaxIdleConnsPerHost: 256}
		link := &distantHTTP{next: direct}
		link.delay.Store(int64(delay))
		near := newClient(t, endpoint, client.WithHTTPClient(&http.Client{Transport: direct}))
		far := newClient(t, endpoint, client.WithHTTPClient(&http.Client{Transport: link}))
		_, err := near.CreateQueue(t.Context(), "q", client.Settings{})
		require.NoError(t, err)
		f(t, distantQueue{near.Queue("q"), far.Queue("q"), link})
	})
}

func (q distantQueue) put(t *testing.T, n int) {
	for ; n > 0; n -= client.MaxBatch {
		_, err := q.near.BatchSend(t.Context(), numbered(min(n, client.MaxBatch)), 0)
		require.NoError(t, err)
	}
}

// consumeFor runs a distant consumer, and stops it after d.
func (q distantQueue) consumeFor(t *testing.T, d time.Duration, h client.Handler, o client.ConsumerOptions) {
	ctx, stop := context.WithTimeout(t.Context(), d)
	defer stop()
	require.NoError(t, q.far.Consume(ctx, h, o))
}

func (q distantQueue) locked(t *testing.T) int64 {
	a, err := q.near.Attributes(t.Context())
	require.NoError(t, err)
	return a.InactiveMsgNum
}

func TestStopUnderSteadyTrafficLeavesNothingLocked(t *testing.T) {
	for _, delay := range []time.Duration{20 * time.Millisecond, 400 * time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			withDistantQueue(t, delay, func(t *testing.T, q distantQueue) {
				sending, end := context.WithCancel(t.Context())
				var sender sync.WaitGroup
				defer sender.Wait()
				defer end()
				sender.Go(func() {
					for sending.Err() == nil {
						_, _ = q.near.Send(sending, "x") // fails only at the end of the test
						<-time.After(70 * time.Millisecond)
					}
				})
				for i := range time.Duration(8) {
					q.consumeFor(t, 5*delay+i*delay/7, new(slowHandlers).handle, client.ConsumerOptions{})
					require.Zero(t, q.locked(t))
				}
			})
		})
	}
}

// A message that was released too early would go from one of the consumer's own long polls to the next.
func TestStopWithManyPollsLeavesNothingLocked(t *testing.T) {
	withDistantQueue(t, 70*time.Millisecond, func(t *testing.T, q distantQueue) {
		q.put(t, 2)
		h := &slowHandlers{takes: 5 * time.Second}
		q.consumeFor(t, time.Second, h.handle, client.ConsumerOptions{Concurrency: 1, Prefetch: 200, Polls: 10})
		require.Zero(t, q.locked(t))
		require.EqualValues(t, 1, h.handled.Load())
	})
}

func TestStopReleasesPrefetchedMessagesWhileHandlersRun(t *testing.T) {
	h := &slowHandlers{takes: 20 * time.Second}
	consume(t, h.handle, client.ConsumerOptions{Concurrency: 4}, nil, func(t *testing.T, c *consuming) {
		c.Put(numbered(8)...)
		tcptest.Pass(time.Second)
		c.stop()
		tcptest.Pass(time.Millisecond)
		ready, locked := c.Counts()
		require.Equal(t, []int{4, 4}, []int{ready, locked})
		require.NoError(t, c.end())
		require.Len(t, c.Bodies(), 4, "the handlers' results count, although they came long after the stop")
		require.Zero(t, c.Receives())
	})
}

// The link cannot carry all releases in time, so the handler's result must overtake them.
func TestStopSettlesResultsBeforePrefetchedMessages(t *testing.T) {
	withDistantQueue(t, 900*time.Millisecond, func(t *testing.T, q distantQueue) {
		q.put(t, 400)
		h := &slowHandlers{takes: 4 * time.Second}
		o := client.ConsumerOptions{Concurrency: 1, Prefetch: 399, Polls: 25, Settlers: 1, StopTimeout: time.Second}
		o.Batch = client.MaxBatch
		q.consumeFor(t, 3*time.Second, h.handle, o)
		a, err := q.near.Attributes(t.Context())
		require.NoError(t, err)
		require.Positive(t, a.InactiveMsgNum)
		require.EqualValues(t, 399, a.ActiveMsgNum+a.InactiveMsgNum)
	})
}

// The time for which the latest poll has waited is not mistaken for a round trip.
func TestStopAfterALateMessageIsQuick(t *testing.T) {
	consume(t, new(slowHandlers).handle, client.ConsumerOptions{}, nil, func(t *testing.T, c *consuming) {
		tcptest.Pass(5 * time.Second)
		c.Put("x")
		tcptest.Pass(time.Second)
		begun := time.Now()
		require.NoError(t, c.end())
		require.Equal(t, 200*time.Millisecond, time.Since(begun))
	})
}

func TestStopWithAFrozenServerEndsSoonAfterTheHandlers(t *testing.T) {
	// The handlers ignore their contexts.
	for _, takes := range []time.Duration{1500 * time.Millisecond, 9 * time.Second} {
		t.Run(fmt.Sprint(takes), func(t *testing.T) {
			h := &slowHandlers{takes: takes}
			o := client.ConsumerOptions{Concurrency: 3, Prefetch: 2, StopTimeout: 2 * time.Second}
			set := func(q *queue) { q.Put(numbered(5)...) }
			consume(t, h.handle, o, set, func(t *testing.T, c *consuming) {
				begun := time.Now()
				tcptest.Pass(time.Second)
				c.frozen.Store(true)
				require.NoError(t, c.end())
				require.Equal(t, takes+5*time.Second, time.Since(begun))
				require.Contains(t, c.log.String(), "unsettled=5")
			})
		})
	}
}

func TestStopRepeatsADeleteThatFailsForAWhile(t *testing.T) {
	t.Run("after StopTimeout", func(t *testing.T) { stopWhileDeletesFail(t, time.Second, 3*time.Second) })
	t.Run("within StopTimeout", func(t *testing.T) { stopWhileDeletesFail(t, 30*time.Second, 12*time.Second) })
}

func stopWhileDeletesFail(t *testing.T, stopTimeout, outage time.Duration) {
	h := &slowHandlers{takes: 2 * time.Second}
	set := func(q *queue) {
		recovers := time.Now().Add(outage)
		q.Refuse = func(r *tcptest.Request) *tcptest.Answer {
			if r.Cmd == 1025 && time.Now().Before(recovers) {
				return &tcptest.Answer{Result: 10250, Error: "qps throttling"}
			}
			return nil
		}
		q.Put("x")
	}
	consume(t, h.handle, client.ConsumerOptions{StopTimeout: stopTimeout}, set, func(t *testing.T, c *consuming) {
		tcptest.Pass(time.Millisecond)
		require.NoError(t, c.end())
		require.Empty(t, c.Bodies())
		require.NotContains(t, c.log.String(), "unsettled")
	})
}
