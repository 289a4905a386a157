package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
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
	"github.com/opencmq/cmq/test/support/memnet"
)

const nearRoundTrip = 2 * time.Millisecond

// fleet is a queue "q", whose dead letters go to "dead", for consumers that each have their own HTTP client.
type fleet struct {
	t        *testing.T
	endpoint string
	direct   http.RoundTripper
	admin    *client.Client
}

func withFleet(t *testing.T, s client.Settings, f func(f *fleet)) {
	synctest.Test(t, func(t *testing.T) {
		network := &memnet.Network{Buffer: 256 << 10}
		all := &fleet{t: t, endpoint: startFrontendsOn(t, network.Listen, nil)}
		all.direct = &http.Transport{DialContext: network.Dial, MaxIdleConnsPerHost: 256}
		all.admin = newClient(t, all.endpoint, client.WithHTTPClient(&http.Client{Transport: all.direct}))
		_, err := all.admin.CreateQueue(t.Context(), "dead", client.Settings{})
		require.NoError(t, err)
		_, err = all.admin.CreateQueue(t.Context(), "q", s)
		require.NoError(t, err)
		f(all)
	})
}

func receivesAtMost(n int) client.Settings {
	return client.Settings{DeadLetter: &client.DeadLetterPolicy{Queue: "dead", MaxReceiveCount: n}}
}

func (f *fleet) put(bodies []string) {
	for some := range slices.Chunk(bodies, client.MaxBatch) {
		_, err := f.admin.Queue("q").BatchSend(f.t.Context(), some, 0)
		require.NoError(f.t, err)
	}
}

func (f *fleet) counts(queue string) (ready, locked int) {
	a, err := f.admin.Queue(queue).Attributes(f.t.Context())
	require.NoError(f.t, err)
	return int(a.ActiveMsgNum), int(a.InactiveMsgNum)
}

// process is a program with one consumer. After its crash, no request of it reaches the server.
type process struct {
	distantHTTP
	crashed atomic.Bool
	stop    context.CancelFunc
	ended   chan struct{}
}

func (p *process) RoundTrip(r *http.Request) (*http.Response, error) {
	if p.crashed.Load() {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return p.distantHTTP.RoundTrip(r)
}

// start runs a consumer until the test ends, or until its process is stopped.
func (f *fleet) start(h func(p *process) client.Handler, o client.ConsumerOptions) *process {
	ctx, stop := context.WithCancel(f.t.Context())
	p := &process{distantHTTP: distantHTTP{next: f.direct}, stop: stop, ended: make(chan struct{})}
	p.delay.Store(int64(nearRoundTrip))
	c := newClient(f.t, f.endpoint, client.WithHTTPClient(&http.Client{Transport: p}), silent)
	go func() {
		defer close(p.ended)
		if err := c.Queue("q").Consume(ctx, h(p), o); err != nil {
			f.t.Error(err)
		}
	}()
	f.t.Cleanup(func() { <-p.ended })
	return p
}

func (f *fleet) consume(h client.Handler, o client.ConsumerOptions) {
	f.start(func(*process) client.Handler { return h }, o)
}

// hangingAfter returns a handler that takes some time for n messages, and then hangs.
func hangingAfter(n int32, takes time.Duration) client.Handler {
	var calls atomic.Int32
	return func(ctx context.Context, _ *client.Message) error {
		if calls.Add(1) > n {
			<-ctx.Done()
		}
		<-time.After(takes)
		return ctx.Err()
	}
}

// The handlers hang after 1,500 messages, which shows how many messages the consumer was willing to hold.
func TestPrefetchGrowsWithTheSpeedOfHandlers(t *testing.T) {
	for name, row := range map[string]struct {
		queue        client.Settings
		o            client.ConsumerOptions
		takes        time.Duration
		fewest, most int
	}{
		"instant handlers":  {fewest: 500, most: 1000},
		"one handler":       {o: client.ConsumerOptions{Concurrency: 1}, fewest: 500, most: 1000},
		"several polls":     {o: client.ConsumerOptions{Polls: 3}, fewest: 500, most: 1000},
		"own visibility":    {o: client.ConsumerOptions{Visibility: time.Minute}, fewest: 500, most: 1000},
		"handlers of 1 ms":  {takes: time.Millisecond, fewest: 160, most: 16 + 160},
		"handlers of 10 ms": {takes: 10 * time.Millisecond, fewest: 32, most: 32},
		"Prefetch is set":   {o: client.ConsumerOptions{Prefetch: 16}, fewest: 32, most: 32},
		"no prefetch":       {o: client.ConsumerOptions{Prefetch: -1}, fewest: 16, most: 16},
		"one receive":       {queue: receivesAtMost(1), fewest: 32, most: 32},
		"two receives":      {queue: receivesAtMost(2), fewest: 32, most: 32},
		"three receives":    {queue: receivesAtMost(3), fewest: 500, most: 1000},
		"MaxInFlight":       {queue: client.Settings{MaxInFlight: new(1000)}, fewest: 50, most: 100},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, row.queue, func(f *fleet) {
				f.put(numbered(2600))
				f.consume(hangingAfter(1500, row.takes), row.o)
				tcptest.Pass(980 * time.Millisecond)
				_, locked := f.counts("q")
				require.GreaterOrEqual(f.t, locked, row.fewest)
				require.LessOrEqual(f.t, locked, row.most)

				tcptest.Pass(2 * time.Second)
				if row.o.Concurrency == 1 {
					tcptest.Pass(28 * time.Second)
				}
				_, locked = f.counts("q")
				require.LessOrEqual(f.t, locked, 32, "handlers that have become slow hold no grown prefetch")
			})
		})
	}
}

func TestPrefetchFollowsAChangedPolicy(t *testing.T) {
	withFleet(t, client.Settings{}, func(f *fleet) {
		f.consume(hangingAfter(500, 0), client.ConsumerOptions{})
		tcptest.Pass(time.Second)
		require.NoError(f.t, f.admin.Queue("q").SetAttributes(f.t.Context(), receivesAtMost(1)))
		tcptest.Pass(10 * time.Second)
		f.put(numbered(1000))
		tcptest.Pass(500 * time.Millisecond)
		_, locked := f.counts("q")
		require.Equal(f.t, 32, locked)
	})
}

func TestFailingHandlersDoNotGrowThePrefetch(t *testing.T) {
	withFleet(t, client.Settings{}, func(f *fleet) {
		f.put(numbered(2000))
		var calls atomic.Int32
		f.consume(func(context.Context, *client.Message) error {
			calls.Add(1)
			return errors.New("the database is down")
		}, client.ConsumerOptions{})
		tcptest.Pass(40 * nearRoundTrip)
		require.LessOrEqual(f.t, int(calls.Load()), 40*client.MaxBatch)
	})
}

// The process crashes at every delivery of the bad messages, and is started again. The time of the restart decides
// whether the locks of a crash end during the backlog or after it.
func TestCrashingMessageTakesNoMoreGoodMessagesWithIt(t *testing.T) {
	for _, receives := range []int{1, 2, 3, 4} {
		for _, restart := range []time.Duration{time.Second, 3*time.Second - 20*time.Millisecond, 4 * time.Second} {
			t.Run(fmt.Sprintf("%d receives, restart after %v", receives, restart), func(t *testing.T) {
				dead, mostLocked := deadAfterCrashes(t, receives, restart)
				if receives < 3 {
					require.LessOrEqual(t, mostLocked, 3*32, "as with a fixed prefetch: 32 are held, and 64 deleted")
					return
				}
				require.Greater(t, mostLocked, 3*32, "the prefetch has grown before the first crash")
				require.LessOrEqual(t, dead, client.MaxBatch, "a fixed prefetch loses up to three times as many")
			})
		}
	}
}

// deadAfterCrashes returns the number of dead letters, and the most messages that a crash has left locked.
func deadAfterCrashes(t *testing.T, receives int, restart time.Duration) (dead, most int) {
	settings := receivesAtMost(receives)
	settings.VisibilityTimeout = new(3 * time.Second)
	withFleet(t, settings, func(f *fleet) {
		bodies := numbered(3000)
		bodies[1200] = "crash"
		f.put(bodies)
		crashes := make(chan struct{}, 1)
		handler := func(p *process) client.Handler {
			return func(_ context.Context, m *client.Message) error {
				if m.Body == "crash" && !p.crashed.Swap(true) {
					p.stop()
					crashes <- struct{}{}
				}
				return nil
			}
		}
		for range receives {
			f.start(handler, client.ConsumerOptions{})
			<-crashes
			_, locked := f.counts("q")
			most = max(most, locked)
			tcptest.Pass(restart)
		}
		f.start(handler, client.ConsumerOptions{})
		tcptest.Pass(10 * time.Second)
		ready, locked := f.counts("q")
		require.Zero(f.t, ready+locked)
		require.Empty(f.t, crashes)
		dead, _ = f.counts("dead")
	})
	return dead, most
}

// Each hundredth message fails twice, so most large receives have a repeated delivery.
func TestRetriesAmongFirstDeliveriesAreHandledOnce(t *testing.T) {
	for _, o := range []client.ConsumerOptions{{}, {Polls: 3}, {Concurrency: 1}, {Concurrency: 2, Batch: 256}} {
		withFleet(t, receivesAtMost(3), func(f *fleet) {
			f.put(numbered(2000))
			var calls, failed atomic.Int32
			o.RetryDelay = func(*client.Message, error) time.Duration { return 0 }
			f.consume(func(_ context.Context, m *client.Message) error {
				calls.Add(1)
				if m.DequeueCount < 3 && strings.HasSuffix(m.Body, "00") {
					failed.Add(1)
					return errors.New("not yet")
				}
				return nil
			}, o)
			tcptest.Pass(2 * time.Second)
			ready, locked := f.counts("q")
			require.Zero(f.t, ready+locked, "%+v", o)
			require.Positive(f.t, failed.Load())
			require.Equal(f.t, 2000+failed.Load(), calls.Load())
		})
	}
}

func TestTwoFastConsumersShareABacklogEvenly(t *testing.T) {
	for _, backlog := range []int{200, 6000} {
		withFleet(t, client.Settings{}, func(f *fleet) {
			f.put(numbered(backlog))
			handlers := []*slowHandlers{{takes: 100 * time.Microsecond}, {takes: 100 * time.Microsecond}}
			for _, h := range handlers {
				f.consume(h.handle, client.ConsumerOptions{})
			}
			tcptest.Pass(time.Second)
			for _, h := range handlers {
				require.InDelta(f.t, backlog/2, h.handled.Load(), 0.2*float64(backlog))
			}
		})
	}
}

// The consumer has just worked through a backlog, so its prefetch was at its largest.
func TestLoneMessageIsHandledAfterOneRoundTrip(t *testing.T) {
	withFleet(t, client.Settings{}, func(f *fleet) {
		f.put(numbered(1500))
		h := new(slowHandlers)
		f.consume(h.handle, client.ConsumerOptions{})
		for sent := range 3 {
			tcptest.Pass(time.Second)
			f.put([]string{"lone"})
			tcptest.Pass(nearRoundTrip + time.Microsecond)
			require.EqualValues(f.t, 1501+sent, h.handled.Load())
		}
	})
}

func TestHungHandlersReleaseWaitingMessages(t *testing.T) {
	// With 3 waiting messages, a long poll is open for the other slots. With 16, none is.
	for _, waiting := range []int{3, 16} {
		for _, noExtend := range []bool{false, true} {
			var hang sync.WaitGroup
			var counted atomic.Int32
			h := func(_ context.Context, m *client.Message) error {
				if m.Body == "hang" && m.DequeueCount == 1 {
					hang.Wait()
				}
				if m.Body != "hang" {
					counted.Add(int32(m.DequeueCount))
				}
				return nil
			}
			consume(t, h, client.ConsumerOptions{NoExtend: noExtend}, nil, func(t *testing.T, c *consuming) {
				hang.Add(1)
				c.Put(slices.Concat(slices.Repeat([]string{"hang"}, 16), numbered(waiting))...)
				tcptest.Pass(22 * time.Second)
				ready, _ := c.Counts()
				require.Zero(t, ready)
				tcptest.Pass(8*time.Second + time.Millisecond)
				polls := c.Polls()
				for range 10 {
					ready, _ = c.Counts()
					require.GreaterOrEqual(t, ready, waiting)
					tcptest.Pass(time.Minute)
				}
				require.Equal(t, polls, c.Polls(), "no receive begins while no handler is free")
				hang.Done()
				tcptest.Pass(time.Second)
				require.Empty(t, c.Bodies())
				require.EqualValues(t, waiting, counted.Load(), "a release is no receive")
			})
		}
	}
}

func TestGrownPrefetchKeepsTheOrderForOneHandler(t *testing.T) {
	withFleet(t, client.Settings{}, func(f *fleet) {
		f.put(numbered(1500))
		order := make(chan string, 1500)
		f.consume(func(_ context.Context, m *client.Message) error {
			if m.Body == "700" {
				<-time.After(20 * time.Second)
			}
			order <- m.Body
			return nil
		}, client.ConsumerOptions{Concurrency: 1})
		for _, body := range numbered(1500) {
			require.Equal(f.t, body, <-order)
		}
	})
}

func TestDefaultHandlerTimeoutCoversTheVisibilityTimeout(t *testing.T) {
	for _, row := range []struct{ queue, option, want time.Duration }{
		{time.Minute, 0, 30 * time.Minute},
		{time.Hour, 0, time.Hour},
		{time.Hour, time.Minute, time.Hour},
		{time.Minute, time.Hour, time.Hour},
	} {
		withFleet(t, client.Settings{VisibilityTimeout: &row.queue}, func(f *fleet) {
			f.put([]string{"x"})
			left := make(chan time.Duration, 1)
			f.consume(func(ctx context.Context, _ *client.Message) error {
				deadline, _ := ctx.Deadline()
				left <- time.Until(deadline)
				return nil
			}, client.ConsumerOptions{Visibility: row.option})
			require.Equal(f.t, row.want, <-left)
		})
	}
}
