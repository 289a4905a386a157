package client_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
	"github.com/opencmq/cmq/internal/api"
)

const roundTrip = 50 * time.Millisecond

// requestLog records the sizes of a consumer's requests to a distant queue.
type requestLog struct {
	mu                       sync.Mutex
	polls, receives, deletes []int // long polls, receives that do not wait, batch deletes

	refuseWide int32 // the result for a request with more than MaxBatch messages; 0: none
}

func (l *requestLog) attach(q *queue) {
	q.RoundTrip = roundTrip
	q.Refuse = func(r *tcptest.Request) *tcptest.Answer {
		l.mu.Lock()
		defer l.mu.Unlock()
		asked, _ := r.Number(2)
		n := int(asked)
		switch wait, _ := r.Number(3); {
		case r.Cmd == 1024 && wait > 0:
			l.polls = append(l.polls, n)
		case r.Cmd == 1024:
			l.receives = append(l.receives, n)
		case r.Cmd == 1026:
			n = len(r.Numbers(2))
			l.deletes = append(l.deletes, n)
		default:
			return nil
		}
		if n > client.MaxBatch && l.refuseWide != 0 {
			return &tcptest.Answer{Result: l.refuseWide, Error: "no"}
		}
		return nil
	}
}

// largest returns the sizes of the largest long poll, other receive and delete.
func (l *requestLog) largest() (poll, receive, del int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	most := func(sizes []int) int { return slices.Max(append([]int{0}, sizes...)) }
	return most(l.polls), most(l.receives), most(l.deletes)
}

// slowHandlers counts the calls of a handler that takes some time.
type slowHandlers struct {
	takes            time.Duration
	running, handled atomic.Int32
}

func (h *slowHandlers) handle(context.Context, *client.Message) error {
	h.running.Add(1)
	<-time.After(h.takes)
	h.running.Add(-1)
	h.handled.Add(1)
	return nil
}

func TestConcurrencyAloneKeepsHandlersBusy(t *testing.T) {
	for name, refuseWide := range map[string]int32{"cmq": 0, "batches of 16": 10370, "an unknown refusal": 19999} {
		t.Run(name, func(t *testing.T) {
			h, log := &slowHandlers{takes: 200 * time.Millisecond}, &requestLog{refuseWide: refuseWide}
			set := func(q *queue) { log.attach(q); q.NoExtensions = refuseWide != 0 }
			consume(t, h.handle, client.ConsumerOptions{Concurrency: 200}, set, func(t *testing.T, c *consuming) {
				c.Put(numbered(2000)...)
				tcptest.Pass(1525 * time.Millisecond)
				require.EqualValues(t, 200, h.running.Load())
				tcptest.Pass(2 * time.Second)
				require.Empty(t, c.Bodies())
				require.EqualValues(t, 2000, h.handled.Load())
				require.NotContains(t, c.log.String(), "queue=q", "the consumer has logged nothing")

				polls := c.Polls()
				require.Equal(t, 1, c.Waiting(), "an idle consumer has one long poll")
				tcptest.Pass(10 * time.Second)
				require.Equal(t, 1, c.Waiting())
				require.Equal(t, polls+1, c.Polls())
				require.NoError(t, c.end())
			})
		})
	}
}

// The handlers take one round trip, so they need 400 messages in each, which is 25 requests.
func TestNarrowRequestsKeepManyHandlersBusy(t *testing.T) {
	h := &slowHandlers{takes: roundTrip}
	o := client.ConsumerOptions{Concurrency: 400, Batch: client.MaxBatch}
	consume(t, h.handle, o, new(requestLog).attach, func(t *testing.T, c *consuming) {
		for range 14 {
			c.Put(numbered(1000)...)
		}
		tcptest.Pass(53*roundTrip + time.Millisecond)
		require.EqualValues(t, 400, h.running.Load())
	})
}

// The handlers are quick at first, so that the consumer has many receives in flight when they begin to hang.
func TestConsumerLimitsHeldMessagesAtFullSpeed(t *testing.T) {
	var calls atomic.Int32
	h := func(ctx context.Context, _ *client.Message) error {
		if calls.Add(1) > 1000 {
			<-ctx.Done()
		}
		return ctx.Err()
	}
	o := client.ConsumerOptions{Concurrency: 70, Prefetch: 50}
	consume(t, h, o, new(requestLog).attach, func(t *testing.T, c *consuming) {
		c.Put(numbered(1500)...)
		tcptest.Pass(29 * time.Second)
		ready, locked := c.Counts()
		require.Equal(t, []int{380, 120}, []int{ready, locked})
		require.EqualValues(t, 1070, calls.Load())
	})
}

func TestConsumerLimitsMessagesWhileDeletesFail(t *testing.T) {
	h := new(slowHandlers)
	var refusing atomic.Bool
	refusing.Store(true)
	consume(t, h.handle, client.ConsumerOptions{Concurrency: 50, Batch: 16}, func(q *queue) {
		q.Refuse = func(r *tcptest.Request) *tcptest.Answer { return refuseDeletes(&refusing, r) }
	}, func(t *testing.T, c *consuming) {
		c.Put(numbered(1000)...)
		tcptest.Pass(5 * time.Second)
		require.InDelta(t, 208, h.handled.Load(), 8, "100 are being deleted, at most one batch more, and 100 wait for that")
		refusing.Store(false)
	})
}

func TestSizesOfRequests(t *testing.T) {
	const wide = -1 // more than MaxBatch
	for name, row := range map[string]struct {
		o             client.ConsumerOptions
		bodySize      int
		roundTrip     time.Duration
		poll, receive int // the largest of each kind
		wideDeletes   bool
		idlePolls     int
	}{
		"unset":          {client.ConsumerOptions{Concurrency: 100}, 1, roundTrip, 16, wide, true, 1},
		"Batch":          {client.ConsumerOptions{Concurrency: 100, Batch: 5}, 1, roundTrip, 5, 5, false, 1},
		"Polls":          {client.ConsumerOptions{Concurrency: 100, Polls: 2}, 1, roundTrip, wide, 0, true, 2},
		"both":           {client.ConsumerOptions{Concurrency: 100, Polls: 3, Batch: 16}, 1, roundTrip, 16, 0, false, 3},
		"one handler":    {client.ConsumerOptions{Concurrency: 1, Prefetch: 100, Batch: 16}, 1, roundTrip, 16, 0, false, 1},
		"slow responses": {client.ConsumerOptions{Concurrency: 100, Batch: 16}, 1, time.Second, 16, 0, false, 1},
		"large messages": {client.ConsumerOptions{Concurrency: 100, Batch: 16}, 300 << 10, roundTrip, 16, 0, false, 1},
	} {
		t.Run(name, func(t *testing.T) {
			log := new(requestLog)
			set := func(q *queue) {
				log.attach(q)
				q.RoundTrip = row.roundTrip
				large := api.QueueSettings{MaxMsgSize: new(int64(1 << 20))}
				_, err := q.backend.SetQueueAttributes(context.Background(), "me", q.name, large)
				must(err)
				for range min(600, (24<<20)/row.bodySize) {
					q.Put(strings.Repeat("x", row.bodySize))
				}
			}
			h := &slowHandlers{takes: time.Millisecond}
			consume(t, h.handle, row.o, set, func(t *testing.T, c *consuming) {
				tcptest.Pass(45 * time.Second)
				require.Empty(t, c.Bodies())
				poll, receive, del := log.largest()
				got := []int{poll, receive, del}
				for i := range got {
					if got[i] > client.MaxBatch {
						got[i] = wide
					}
				}
				require.Equal(t, []int{row.poll, row.receive}, got[:2])
				require.Equal(t, row.wideDeletes, got[2] == wide)
				require.Equal(t, row.idlePolls, c.Waiting())
			})
		})
	}
}

func TestSettlersLimitsDeletes(t *testing.T) {
	log, h := new(requestLog), new(slowHandlers)
	o := client.ConsumerOptions{Concurrency: 100, Settlers: 1, Batch: 16}
	consume(t, h.handle, o, log.attach, func(t *testing.T, c *consuming) {
		c.Put(numbered(1000)...)
		tcptest.Pass(20 * roundTrip)
		ready, locked := c.Counts()
		require.InDelta(t, 1000-18*16, ready+locked, 2*16, "one batch is deleted in each round trip")
	})
}

// Without a backlog, each message costs one receive.
func TestTrickleNeedsOnlyTheLongPoll(t *testing.T) {
	log, h := new(requestLog), &slowHandlers{takes: time.Second}
	consume(t, h.handle, client.ConsumerOptions{Concurrency: 1000}, log.attach, func(t *testing.T, c *consuming) {
		for range 100 {
			tcptest.Pass(2 * roundTrip)
			c.Put("x")
		}
		tcptest.Pass(2 * time.Second)
		require.EqualValues(t, 100, h.handled.Load())
		require.Equal(t, 101, c.Polls())
	})
}

// Messages whose receive is in flight at the stop are released, although the response takes longer than a cancellation.
func TestConsumerStopsAtFullSpeed(t *testing.T) {
	h := new(slowHandlers)
	set := func(q *queue) { q.RoundTrip = 500 * time.Millisecond }
	consume(t, h.handle, client.ConsumerOptions{Concurrency: 100}, set, func(t *testing.T, c *consuming) {
		c.Put(numbered(1000)...)
		tcptest.Pass(4100 * time.Millisecond)
		_, locked := c.Counts()
		require.Greater(t, locked, 3*client.MaxBatch)
		require.NoError(t, c.end())
		_, locked = c.Counts()
		require.Zero(t, locked)
	})
}

// The expected shares are those of a consumer that has one receive of 16 messages in flight.
func TestConsumersShareASmallBacklog(t *testing.T) {
	for _, row := range []struct{ concurrency, backlog, fewest, most int }{
		{16, 100, 0, 16},
		{16, 300, 16, 32},
		{200, 300, 16, 32},
		{200, 1000, 96, 112},
		{1000, 1000, 96, 112},
	} {
		t.Run(fmt.Sprintf("%d messages for %d handlers each", row.backlog, row.concurrency), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				shares := shareBacklog(t, row.concurrency, row.backlog)
				t.Log(shares)
				require.GreaterOrEqual(t, slices.Min(shares), row.fewest)
				require.LessOrEqual(t, slices.Max(shares), row.most)
			})
		})
	}
}

// shareBacklog returns how many messages each of ten consumers with slow handlers has processed.
func shareBacklog(t *testing.T, concurrency, backlog int) (shares []int) {
	n, queue := tcptest.NewNetwork(), newQueue(t, "q")
	queue.RoundTrip = 2 * time.Millisecond
	n.Start("a:1", queue.Handle)
	defer n.Close()
	ctx, stop := context.WithCancel(t.Context())
	var consumers sync.WaitGroup
	defer consumers.Wait()
	defer stop()
	handlers := make([]slowHandlers, 10)
	for i := range handlers {
		handlers[i].takes = time.Second
		c, err := client.New("tcp://a:1", testID, testKey, client.WithDialer(n.Dial))
		require.NoError(t, err)
		consumers.Go(func() {
			defer c.Close()
			if err := c.Queue("q").Consume(ctx, handlers[i].handle, client.ConsumerOptions{Concurrency: concurrency}); err != nil {
				t.Error(err)
			}
		})
	}
	tcptest.Pass(time.Second)
	queue.Put(numbered(backlog)...)
	tcptest.Pass(5 * time.Second)
	require.Empty(t, queue.Bodies())
	for i := range handlers {
		shares = append(shares, int(handlers[i].handled.Load()))
	}
	return shares
}

func TestConsumerNeedsFewHTTPConnections(t *testing.T) {
	for name, row := range map[string]struct {
		o            client.ConsumerOptions
		fewest, most int
	}{
		"by default":         {client.ConsumerOptions{Concurrency: 300}, 2, 13},
		"small batches":      {client.ConsumerOptions{Concurrency: 300, Batch: client.MaxBatch}, 7, 13},
		"Polls and Settlers": {client.ConsumerOptions{Concurrency: 300, Polls: 15, Settlers: 15}, 16, 30},
	} {
		t.Run(name, func(t *testing.T) {
			withDistantQueue(t, roundTrip, func(t *testing.T, q distantQueue) {
				q.put(t, 2500)
				h := &slowHandlers{takes: roundTrip}
				q.consumeFor(t, 25*roundTrip, h.handle, row.o)
				require.GreaterOrEqual(t, q.link.count(0), row.fewest)
				require.LessOrEqual(t, q.link.count(0), row.most)
				require.Zero(t, q.locked(t))
			})
		})
	}
}

// The link becomes slow after the receives, so that many renewals are due within one round trip.
func TestLockRenewalsNeedFewHTTPConnections(t *testing.T) {
	withDistantQueue(t, roundTrip, func(t *testing.T, q distantQueue) {
		q.put(t, 400)
		var kept atomic.Int32
		h := func(ctx context.Context, _ *client.Message) error {
			select {
			case <-time.After(20 * time.Second):
				kept.Add(1)
			case <-ctx.Done():
			}
			return nil
		}
		slow := time.AfterFunc(3*time.Second, func() { q.link.delay.Store(int64(800 * time.Millisecond)) })
		defer slow.Stop()
		q.consumeFor(t, 10*time.Second, h, client.ConsumerOptions{Concurrency: 400, Visibility: 9 * time.Second})
		require.EqualValues(t, 400, kept.Load())
		require.LessOrEqual(t, q.link.count(0), 12, "six renewals and six deletes")
	})
}
