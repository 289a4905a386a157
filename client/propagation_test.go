package client_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// tracing carries the value of traceKey in the header TraceParent.
var tracing = client.WithPropagation(
	func(ctx context.Context, headers map[string]string) {
		if trace, ok := ctx.Value(traceKey{}).(string); ok {
			headers["TraceParent"] = trace
		}
	},
	func(ctx context.Context, headers map[string]string) context.Context {
		if headers["traceparent"] == "malformed" {
			panic("cannot parse it")
		}
		return context.WithValue(ctx, traceKey{}, headers["traceparent"])
	})

// Each body is also the trace of its send.
func TestEveryWayToSendCarriesTheContext(t *testing.T) {
	for name, opts := range map[string][]client.Option{"HTTP": nil, "TCP": {client.WithTCP()}} {
		t.Run(name, func(t *testing.T) {
			c := newClient(t, startFrontends(t), append(opts, tracing, silent)...)
			q, topic := c.Queue("orders"), c.Topic("news")
			succeeds := func(_ any, err error) { t.Helper(); require.NoError(t, err) }
			succeeds(c.CreateQueue(t.Context(), "orders", client.Settings{}))
			succeeds(c.CreateTopic(t.Context(), "news", client.TopicSettings{}))
			succeeds(topic.Subscribe(t.Context(), "s", client.Subscription{Protocol: client.ToQueue, Endpoint: "orders"}))
			in := func(trace string) context.Context { return context.WithValue(t.Context(), traceKey{}, trace) }

			succeeds(q.Send(in("send"), "send"))
			succeeds(q.Send(t.Context(), "<nil>"))
			succeeds(q.SendWith(in("malformed"), "<nil>", client.SendOptions{}))
			succeeds(q.BatchSend(in("batch"), []string{"batch", "batch"}, 0))
			succeeds(q.SendMessages(in("list"), []client.Content{
				{Body: "list"},
				{Body: "own header", Headers: map[string]string{"traceparent": "own header"}},
				{Body: "own attribute", Attributes: []client.MessageAttribute{
					{Name: "TraceParent", Type: "String", Text: "own attribute"},
				}},
			}, client.SendOptions{}))
			succeeds(topic.Publish(in("publish"), "publish", client.PublishOptions{}))
			succeeds(topic.BatchPublish(in("events"), []string{"events", "events"}, client.PublishOptions{}))
			q.StartSend(in("start"), "start", func(string, error) {})
			o := client.ProducerOptions{Linger: time.Hour}
			for _, p := range []*client.Producer{q.NewProducer(o), topic.NewProducer(o, client.PublishOptions{})} {
				succeeds(p.SendAsync(in("first"), "first"))
				succeeds(p.SendAsync(in("second"), "second"))
				require.NoError(t, p.Close(in("close")))
			}

			var left sync.WaitGroup
			left.Add(16)
			ctx, stop := context.WithCancel(t.Context())
			go func() { left.Wait(); stop() }()
			require.NoError(t, q.Consume(ctx, func(ctx context.Context, m *client.Message) error {
				defer left.Done()
				if got := fmt.Sprint(ctx.Value(traceKey{})); got != m.Body {
					t.Errorf("the message %q has the trace %q", m.Body, got)
				}
				return nil
			}, client.ConsumerOptions{}))
		})
	}
}

func TestInjectedHeadersNeverFailASend(t *testing.T) {
	type headers = map[string]string
	full := make(headers)
	for i := range 16 {
		full[fmt.Sprint("h", i)] = "x"
	}
	injected := headers{
		"traceparent": "new", "tracestate": "new", "baggage": strings.Repeat("x", 4080), "no name": "x", "line": "\n",
	}
	inject := func(_ context.Context, to headers) {
		for name, value := range injected {
			to[name] = value
		}
	}
	c := newClient(t, startFrontends(t), client.WithPropagation(inject, nil))
	_, err := c.CreateQueue(t.Context(), "q", client.Settings{})
	require.NoError(t, err)
	for _, row := range []struct{ own, want headers }{
		{headers{"a": "b"}, headers{"a": "b", "traceparent": "new", "tracestate": "new"}},
		{full, full},
		{headers{"Traceparent": "own", "big": "0123456789"}, headers{"Traceparent": "own", "big": "0123456789"}},
	} {
		size := len(row.own)
		_, err := c.Queue("q").SendWith(t.Context(), "x", client.SendOptions{Headers: row.own})
		require.NoError(t, err)
		require.Len(t, row.own, size, "the caller's map is unchanged")
		m, err := c.Queue("q").Receive(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, row.want, m.Headers.All())
	}
}
