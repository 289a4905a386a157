package client_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/cmqtcp"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/internal/iam/quota"
	"github.com/opencmq/cmq/test/support/memnet"
)

// startFrontends runs the server's HTTP and TCP front ends on loopback addresses, with an in-memory backend, and returns the HTTP
// endpoint.
func startFrontends(t *testing.T) string {
	return startFrontendsOn(t, listenTCP, nil)
}

func listenTCP(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

// newClientInMemory starts the front ends on an in-memory network, and returns a client for them. A test on virtual time needs that, because
// the clock of testing/synctest stands still while a goroutine waits for a real socket.
func newClientInMemory(t *testing.T, opts ...client.Option) *client.Client {
	network := &memnet.Network{Buffer: 256 << 10}
	overHTTP := client.WithHTTPClient(&http.Client{Transport: &http.Transport{DialContext: network.Dial}})
	overTCP := client.WithDialer(func(ctx context.Context, addr string) (net.Conn, error) { return network.Dial(ctx, "tcp", addr) })
	return newClient(t, startFrontendsOn(t, network.Listen, nil), append([]client.Option{overHTTP, overTCP}, opts...)...)
}

// startFrontendsOn is startFrontends with another function for opening the listeners. quotas may be nil.
func startFrontendsOn(t *testing.T, listen func(addr string) (net.Listener, error), quotas *quota.Limiter) string {
	backend := frontendtest.New(t, clock.Real())
	listener, err := listen("127.0.0.1:0")
	require.NoError(t, err)
	httpListener, err := listen("127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, backend.Meta.Change(t.Context(), &meta.PutNode{Node: api.Node{ID: frontendtest.Node, TCP: listener.Addr().String()}}))
	log, keys := slog.New(slog.DiscardHandler), frontendtest.OneKey(testID, testKey, "me")
	producers := frontend.NewProducers(frontendtest.Node, backend, nil, log)
	tcp := cmqtcp.New(cmqtcp.Config{Backend: frontend.NewBackend(backend), Keys: keys, Quotas: quotas, Producers: producers, Logger: log})
	served := make(chan error, 1)
	go func() { served <- tcp.Serve(listener) }()
	handler := cmqhttp.New(cmqhttp.Config{Backend: frontend.NewBackend(backend), Keys: keys, Quotas: quotas, Logger: log})
	srv := &httptest.Server{Listener: httpListener, Config: &http.Server{Handler: handler}}
	srv.Start()
	t.Cleanup(func() {
		srv.Close()
		listener.Close()
		require.ErrorIs(t, <-served, cmqtcp.ErrClosed)
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		tcp.Shutdown(ctx)
		producers.Close()
	})
	return srv.URL
}

// TestTopicsWithRealFrontends runs all topic operations against the server's real front ends, over HTTP and over TCP.
func TestTopicsWithRealFrontends(t *testing.T) {
	for name, opts := range map[string][]client.Option{"HTTP": nil, "TCP": {client.WithTCP()}} {
		t.Run(name, func(t *testing.T) { topicLifecycle(t, newClient(t, startFrontends(t), opts...)) })
	}
}

// TestGiveUpWithRealFrontends checks that a consumer of the dead-letter queue sees why a handler gave a message up.
func TestGiveUpWithRealFrontends(t *testing.T) {
	for name, opts := range map[string][]client.Option{"HTTP": nil, "TCP": {client.WithTCP()}} {
		t.Run(name, func(t *testing.T) {
			c := newClient(t, startFrontends(t), opts...)
			_, err := c.CreateQueue(t.Context(), "dead", client.Settings{})
			require.NoError(t, err)
			_, err = c.CreateQueue(t.Context(), "orders", client.Settings{DeadLetter: &client.DeadLetterPolicy{Queue: "dead", MaxReceiveCount: 9}})
			require.NoError(t, err)
			_, err = c.Queue("orders").Send(t.Context(), "x")
			require.NoError(t, err)
			ctx, stop := context.WithCancel(t.Context())
			require.NoError(t, c.Queue("orders").Consume(ctx, func(context.Context, *client.Message) error {
				stop()
				return fmt.Errorf("order 7: %w", client.GiveUp(errors.New("no \"sku\"")))
			}, client.ConsumerOptions{}))
			m, err := c.Queue("dead").Receive(t.Context(), 10*time.Second)
			require.NoError(t, err)
			require.Equal(t, []any{1, client.ReasonConsumer, `order 7: no "sku"`}, []any{m.Origin.DequeueCount, m.Origin.Reason, m.Origin.Error})
			require.ErrorIs(t, c.Queue("dead").DeadLetter(t.Context(), m.Handle, ""), client.ErrNoDeadLetters)
		})
	}
}

// TestHeadersWithRealFrontends checks that a message keeps its headers wherever it is delivered.
func TestHeadersWithRealFrontends(t *testing.T) {
	for name, opts := range map[string][]client.Option{"HTTP": nil, "TCP": {client.WithTCP()}} {
		t.Run(name, func(t *testing.T) {
			ctx, c := t.Context(), newClient(t, startFrontends(t), opts...)
			for _, queue := range []string{"dead", "copies", "shelf"} {
				_, err := c.CreateQueue(ctx, queue, client.Settings{})
				require.NoError(t, err)
			}
			_, err := c.CreateQueue(ctx, "orders", client.Settings{DeadLetter: &client.DeadLetterPolicy{Queue: "dead", MaxReceiveCount: 9}})
			require.NoError(t, err)
			_, err = c.CreateTopic(ctx, "news", client.TopicSettings{})
			require.NoError(t, err)
			_, err = c.Topic("news").Subscribe(ctx, "copies", client.Subscription{Protocol: client.ToQueue, Endpoint: "copies"})
			require.NoError(t, err)

			headers := map[string]string{"trace-id": "7", "To": "订单 <&> \"x\""}
			next := func(queue string) *client.Message {
				m, err := c.Queue(queue).Receive(ctx, 10*time.Second)
				require.NoError(t, err)
				require.Equal(t, headers, m.Headers.All(), queue)
				require.Equal(t, "7", m.Headers.Get("Trace-ID"))
				return m
			}
			_, err = c.Queue("orders").SendWith(ctx, "x", client.SendOptions{Headers: headers})
			require.NoError(t, err)
			require.NoError(t, c.Queue("orders").DeadLetter(ctx, next("orders").Handle, "no"))
			m := next("dead")
			require.Equal(t, "no", m.Origin.Error)
			require.NoError(t, c.Queue("dead").Release(ctx, m.Handle))
			page, err := c.Queue("dead").Peek(ctx, client.PeekOptions{Header: "TRACE-id", HeaderValue: new("7")})
			require.NoError(t, err)
			require.Equal(t, headers, page.Messages[0].Headers.All())
			page, err = c.Queue("dead").Peek(ctx, client.PeekOptions{Header: "trace-id", HeaderValue: new("8")})
			require.NoError(t, err)
			require.Empty(t, page.Messages)
			_, err = c.Queue("dead").MoveMessages(ctx, "shelf", client.JobOptions{Which: client.PeekOptions{Header: "to"}})
			require.NoError(t, err)
			next("shelf")

			_, err = c.Topic("news").BatchPublish(ctx, []string{"a", "b"}, client.PublishOptions{Headers: headers})
			require.NoError(t, err)
			next("copies")
			next("copies")
			picky, want := c.Topic("news"), client.Subscription{Protocol: client.ToQueue, Endpoint: "shelf", FilterHeaders: []string{"trace-id=7", "trace-id=8"}}
			_, err = picky.Subscribe(ctx, "picky", want)
			require.NoError(t, err)
			at, err := picky.Subscription(ctx, "picky")
			require.NoError(t, err)
			require.Equal(t, want.FilterHeaders, at.FilterHeaders)
			_, err = picky.Publish(ctx, "not for the shelf", client.PublishOptions{})
			require.NoError(t, err)
			_, err = picky.Publish(ctx, "x", client.PublishOptions{Headers: headers})
			require.NoError(t, err)
			require.Equal(t, "x", next("shelf").Body)
			require.NoError(t, picky.SetSubscription(ctx, "picky", client.Subscription{FilterHeaders: []string{}}))
			at, err = picky.Subscription(ctx, "picky")
			require.NoError(t, err)
			require.Empty(t, at.FilterHeaders)
			err = picky.SetSubscription(ctx, "picky", client.Subscription{FilterHeaders: []string{"a b=c"}})
			require.ErrorContains(t, err, "filterHeader must be")

			_, err = c.Queue("orders").BatchSendWith(ctx, []string{"a", "b"}, client.SendOptions{Headers: map[string]string{"a b": ""}})
			require.ErrorContains(t, err, "msgHeaders must be a json object")
			_, err = c.Queue("orders").Send(ctx, "plain")
			require.NoError(t, err)
			m, err = c.Queue("orders").Receive(ctx, 0)
			require.NoError(t, err)
			require.Empty(t, m.Headers)
		})
	}
}

// TestPerMessageHeadersInABatch checks that messages in one batch of a Producer keep their own headers.
func TestPerMessageHeadersInABatch(t *testing.T) {
	for name, opts := range map[string][]client.Option{"HTTP": nil, "TCP": {client.WithTCP()}} {
		t.Run(name, func(t *testing.T) {
			ctx, c := t.Context(), newClient(t, startFrontends(t), opts...)
			for _, queue := range []string{"orders", "copies"} {
				_, err := c.CreateQueue(ctx, queue, client.Settings{})
				require.NoError(t, err)
			}
			_, err := c.CreateTopic(ctx, "news", client.TopicSettings{})
			require.NoError(t, err)
			_, err = c.Topic("news").Subscribe(ctx, "copies", client.Subscription{Protocol: client.ToQueue, Endpoint: "copies"})
			require.NoError(t, err)

			batching := client.ProducerOptions{Batch: 3, Linger: time.Hour}
			send := func(p *client.Producer, from string) {
				for _, headers := range []map[string]string{{"n": "1"}, nil, {"n": "2"}} {
					_, err := p.SendWithAsync(ctx, "x", client.SendOptions{Headers: headers})
					require.NoError(t, err)
				}
				require.NoError(t, p.Close(ctx))
				var got []client.Headers
				for len(got) < 3 {
					m, err := c.Queue(from).Receive(ctx, 10*time.Second)
					require.NoError(t, err)
					got = append(got, m.Headers)
				}
				want := []client.Headers{`{"n":"1"}`, "", `{"n":"2"}`}
				if from == "copies" {
					want[1] = `{"of":"all"}`
				}
				require.Equal(t, want, got)
			}
			send(c.Queue("orders").NewProducer(batching), "orders")
			send(c.Topic("news").NewProducer(batching, client.PublishOptions{Headers: map[string]string{"of": "all"}}), "copies")
		})
	}
}

// TestPreparedHeadersWithRealFrontends checks the headers of a prepared message before and after its commit.
func TestPreparedHeadersWithRealFrontends(t *testing.T) {
	ctx, c := t.Context(), newClient(t, startFrontends(t), client.WithTCP())
	_, err := c.CreateQueue(ctx, "payments", client.Settings{Transactional: new(true)})
	require.NoError(t, err)
	q, o := c.Queue("payments"), client.SendOptions{Headers: map[string]string{"trace-id": "7"}}
	id, err := q.SendPreparedWith(ctx, "x", o)
	require.NoError(t, err)
	page, err := q.Peek(ctx, client.PeekOptions{State: client.StatePrepared, Header: "trace-id"})
	require.NoError(t, err)
	require.Equal(t, id, page.Messages[0].ID)
	require.Equal(t, "7", page.Messages[0].Headers.Get("trace-id"))
	require.NoError(t, q.Confirm(ctx, client.Decision{ID: id, State: client.Commit}))
	m, err := q.Receive(ctx, 10*time.Second)
	require.NoError(t, err)
	require.Equal(t, "7", m.Headers.Get("trace-id"))

	ids, err := q.BatchSendPreparedWith(ctx, []string{"y"}, o)
	require.NoError(t, err)
	require.NoError(t, q.Confirm(ctx, client.Decision{ID: ids[0], State: client.Rollback}))
	_, err = q.SendPreparedWith(ctx, "x", client.SendOptions{Delay: time.Second})
	require.Error(t, err, "it can be received when it is committed")
}

func topicLifecycle(t *testing.T, c *client.Client) {
	ctx := t.Context()
	for _, name := range []string{"all", "red", "failed"} {
		_, err := c.CreateQueue(ctx, name, client.Settings{})
		require.NoError(t, err)
	}
	_, err := c.CreateTopic(ctx, "news", client.TopicSettings{MaxMsgSize: 2048, MsgRetention: time.Hour})
	require.NoError(t, err)
	_, err = c.CreateTopic(ctx, "news", client.TopicSettings{})
	require.ErrorIs(t, err, client.ErrTopicExists)
	topic := c.Topic("news")
	_, err = topic.Publish(ctx, "x", client.PublishOptions{})
	require.ErrorIs(t, err, client.ErrNobody)

	_, err = topic.Subscribe(ctx, "red", client.Subscription{Protocol: client.ToQueue, Endpoint: "red", FilterTags: []string{"red", "@"}})
	require.NoError(t, err)
	_, err = topic.Subscribe(ctx, "RED", client.Subscription{Protocol: client.ToQueue, Endpoint: "red"})
	require.ErrorIs(t, err, client.ErrSubscribed)
	_, err = topic.Publish(ctx, "x", client.PublishOptions{})
	require.ErrorIs(t, err, client.ErrNoMatch)
	require.Equal(t, client.NotStored, client.OutcomeOf(err))
	_, err = topic.Subscribe(ctx, "all", client.Subscription{Protocol: client.ToQueue, Endpoint: "all"})
	require.NoError(t, err)

	id, err := topic.Publish(ctx, "@one", client.PublishOptions{Tags: []string{"@", "blue"}})
	require.NoError(t, err)
	ids, err := topic.BatchPublish(ctx, []string{"two", "three"}, client.PublishOptions{RoutingKey: "not.looked.at"})
	require.NoError(t, err)
	_, err = topic.Publish(ctx, string(make([]byte, 2049)), client.PublishOptions{})
	require.ErrorIs(t, err, client.ErrMsgSize)
	_, err = c.Topic("none").Publish(ctx, "x", client.PublishOptions{})
	require.ErrorIs(t, err, client.ErrTopicNotExist)
	for queue, want := range map[string][]string{"red": {id}, "all": append([]string{id}, ids...)} {
		for _, msgID := range want {
			m, err := c.Queue(queue).Receive(ctx, 10*time.Second)
			require.NoError(t, err)
			require.Equal(t, msgID, m.ID)
		}
		_, err := c.Queue(queue).Receive(ctx, 0)
		require.ErrorIs(t, err, client.ErrNoMessage)
	}

	require.NoError(t, topic.SetAttributes(ctx, client.TopicSettings{MaxMsgSize: 4096}))
	attrs, err := topic.Attributes(ctx)
	require.NoError(t, err)
	require.Equal(t, []any{4096, time.Hour, client.ByTags, int64(0)}, []any{attrs.MaxMsgSize, attrs.MsgRetention, attrs.Filter, attrs.MsgCount})
	subscriptionLifecycle(t, topic)
	require.ErrorIs(t, c.DeleteTopic(ctx, "news"), client.ErrTopicInUse)
	list, err := topic.Subscriptions(ctx, client.ListOptions{Limit: 100})
	require.NoError(t, err)
	for _, s := range list.Subscriptions {
		require.NoError(t, topic.Unsubscribe(ctx, s.Name))
	}
	require.ErrorIs(t, topic.Unsubscribe(ctx, "red"), client.ErrNotSubscribed)
	require.NoError(t, c.DeleteTopic(ctx, "news"))
	topics, err := c.ListTopics(ctx, client.ListOptions{})
	require.NoError(t, err)
	require.Zero(t, topics.Total)
}

func subscriptionLifecycle(t *testing.T, topic *client.Topic) {
	ctx := t.Context()
	push := client.PushSettings{Secret: new("0123456789abcdef"), Rate: new(5), Concurrency: new(1), Ordered: new(true), Paused: new(true), DeadLetter: new("failed")}
	_, err := topic.Subscribe(ctx, "hook", client.Subscription{Protocol: client.ToHTTP, Endpoint: "http://h/", NotifyStrategy: client.BackoffRetry, NotifyContentFormat: client.FormatCloudEvents, Push: push})
	require.NoError(t, err)
	_, err = topic.Publish(ctx, "waits", client.PublishOptions{})
	require.NoError(t, err)
	s, err := topic.Subscription(ctx, "hook")
	require.NoError(t, err)
	push.Secret = nil
	require.Equal(t, client.Subscription{Protocol: client.ToHTTP, Endpoint: "http://h/", NotifyStrategy: client.BackoffRetry, NotifyContentFormat: client.FormatCloudEvents,
		FilterTags: []string{}, BindingKeys: []string{}, Push: push}, s.Subscription)
	require.True(t, s.Signed)
	require.EqualValues(t, 1, s.MsgCount)

	require.NoError(t, topic.SetSubscription(ctx, "hook", client.Subscription{NotifyContentFormat: client.FormatJSON, FilterTags: []string{"a", "b"},
		Push: client.PushSettings{Secret: new(""), Rate: new(0), Concurrency: new(0), Ordered: new(false), Paused: new(false), DeadLetter: new("")}}))
	s, err = topic.Subscription(ctx, "hook")
	require.NoError(t, err)
	require.False(t, s.Signed)
	require.Equal(t, client.Subscription{Protocol: client.ToHTTP, Endpoint: "http://h/", NotifyStrategy: client.BackoffRetry, NotifyContentFormat: client.FormatJSON,
		FilterTags: []string{"a", "b"}, BindingKeys: []string{}}, s.Subscription)
	require.NoError(t, topic.ClearFilterTags(ctx, "hook"))
	s, err = topic.Subscription(ctx, "hook")
	require.NoError(t, err)
	require.Empty(t, s.FilterTags)
	addrs, err := topic.Route(ctx)
	require.NoError(t, err)
	require.Len(t, addrs, 1)
}
