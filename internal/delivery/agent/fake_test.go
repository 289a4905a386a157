package agent

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/delivery/push"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
	"github.com/opencmq/cmq/internal/delivery/push/web"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
)

const owner = "1"

// service implements Service directly on the front ends' in-memory backend, without HTTP. It answers at once, in virtual time.
type service struct {
	*frontendtest.Backend
	member uint64
	fails  func(call string) error // called before each call to inject an error; nil: nothing fails
}

func (s *service) fail(call string) error {
	if s.fails == nil {
		return nil
	}
	return s.fails(call)
}

func (s *service) Subscriptions(ctx context.Context, known string) (*client.AgentSubscriptions, error) {
	if err := s.fail("list"); err != nil {
		return nil, err
	}
	list, connected, err := s.AgentSubscriptions(ctx, owner, "plant", api.Presence{Member: s.member, TTL: time.Minute})
	if err != nil {
		return nil, err
	}
	out := &client.AgentSubscriptions{Agents: connected}
	for _, l := range list {
		p := &l.Subscription.Push
		out.Version += l.Subscription.ID.String() + strconv.FormatBool(p.Paused) + l.Subscription.Endpoint
		out.List = append(out.List, client.AgentSubscription{
			ID: l.Subscription.ID.String(), Name: l.Subscription.Name, Topic: l.Topic.Name, TopicOwner: l.Topic.Owner,
			Protocol: string(l.Subscription.Protocol), Endpoint: l.Subscription.Endpoint,
			NotifyStrategy: string(l.Subscription.Strategy), NotifyContentFormat: string(l.Subscription.Format),
			Push: client.PushSettings{Rate: &p.Rate, Concurrency: &p.Concurrency, Ordered: &p.Ordered, Paused: &p.Paused, DeadLetter: &p.DeadLetterName},
		})
	}
	out.Changed = out.Version != known
	if !out.Changed {
		out.List = nil
	}
	return out, nil
}

func (s *service) Leave(ctx context.Context) error {
	_, _, err := s.AgentSubscriptions(ctx, owner, "plant", api.Presence{Member: s.member})
	return err
}

func (s *service) call(ctx context.Context, name, id string, req api.Call) (*api.Reply, error) {
	if err := s.fail(name); err != nil {
		return nil, err
	}
	number, _ := api.ParseSubscriptionID(id)
	reply, err := api.Await(ctx, func(done func(*api.Reply, error)) api.Pending {
		return s.StartForAgent("", owner, "plant", number, req, done)
	})
	switch {
	case errors.Is(err, api.ErrSubscriptionNotExist):
		return nil, client.ErrNotSubscribed
	case errors.Is(err, api.ErrTooMany):
		return nil, client.ErrTooMany
	case err != nil:
		return nil, err
	case len(reply.Errors) > 0 && reply.Errors[0] != nil:
		return nil, client.ErrHandleInvalid
	}
	return reply, nil
}

func (s *service) Receive(ctx context.Context, id string, o client.ReceiveOptions) (out []client.PublishedMessage, err error) {
	if o.Max > client.MaxBatch {
		return nil, errors.New("numOfMsg is out of range")
	}
	reply, err := s.call(ctx, "receive", id, &api.Receive{Max: o.Max, Wait: o.Wait, Lock: o.Visibility})
	if err != nil {
		return nil, err
	}
	if len(reply.Messages) == 0 {
		return nil, client.ErrNoMessage
	}
	for _, m := range reply.Messages {
		out = append(out, client.PublishedMessage{ID: m.ID.String(), Handle: m.Handle.String(), Body: m.Body, Published: m.Enqueued,
			NextVisible: m.NextVisible, DequeueCount: m.DequeueCount, Tags: m.Publication.Tags, RoutingKey: m.Publication.RoutingKey})
	}
	return out, nil
}

func (s *service) settle(ctx context.Context, name, id, handle string, req api.Call) error {
	n, err := strconv.ParseUint(handle, 10, 64)
	if err != nil {
		return err
	}
	*api.HandlesIn(req) = []api.Handle{api.Handle(n)}
	_, err = s.call(ctx, name, id, req)
	return err
}

func (s *service) Finish(ctx context.Context, id, handle string, _ *client.PushResult) error {
	return s.settle(ctx, "delete", id, handle, &api.Delete{})
}

func (s *service) Retry(ctx context.Context, id, handle string, d time.Duration, _ *client.PushResult) error {
	return s.settle(ctx, "relock", id, handle, &api.ChangeVisibility{Lock: d})
}

func (s *service) Release(ctx context.Context, id, handle string) error {
	return s.settle(ctx, "release", id, handle, &api.Release{})
}

func (s *service) RecordResponse(ctx context.Context, id, handle, text string) error {
	return s.settle(ctx, "response", id, handle, &api.ChangeVisibility{Failure: text})
}

func (s *service) HurryRetries(context.Context, string) error { return nil }

// seen is a delivery attempt as the endpoint saw it.
type seen struct {
	by   uint64 // which agent
	body string
	try  int
	at   time.Duration // since the beginning
}

// world is a backend, endpoints and any number of agents in a synctest bubble.
type world struct {
	t       *testing.T
	backend *frontendtest.Backend
	began   time.Time

	workers []*worker

	mu     sync.Mutex
	seen   []seen
	answer func(ctx context.Context) error // for all endpoints; nil: every message is accepted
}

func bubble(t *testing.T, f func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, backend: frontendtest.New(t, clock.Real()), began: time.Now()}
		_, err := w.backend.CreateTopic(t.Context(), owner, "news", api.TopicSettings{})
		require.NoError(t, err)
		defer w.end()
		f(t, w)
	})
}

// end stops the agents that a test has left running, and waits for them.
func (w *world) end() {
	over, cancel := context.WithCancel(context.Background())
	cancel()
	for _, a := range w.workers {
		a.close(over)
	}
}

func (w *world) subscribe(name, endpoint string, change ...func(*api.SubscriptionSettings)) {
	protocol, agent := api.ProtocolHTTP, "plant"
	s := api.SubscriptionSettings{Protocol: &protocol, Endpoint: &endpoint, Agent: &agent}
	for _, f := range change {
		f(&s)
	}
	_, err := w.backend.Subscribe(w.t.Context(), owner, "news", name, s)
	require.NoError(w.t, err)
}

func (w *world) publish(bodies ...string) {
	for _, b := range bodies {
		_, err := w.backend.Publish(w.t.Context(), owner, "news", [][]byte{[]byte(b)}, api.Publication{Tags: []string{"a"}})
		require.NoError(w.t, err)
	}
}

// waiting returns how many messages the subscription has yet to deliver.
func (w *world) waiting(name string) int64 {
	_, n, err := w.backend.SubscriptionAttributes(w.t.Context(), owner, "news", name)
	require.NoError(w.t, err)
	return n
}

// connected returns the number of connected agents.
func (w *world) connected(name string) int {
	s, _, err := w.backend.SubscriptionAttributes(w.t.Context(), owner, "news", name)
	require.NoError(w.t, err)
	return s.Push.Agents
}

// pass advances virtual time and waits until all goroutines are idle.
func (w *world) pass(d time.Duration) {
	synctest.Sleep(d)
}

// answers sets how the endpoints respond from now on.
func (w *world) answers(f func(ctx context.Context) error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.answer = f
}

// faults is the set of service calls that fail.
type faults struct {
	mu   sync.Mutex
	down map[string]bool
}

func (f *faults) set(calls ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.down = make(map[string]bool)
	for _, c := range calls {
		f.down[c] = true
	}
}

func (f *faults) of(call string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.down[call] {
		return &client.TransportError{Action: call, Sent: call == "delete", Err: errors.New("no route")}
	}
	return nil
}

// target is the network of one agent.
type target struct {
	w  *world
	by uint64
}

func (t target) Deliver(ctx context.Context, d *push.Delivery) error {
	t.w.mu.Lock()
	t.w.seen = append(t.w.seen, seen{t.by, string(d.Message.Body), d.Message.DequeueCount, time.Since(t.w.began)})
	answer := t.w.answer
	t.w.mu.Unlock()
	if answer == nil {
		return nil
	}
	return answer(ctx)
}

func (w *world) tries() []seen {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]seen(nil), w.seen...)
}

// worker is one agent.
type worker struct {
	*Agent
	service   *service
	log       *bytes.Buffer
	connected int // number of subscriptions at the first poll; -1: not connected yet
	stop      context.CancelFunc
	ended     chan error
}

// start begins an agent that may deliver to 10.0.0.0/8.
func (w *world) start(member uint64, fails func(string) error) *worker {
	allow, err := guard.ParseAllowed([]string{"10.0.0.0/8"})
	require.NoError(w.t, err)
	a := &worker{service: &service{Backend: w.backend, member: member, fails: fails}, log: new(bytes.Buffer), connected: -1, ended: make(chan error, 1)}
	cfg := Config{Name: "plant", Service: a.service, Logger: slog.New(slog.NewTextHandler(a.log, nil))}
	a.Agent = newAgent(cfg, web.NewClient(guard.New(guard.Config{Allow: allow, Only: true}), 0), map[api.Protocol]push.Target{api.ProtocolHTTP: target{w, member}})
	ctx, cancel := context.WithCancel(w.t.Context())
	a.stop = cancel
	w.workers = append(w.workers, a)
	go func() {
		defer close(a.ended)
		a.ended <- a.Run(ctx, func(n int) { a.connected = n })
	}()
	return a
}

// close stops the agent as cmq agent does.
func (a *worker) close(ctx context.Context) error {
	a.stop()
	err := <-a.ended
	a.Close(ctx)
	return err
}
