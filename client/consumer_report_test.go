package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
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

// reportProxy is between a client and real front ends. It delays reports, and records those that the service accepts.
type reportProxy struct {
	delay  time.Duration
	answer string // if set, it replaces the service's response to a report
	next   http.RoundTripper

	mu       sync.Mutex
	requests int
	accepted []string // one text for each handle
}

func (p *reportProxy) RoundTrip(r *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(strings.NewReader(string(body)))
	form, _ := url.ParseQuery(string(body))
	if !form.Has("handlerError") {
		return p.next.RoundTrip(r)
	}
	p.mu.Lock()
	p.requests++
	p.mu.Unlock()
	select {
	case <-time.After(p.delay):
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	answer := p.answer
	if answer == "" {
		response, err := p.next.RoundTrip(r)
		if err != nil {
			return nil, err
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		answer = string(text)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for name := range form {
		if strings.HasPrefix(name, "receiptHandle") && strings.Contains(answer, `"code":0`) {
			p.accepted = append(p.accepted, form.Get("handlerError"))
		}
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(answer))}, nil
}

// run consumes n messages for a minute of virtual time. It returns the number of messages that are left.
func (p *reportProxy) run(t *testing.T, n int, h client.Handler, o client.ConsumerOptions, opts ...client.Option) (left int) {
	synctest.Test(t, func(t *testing.T) {
		network := &memnet.Network{Buffer: 256 << 10}
		p.next = &http.Transport{DialContext: network.Dial}
		dial := func(ctx context.Context, addr string) (net.Conn, error) { return network.Dial(ctx, "tcp", addr) }
		opts = append(opts, client.WithHTTPClient(&http.Client{Transport: p}), client.WithDialer(dial))
		c := newClient(t, startFrontendsOn(t, network.Listen, nil), opts...)
		_, err := c.CreateQueue(t.Context(), "q", client.Settings{})
		require.NoError(t, err)
		for _, body := range numbered(n) {
			_, err = c.Queue("q").Send(t.Context(), body)
			require.NoError(t, err)
		}
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		require.NoError(t, c.Queue("q").Consume(ctx, h, o))
		deadline, _ := ctx.Deadline()
		require.LessOrEqual(t, time.Since(deadline), 200*time.Millisecond)
		a, err := c.Queue("q").Attributes(t.Context())
		require.NoError(t, err)
		left = int(a.ActiveMsgNum + a.InactiveMsgNum)
	})
	return left
}

func failOnce(fail func(ctx context.Context) error) client.Handler {
	return func(ctx context.Context, m *client.Message) error {
		if m.DequeueCount == 1 {
			return fail(ctx)
		}
		return nil
	}
}

func withoutDelay(*client.Message, error) time.Duration { return 0 }

func TestConsumerReportsErrors(t *testing.T) {
	const timedOut = "the handler ran longer than ConsumerOptions.HandlerTimeout"
	returns := func(err error) func(context.Context) error { return func(context.Context) error { return err } }
	full := returns(errors.New("the mailbox is full"))
	hang := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	for name, row := range map[string]struct {
		fail func(context.Context) error
		o    client.ConsumerOptions
		want []string
	}{
		"an error":           {fail: full, want: []string{"the mailbox is full"}},
		"no retry delay":     {full, client.ConsumerOptions{RetryDelay: withoutDelay}, []string{"the mailbox is full"}},
		"a panic":            {fail: func(context.Context) error { panic("oh") }, want: []string{"the handler panicked: oh"}},
		"no text":            {fail: returns(errors.New("")), want: []string{"failed"}},
		"a long text":        {fail: returns(errors.New(strings.Repeat("x", 1<<20))), want: []string{strings.Repeat("x", 256)}},
		"GiveUp in vain":     {fail: returns(client.GiveUp(errors.New("no sku"))), want: []string{"no sku"}},
		"a timeout":          {hang, client.ConsumerOptions{HandlerTimeout: time.Second}, []string{timedOut}},
		"a lost lock":        {fail: hang, o: client.ConsumerOptions{NoExtend: true}},
		"reports turned off": {fail: full, o: client.ConsumerOptions{NoErrorReports: true}},
	} {
		for protocol, opts := range map[string][]client.Option{"HTTP": nil, "TCP": {client.WithTCP()}} {
			t.Run(name+" over "+protocol, func(t *testing.T) {
				p := &reportProxy{delay: roundTrip}
				require.Zero(t, p.run(t, 1, failOnce(row.fail), row.o, opts...))
				require.Equal(t, row.want, p.accepted)
				require.Equal(t, len(row.want), p.requests)
			})
		}
	}
}

func TestReportsAreBatched(t *testing.T) {
	p := &reportProxy{delay: roundTrip}
	h := failOnce(func(context.Context) error { return errors.New("down") })
	require.Zero(t, p.run(t, 100, h, client.ConsumerOptions{}))
	require.Len(t, p.accepted, 100)
	require.LessOrEqual(t, p.requests, 8)
}

// Each message fails twice, with a text of its own, and then needs its lock extended.
func TestFailingReportsChangeNothingElse(t *testing.T) {
	for name, row := range map[string]struct {
		p        *reportProxy
		requests int
	}{
		"slow":        {&reportProxy{delay: time.Hour}, 6},
		"unknown":     {&reportProxy{answer: `{"code":4000,"message":"(10430)action name is not existed"}`}, 1},
		"not allowed": {&reportProxy{answer: `{"code":4000,"message":"(10461)no cam authentication"}`}, 1},
		"too late":    {&reportProxy{answer: `{"code":6020,"message":"(10830)failed"}`}, 80},
		"failing":     {&reportProxy{answer: `{"code":6000,"message":"(10810)failed"}`}, 80},
	} {
		t.Run(name, func(t *testing.T) {
			var calls atomic.Int32
			h := func(ctx context.Context, m *client.Message) error {
				calls.Add(1)
				if want := time.Duration(1<<(m.DequeueCount-1)-1) * time.Second; time.Since(m.Enqueued) != want {
					t.Errorf("receive %d came after %v", m.DequeueCount, time.Since(m.Enqueued))
				}
				if m.DequeueCount < 3 {
					return fmt.Errorf("message %s, receive %d", m.ID, m.DequeueCount)
				}
				<-time.After(40 * time.Second)
				return ctx.Err()
			}
			require.Zero(t, row.p.run(t, 40, h, client.ConsumerOptions{Concurrency: 40}, client.WithTCP()))
			require.EqualValues(t, 3*40, calls.Load())
			require.InDelta(t, row.requests, row.p.requests, float64(row.requests/6))
		})
	}
}

func TestHangingReportDelaysOnlyOneImmediateRetry(t *testing.T) {
	var at []time.Duration
	h := func(_ context.Context, m *client.Message) error {
		at = append(at, time.Since(m.Enqueued))
		if m.DequeueCount < 4 {
			return errors.New("not yet")
		}
		return nil
	}
	p := &reportProxy{delay: time.Hour}
	require.Zero(t, p.run(t, 1, h, client.ConsumerOptions{RetryDelay: withoutDelay}))
	const grace = 200 * time.Millisecond
	require.Equal(t, []time.Duration{0, grace, grace, grace}, at)
}

func TestConsumerWithoutHTTPSaysOnceThatItCannotReport(t *testing.T) {
	h := failOnce(func(context.Context) error { return errors.New("no") })
	consume(t, h, client.ConsumerOptions{RetryDelay: withoutDelay}, nil, func(t *testing.T, c *consuming) {
		for range 3 {
			c.Put("x")
			tcptest.Pass(time.Millisecond)
			require.Empty(t, c.Bodies())
		}
		require.NoError(t, c.end())
		require.Equal(t, 1, strings.Count(c.log.String(), "cannot be added to traces"))
	})
}
