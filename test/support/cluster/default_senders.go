package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// DefaultSenders send to a queue and publish to a topic with clients that have nothing but the nodes' addresses. They
// use each protocol, each method of sending, and short jobs with a new client for every message.
type DefaultSenders struct {
	c       *Cluster
	stopped atomic.Bool
	running sync.WaitGroup
	calls   []*atomic.Int64 // the finished calls of each sender

	mu      sync.Mutex
	results map[string]error // by body
}

// The queue and the topic of DefaultSenders. The topic delivers to the queue.
const (
	DefaultQueue = "defaults"
	DefaultTopic = "default-events"
)

type sendFunc func(ctx context.Context, body string) (id string, err error)

// StartDefaultSenders creates the queue and the topic, and starts the senders.
func (c *Cluster) StartDefaultSenders() *DefaultSenders {
	ctx := c.t.Context()
	c.CreateQueueWith(ctx, DefaultQueue, client.Settings{})
	c.CreateTopic(ctx, DefaultTopic)
	toQueue := client.Subscription{Protocol: client.ToQueue, Endpoint: DefaultQueue}
	require.NoError(c.t, Subscribe(ctx, c.Client(0, true).Topic(DefaultTopic), "all", toQueue))
	s := &DefaultSenders{c: c, results: map[string]error{}}
	c.t.Cleanup(s.stop)
	for first := range c.Nodes {
		for _, scheme := range []string{"http", "tcp"} {
			sdk, err := s.connect(scheme, first)
			require.NoError(c.t, err)
			c.t.Cleanup(func() { sdk.Close() })
			for method, send := range sendMethods(sdk) {
				s.start(fmt.Sprintf("%s over %s from node %d", method, scheme, first+1), send)
			}
		}
		for _, method := range []string{"Send", "Publish"} {
			name := fmt.Sprintf("jobs that %s from node %d", method, first+1)
			s.start(name, func(ctx context.Context, body string) (string, error) {
				sdk, err := s.connect("http", first)
				if err != nil {
					return "", err
				}
				defer sdk.Close()
				return sendMethods(sdk)[method](ctx, body)
			})
		}
	}
	return s
}

// connect returns a client for all nodes, which begins with the node of this index.
func (s *DefaultSenders) connect(scheme string, first int) (*client.Client, error) {
	var endpoints []string
	for i := range s.c.Nodes {
		n := s.c.Nodes[(first+i)%len(s.c.Nodes)]
		endpoints = append(endpoints, scheme+"://"+map[string]string{"http": n.HTTP, "tcp": n.TCP}[scheme])
	}
	return client.New(endpoints[0], SecretID, s.c.options.SecretKey, client.WithEndpoints(endpoints[1:]...))
}

func sendMethods(sdk *client.Client) map[string]sendFunc {
	q, topic := sdk.Queue(DefaultQueue), sdk.Topic(DefaultTopic)
	return map[string]sendFunc{
		"Send": q.Send,
		"Publish": func(ctx context.Context, body string) (string, error) {
			return topic.Publish(ctx, body, client.PublishOptions{})
		},
		"a queue's Producer": q.NewProducer(client.ProducerOptions{}).Send,
		"a topic's Producer": topic.NewProducer(client.ProducerOptions{}, client.PublishOptions{}).Send,
	}
}

func (s *DefaultSenders) start(name string, send sendFunc) {
	calls := new(atomic.Int64)
	s.calls = append(s.calls, calls)
	s.running.Go(func() {
		pace := time.NewTicker(20 * time.Millisecond)
		defer pace.Stop()
		for ; !s.stopped.Load(); <-pace.C {
			body := fmt.Sprintf("%s, call %d", name, calls.Load())
			_, err := send(s.c.t.Context(), body)
			s.mu.Lock()
			s.results[body] = err
			s.mu.Unlock()
			calls.Add(1)
		}
	})
}

// AwaitCalls waits until every sender has finished its present call, and n more.
func (s *DefaultSenders) AwaitCalls(n int64) {
	s.c.t.Helper()
	var goals []int64
	for _, calls := range s.calls {
		goals = append(goals, calls.Load()+1+n)
	}
	require.NoError(s.c.t, Eventually(waitTimeout, func() error {
		for i, calls := range s.calls {
			if calls.Load() < goals[i] {
				return fmt.Errorf("sender %d makes no progress", i)
			}
		}
		return nil
	}))
}

func (s *DefaultSenders) stop() {
	s.stopped.Store(true)
	s.running.Wait()
}

// Finish stops the senders and empties the queue. It requires that no message is stored twice, and that every outcome
// was true. It returns the errors of the failed calls.
func (s *DefaultSenders) Finish() (failures []error) {
	t := s.c.t
	t.Helper()
	s.stop()
	ids := s.drain()
	for body, err := range s.results {
		require.LessOrEqual(t, len(ids[body]), 1, "%s is stored twice", body)
		if outcome := client.OutcomeOf(err); outcome != client.Unknown {
			require.Equal(t, outcome == client.Stored, len(ids[body]) == 1, "%s: %s: %v", body, outcome, err)
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", body, err))
		}
	}
	t.Logf("%d calls, %d failed, no duplicate", len(s.results), len(failures))
	return failures
}

// drain receives all messages, including those that the topic has yet to deliver. It returns the ids of each body.
func (s *DefaultSenders) drain() map[string][]string {
	t, sdk := s.c.t, s.c.SDK(true)
	require.NoError(t, Eventually(waitTimeout, func() error {
		a, err := sdk.Topic(DefaultTopic).Attributes(t.Context())
		if err == nil && a.MsgCount > 0 {
			return fmt.Errorf("the topic has %d messages to deliver", a.MsgCount)
		}
		return err
	}))
	ids := map[string][]string{}
	for {
		o := client.ReceiveOptions{Max: client.MaxWide, Visibility: time.Hour}
		messages, err := sdk.Queue(DefaultQueue).ReceiveWith(t.Context(), o)
		if errors.Is(err, client.ErrNoMessage) {
			return ids
		}
		require.NoError(t, err)
		var handles []string
		for _, m := range messages {
			ids[m.Body] = append(ids[m.Body], m.ID)
			handles = append(handles, m.Handle)
		}
		require.NoError(t, sdk.Queue(DefaultQueue).BatchDelete(t.Context(), handles))
	}
}
