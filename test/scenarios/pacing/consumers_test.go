package pacing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/worker"
	"github.com/opencmq/cmq/internal/delivery/agent"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/delivery/push"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
	"github.com/opencmq/cmq/internal/delivery/push/web"
)

// consumer is a real consumer with typical settings. start connects it to the models until the test ends.
type consumer struct {
	name        string
	concurrency int // the highest
	start       func(t *testing.T, q *queue, to *server, fixed bool)
	fixed       bool // it has fixed pacing
}

const (
	pushConcurrency = 448
	postConcurrency = 4
	postReceives    = 3
	endpointURL     = "http://127.0.0.1:8000/" // server.dial gets every connection
)

var consumers = []consumer{
	{name: "push", concurrency: pushConcurrency, start: pushWith(func(*api.Subscription) {})},
	{name: "sns", concurrency: pushConcurrency, start: pushWith(func(s *api.Subscription) {
		s.Format, s.SNS.Confirmation.State = api.FormatSNSRaw, api.Confirmed
		s.SNS.Delivery.Retry = api.RetryPolicy{Retries: 3, MinDelay: 20 * time.Second, MaxDelay: 20 * time.Second}
	})},
	{name: "fifo", concurrency: pushConcurrency, start: pushWith(func(s *api.Subscription) { s.Push.FIFO = true })},
	{name: "agent", concurrency: pushConcurrency, start: startAgent},
	{name: "post", concurrency: postConcurrency, start: startPost},
}

var (
	loopback = guard.Allowed{netip.MustParsePrefix("127.0.0.1/32")}
	noLog    = slog.New(slog.DiscardHandler)
)

func pushWith(change func(*api.Subscription)) func(*testing.T, *queue, *server, bool) {
	return func(t *testing.T, q *queue, to *server, fixed bool) {
		s := &api.Subscription{
			ID: 1, Protocol: api.ProtocolHTTP, Endpoint: endpointURL,
			Strategy: api.ExponentialRetry, Format: api.FormatSimplified,
		}
		s.Push.FixedPacing = fixed
		change(s)
		endpoints := web.NewClient(guard.New(guard.Config{Allow: loopback, Dial: to.dial}), 0)
		d := push.New(push.Config{
			Do: q.do, Logger: noLog, Notifications: notification.NewBuilder(notification.Config{}),
			Targets: map[api.Protocol]push.Target{api.ProtocolHTTP: web.NewEndpoints(endpoints)},
		})
		d.Update([]push.Outlet{{Topic: new(api.Topic), Subscription: s}})
		t.Cleanup(func() {
			d.Close(context.Background())
			endpoints.Close()
		})
	}
}

// do implements push.Do.
func (q *queue) do(ctx context.Context, _ api.SetID, req api.Request) (*api.Reply, error) {
	reply := &api.Reply{Errors: []*api.Error{nil}}
	switch call := req.Call.(type) {
	case *api.Receive:
		for _, m := range q.receive(ctx, call.Max, call.Wait, call.Lock) {
			reply.Messages = append(reply.Messages, api.Message{
				ID: api.MsgID(m.number), Handle: api.Handle(m.number), Body: []byte(strconv.Itoa(m.number)),
				Enqueued: m.sent, NextVisible: time.Now().Add(call.Lock), DequeueCount: m.receives,
				Attributes: new(api.PackedAttributes).WithKeys(api.MessageKeys{GroupID: m.group}),
			})
		}
	case *api.Delete:
		result, _ := req.By.PushResult()
		reply.Errors = make([]*api.Error, len(call.Handles))
		for _, h := range call.Handles {
			q.remove(int(h), result.Accepted)
		}
	case *api.ChangeVisibility:
		q.changeLock(int(call.Handles[0]), call.Lock, false)
	case *api.Release:
		q.changeLock(int(call.Handles[0]), 0, true)
	default:
		panic(fmt.Sprint("unexpected request of kind ", call.Kind()))
	}
	return reply, nil
}

func startAgent(t *testing.T, q *queue, to *server, fixed bool) {
	service := agentService{q, fixed}
	a := agent.New(agent.Config{Name: "a", Service: service, Allow: loopback, Logger: noLog, Dial: to.dial})
	ended := make(chan error)
	go func() { ended <- a.Run(t.Context(), func(int) {}) }()
	t.Cleanup(func() {
		require.NoError(t, <-ended)
		a.Close(context.Background())
	})
}

// agentService implements agent.Service.
type agentService struct {
	q     *queue
	fixed bool
}

func (a agentService) Subscriptions(_ context.Context, known string) (*client.AgentSubscriptions, error) {
	s := client.AgentSubscription{ID: api.SubscriptionID(1).String()}
	s.Protocol, s.Endpoint = string(api.ProtocolHTTP), endpointURL
	s.NotifyStrategy, s.NotifyContentFormat = string(api.ExponentialRetry), string(api.FormatSimplified)
	if a.fixed {
		s.Push.Pacing = new(client.FixedPacing)
	}
	return &client.AgentSubscriptions{Changed: known == "", Version: "1", List: []client.AgentSubscription{s}}, nil
}

func (s agentService) Receive(
	ctx context.Context, _ string, o client.ReceiveOptions,
) (list []client.PublishedMessage, err error) {
	for _, m := range s.q.receive(ctx, o.Max, o.Wait, o.Visibility) {
		id := strconv.Itoa(m.number)
		list = append(list, client.PublishedMessage{
			ID: id, Handle: id, Body: []byte(id),
			Published: m.sent, NextVisible: time.Now().Add(o.Visibility), DequeueCount: m.receives,
		})
	}
	return list, nil
}

func (s agentService) Finish(_ context.Context, _, handle string, result *client.PushResult) error {
	number, err := strconv.Atoi(handle)
	s.q.remove(number, result.Delivered)
	return err
}

func (s agentService) Retry(_ context.Context, _, handle string, d time.Duration, _ *client.PushResult) error {
	number, err := strconv.Atoi(handle)
	s.q.changeLock(number, d, false)
	return err
}

func (s agentService) Release(_ context.Context, _, handle string) error {
	number, err := strconv.Atoi(handle)
	s.q.changeLock(number, 0, true)
	return err
}

func (agentService) RecordResponse(context.Context, string, string, string) error { return nil }

func (agentService) HurryRetries(context.Context, string) error { return nil }

func (agentService) Leave(context.Context) error { return nil }

func startPost(t *testing.T, q *queue, to *server, fixed bool) {
	front := &http.Client{Transport: frontEnd{q, t.Context()}}
	sdk, err := client.New("http://127.0.0.1:7670", "id", "secret", client.WithHTTPClient(front))
	require.NoError(t, err)
	w := worker.New(worker.Config{
		Post: &worker.PostConfig{URL: endpointURL, Dial: to.dial}, Stderr: io.Discard, FixedPacing: fixed,
		Consumer: client.ConsumerOptions{Concurrency: postConcurrency, HandlerTimeout: web.Timeout},
	})
	ended := make(chan error)
	// A cancelled worker would listen for signals, which virtual time does not allow. A missing queue ends it.
	go func() { ended <- w.Run(context.Background(), sdk.Queue("q")) }()
	t.Cleanup(func() { require.ErrorIs(t, <-ended, client.ErrQueueNotExist) })
}

// frontEnd answers the SDK's requests. When exists ends, the queue is deleted.
type frontEnd struct {
	q      *queue
	exists context.Context
}

func (f frontEnd) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	answer, action := `{"code":0}`, r.FormValue("Action")
	seconds := func(name string) time.Duration {
		d, _ := time.ParseDuration(r.FormValue(name) + "s")
		return d
	}
	number, _ := strconv.Atoi(r.FormValue("receiptHandle") + r.FormValue("receiptHandle.0") + r.FormValue("receiptHandle.1"))
	switch {
	case action == "GetQueueAttributes":
		policy := fmt.Sprintf(`{"deadLetterQueue":"dead","maxReceiveCount":%d}`, postReceives)
		answer = fmt.Sprintf(`{"code":0,"visibilityTimeout":30,"deadLetterPolicy":%q}`, policy)
	case action == "ReceiveMessage":
		answer = f.receive(seconds("pollingWaitSeconds"), seconds("visibilityTimeout"))
	case action == "DeleteMessage", action == "DeadLetterMessage":
		f.q.remove(number, action == "DeleteMessage")
	case r.Form.Has("visibilityTimeout"):
		f.q.changeLock(number, seconds("visibilityTimeout"), r.Form.Has("uncounted"))
	case !r.Form.Has("handlerError"):
		return nil, errors.New("unexpected action " + action)
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(answer))}, nil
}

func (f frontEnd) receive(wait, lock time.Duration) string {
	for _, m := range f.q.receive(f.exists, 1, wait, lock) {
		const format = `{"code":0,"msgId":"%[1]d","receiptHandle":"%[1]d","msgBody":"%[1]d","dequeueCount":%[2]d}`
		return fmt.Sprintf(format, m.number, m.receives)
	}
	if f.exists.Err() != nil {
		return `{"code":4440,"message":"(10100)queue is not existed, or deleted"}`
	}
	return `{"code":7000,"message":"(10200)no message"}`
}
