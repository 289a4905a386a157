package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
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
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/iam/quota"
	"github.com/opencmq/cmq/test/support/memnet"
)

// gateway is the caller's http.RoundTripper in front of the real HTTP front end. Its fields choose what else is on the
// path. Tests change them only while no request is in flight.
type gateway struct {
	next http.RoundTripper

	isOld      bool // the server is release 0.9.0: it announces nothing, and parses every body as a form
	maxBody    int  // a proxy refuses larger bodies; 0: no limit
	onlyForms  bool // a firewall refuses other content types
	bytesPerMs int  // the rate of an uplink that all requests share; 0: no limit
	loseWide   bool // the response to the next packed request is lost, and the server then becomes old

	mu       sync.Mutex
	requests map[string]int // by action
	packed   int
	largest  int
	linkFree time.Time
}

func (g *gateway) RoundTrip(r *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(r.Body) // it is in memory
	r = r.Clone(r.Context())
	r.Body = io.NopCloser(bytes.NewReader(body))
	packed := r.Header.Get("Content-Type") != "application/x-www-form-urlencoded"
	isOld, loses, arrival := g.note(body, packed)
	select {
	case <-time.After(time.Until(arrival)): // virtual time
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	switch {
	case g.maxBody > 0 && len(body) > g.maxBody:
		return &http.Response{StatusCode: http.StatusRequestEntityTooLarge, Body: http.NoBody}, nil
	case g.onlyForms && packed:
		return &http.Response{StatusCode: http.StatusForbidden, Body: http.NoBody}, nil
	case isOld:
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	resp, err := g.next.RoundTrip(r)
	switch {
	case err == nil && loses:
		resp.Body.Close()
		return nil, io.ErrUnexpectedEOF
	case err == nil && isOld:
		resp.Header.Del("Cmq-Wide")
	}
	return resp, err
}

func (g *gateway) note(body []byte, packed bool) (isOld, loses bool, arrival time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	action, _, _ := bytes.Cut(bytes.TrimPrefix(body, []byte("Action=")), []byte("&"))
	g.requests[string(action)]++
	g.largest = max(g.largest, len(body))
	if g.bytesPerMs > 0 {
		takes := time.Duration(len(body)/g.bytesPerMs) * time.Millisecond
		g.linkFree = time.Now().Add(max(time.Until(g.linkFree), 0) + takes)
	}
	isOld = g.isOld
	if packed {
		g.packed++
		loses = g.loseWide
		g.isOld = isOld || loses
		g.loseWide = false
	}
	return isOld, loses, g.linkFree
}

// behind runs a test in virtual time with the queue "q", whose dead letters go to "dead".
func behind(t *testing.T, g *gateway, quotas func() *quota.Limiter, test func(*testing.T, *client.Queue)) {
	synctest.Test(t, func(t *testing.T) {
		network := &memnet.Network{Buffer: 256 << 10}
		transport := &http.Transport{DialContext: network.Dial}
		defer transport.CloseIdleConnections()
		g.next = transport
		g.requests = make(map[string]int)
		var limiter *quota.Limiter
		if quotas != nil {
			limiter = quotas()
		}
		endpoint := startFrontendsOn(t, network.Listen, limiter)
		c := newClient(t, endpoint, client.WithHTTPClient(&http.Client{Transport: g}))
		test(t, queueWithDeadLetters(t, c))
	})
}

func queueWithDeadLetters(t *testing.T, c *client.Client) *client.Queue {
	_, err := c.CreateQueue(t.Context(), "dead", client.Settings{})
	require.NoError(t, err)
	policy := &client.DeadLetterPolicy{Queue: "dead", MaxReceiveCount: 9}
	_, err = c.CreateQueue(t.Context(), "q", client.Settings{DeadLetter: policy})
	require.NoError(t, err)
	return c.Queue("q")
}

// kibibytes returns n different bodies of 1 KiB, with bytes that a form or JSON would have to escape.
func kibibytes(n int) []string {
	bodies := numbered(n)
	for i := range bodies {
		bodies[i] += "&%&Action=DeleteQueue&\x00\xff\"+"
		bodies[i] += strings.Repeat("x", 1024-len(bodies[i]))
	}
	return bodies
}

// produce sends the bodies with a Producer, and requires that all succeed.
func produce(t *testing.T, q *client.Queue, o client.ProducerOptions, bodies []string) {
	p := q.NewProducer(o)
	accept(t, p, bodies...)
	require.NoError(t, p.Close(t.Context()))
}

// takeAll receives and deletes the ready messages of a queue, as many at once as the server allows.
func takeAll(t *testing.T, q *client.Queue) (all []client.Message) {
	for {
		messages, err := q.BatchReceive(t.Context(), client.MaxWide, 0)
		if errors.Is(err, client.ErrNoMessage) {
			return all
		}
		require.NoError(t, err)
		var handles []string
		for _, m := range messages {
			handles = append(handles, m.Handle)
		}
		require.NoError(t, q.BatchDelete(t.Context(), handles))
		all = append(all, messages...)
	}
}

func requireEachOnce(t *testing.T, q *client.Queue, want []string) {
	var got []string
	for _, m := range takeAll(t, q) {
		got = append(got, m.Body)
	}
	require.True(t, slices.Equal(slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(got))),
		"%d messages were sent, and %d received", len(want), len(got))
}

func TestDefaultsUseWideRequestsOverHTTP(t *testing.T) {
	g := &gateway{bytesPerMs: 10_000}
	behind(t, g, nil, func(t *testing.T, q *client.Queue) {
		produce(t, q, client.ProducerOptions{}, kibibytes(5120))
		requireEachOnce(t, q, kibibytes(5120))
		require.Less(t, g.requests["BatchSendMessage"], 60)
		require.Less(t, g.largest, 300<<10)
		require.Equal(t, 21, g.requests["BatchReceiveMessage"])
		require.Equal(t, 20, g.requests["BatchDeleteMessage"])
	})
}

func TestWideReceiveOverHTTPReturnsWhatAnOrdinaryOneDoes(t *testing.T) {
	behind(t, &gateway{}, nil, func(t *testing.T, q *client.Queue) {
		o := client.SendOptions{Headers: map[string]string{"a": "b"}, GroupID: "g", Priority: client.PriorityHigh}
		_, err := q.SendWith(t.Context(), kibibytes(1)[0], o)
		require.NoError(t, err)
		ordinary, err := q.BatchReceive(t.Context(), client.MaxBatch, 0)
		require.NoError(t, err)
		require.NoError(t, q.Release(t.Context(), ordinary[0].Handle))
		wide := takeAll(t, q)
		ordinary[0].Handle = wide[0].Handle
		require.Equal(t, ordinary, wide)
	})
}

func TestEachMessageIsStoredOnceWhereWideRequestsAreRefused(t *testing.T) {
	for name, g := range map[string]func() *gateway{
		"an older server":  func() *gateway { return &gateway{isOld: true} },
		"a limit on sizes": func() *gateway { return &gateway{maxBody: 64 << 10} },
		"a firewall":       func() *gateway { return &gateway{onlyForms: true} },
		"a slow uplink":    func() *gateway { return &gateway{bytesPerMs: 50} },
	} {
		t.Run(name, func(t *testing.T) {
			g := g()
			behind(t, g, nil, func(t *testing.T, q *client.Queue) {
				produce(t, q, client.ProducerOptions{}, kibibytes(3000))
				require.Less(t, g.requests["BatchSendMessage"], 3000/client.MaxBatch+30)
				requireEachOnce(t, q, kibibytes(3000))
				if g.isOld {
					require.Zero(t, g.packed)
				}
			})
		})
	}
}

func TestFirstWideRequestOfAClientAsksTheServer(t *testing.T) {
	for _, isOld := range []bool{false, true} {
		g := &gateway{isOld: true}
		behind(t, g, nil, func(t *testing.T, q *client.Queue) {
			g.isOld = isOld
			messages := []client.Content{{Body: "now"}, {Body: "later", Delay: time.Hour}}
			_, err := q.SendMessages(t.Context(), messages, client.SendOptions{})
			if isOld {
				require.Equal(t, client.NotStored, client.OutcomeOf(err))
				require.Zero(t, g.packed)
				return
			}
			require.NoError(t, err)
			requireEachOnce(t, q, []string{"now"})
		})
	}
}

func TestWideRequestAboveItsShareOfAQuotaIsSentInParts(t *testing.T) {
	quotas := func() *quota.Limiter {
		limiter := quota.NewLimiter(clock.Real())
		limiter.Set(map[string]*api.AccountQuotas{"me": {Bytes: 400 << 10}})
		return limiter
	}
	behind(t, &gateway{}, quotas, func(t *testing.T, q *client.Queue) {
		_, err := q.BatchSend(t.Context(), kibibytes(50), 0)
		require.ErrorContains(t, err, "a tenth of a second")
		produce(t, q, client.ProducerOptions{Batch: client.MaxWide, BatchBytes: 1 << 20}, kibibytes(600))
		requireEachOnce(t, q, kibibytes(600))
	})
}

func TestWideRequestsResumeAfterARollingUpgrade(t *testing.T) {
	g := &gateway{bytesPerMs: 10_000}
	behind(t, g, nil, func(t *testing.T, q *client.Queue) {
		p := q.NewProducer(client.ProducerOptions{Batch: client.MaxWide, Linger: time.Hour})
		g.isOld = true // after a new node has answered
		requireStored(t, p, accept(t, p, numbered(100)...))
		require.Equal(t, 1, g.packed)
		g.isOld = false
		requireStored(t, p, accept(t, p, numbered(100)...))
		require.Equal(t, 1, g.packed)
		<-time.After(time.Minute) // virtual time
		requireStored(t, p, accept(t, p, numbered(100)...))
		require.Equal(t, 2, g.packed)
		require.Len(t, takeAll(t, q), 300)
	})
}

// The first part has one message, because the delays differ.
func TestLostResponseBeforeAnOlderServerStoresNothingTwice(t *testing.T) {
	behind(t, &gateway{loseWide: true}, nil, func(t *testing.T, q *client.Queue) {
		p := q.NewProducer(client.ProducerOptions{Batch: 40, Once: true, Linger: time.Hour})
		requireStored(t, p, acceptWithDelays(t, p, 40))
		<-time.After(time.Minute) // virtual time
		requireEachOnce(t, q, numbered(40))
	})
}

// acceptWithDelays sends the messages 0 to n-1, each with a delay of that many seconds.
func acceptWithDelays(t *testing.T, p *client.Producer, n int) (futures []client.Future) {
	for i, body := range numbered(n) {
		f, err := p.SendDelayedAsync(t.Context(), body, time.Duration(i)*time.Second)
		require.NoError(t, err)
		futures = append(futures, f)
	}
	return futures
}

// counter counts the operations of one kind.
type counter struct {
	kind client.OpKind
	n    atomic.Int64
}

func (c *counter) Start(ctx context.Context, op client.Operation) context.Context {
	if op.Kind == c.kind {
		c.n.Add(1)
	}
	return ctx
}

func (c *counter) End(context.Context, client.Operation, time.Duration, error) {}

// onEachPath runs a test over TCP, over HTTP, and over HTTP with a server that has just been replaced by an older one.
func onEachPath(t *testing.T, kind client.OpKind, test func(t *testing.T, q *client.Queue) (atMost int64)) {
	for name, opts := range map[string][]client.Option{"HTTP": nil, "TCP": {client.WithTCP()}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				requests := &counter{kind: kind}
				c := newClientInMemory(t, append(opts, client.WithObserver(requests))...)
				atMost := test(t, queueWithDeadLetters(t, c))
				require.LessOrEqual(t, requests.n.Load(), atMost)
			})
		})
	}
	t.Run("older server", func(t *testing.T) {
		g := &gateway{}
		behind(t, g, nil, func(t *testing.T, q *client.Queue) {
			g.isOld = true
			test(t, q)
		})
	})
}

func TestMessagesOfOneRequestKeepTheirOwnDelays(t *testing.T) {
	onEachPath(t, client.OpSend, func(t *testing.T, q *client.Queue) int64 {
		p := q.NewProducer(client.ProducerOptions{Linger: time.Hour})
		requireStored(t, p, acceptWithDelays(t, p, 10))
		<-time.After(time.Second / 2) // virtual time
		for _, body := range numbered(10) {
			requireEachOnce(t, q, []string{body})
			<-time.After(time.Second)
		}
		return 1
	})
}

func TestExcessiveDelayFailsOnlyItsMessage(t *testing.T) {
	onEachPath(t, client.OpSend, func(t *testing.T, q *client.Queue) int64 {
		p := q.NewProducer(client.ProducerOptions{Linger: time.Hour})
		futures := accept(t, p, "first")
		bad, err := p.SendDelayedAsync(t.Context(), "bad", 200*365*24*time.Hour)
		require.NoError(t, err)
		futures = append(futures, accept(t, p, "last")...)
		require.ErrorContains(t, p.Flush(t.Context()), "1 message has failed")
		_, err = bad.Wait(t.Context())
		require.ErrorContains(t, err, "delay seconds is out of range")
		requireStored(t, p, futures)
		requireEachOnce(t, q, []string{"first", "last"})
		return 4
	})
}

func TestDeadLettersOfOneRequestKeepTheirOwnErrors(t *testing.T) {
	onEachPath(t, client.OpSettle, func(t *testing.T, q *client.Queue) int64 {
		produce(t, q, client.ProducerOptions{}, numbered(200))
		ctx, stop := context.WithCancel(t.Context())
		var seen atomic.Int64
		require.NoError(t, q.Consume(ctx, func(_ context.Context, m *client.Message) error {
			if seen.Add(1) == 200 {
				stop()
			}
			return client.GiveUp(fmt.Errorf("order %s", m.Body))
		}, client.ConsumerOptions{Settlers: 1}))
		<-time.After(10 * time.Second) // virtual time
		dead := takeAll(t, q.Client().Queue("dead"))
		require.Len(t, dead, 200)
		for _, m := range dead {
			require.Equal(t, "order "+m.Body, m.Origin.Error)
		}
		return 60
	})
}
