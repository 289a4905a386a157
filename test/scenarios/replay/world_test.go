package replay

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route"
	"github.com/opencmq/cmq/test/support/nodetest"
)

const (
	owner = "1"
	topic = "events"
)

// world is a cluster with the topic.
type world struct {
	*nodetest.Cluster
	published int // the messages are numbered
}

func start(t *testing.T, nodes int, window time.Duration, options ...nodetest.Option) *world {
	w := &world{Cluster: nodetest.Start(t, nodes, append(options, nodetest.AllowLoopback)...)}
	w.AwaitNewestLevel()
	_, err := w.router().CreateTopic(w.Context(), owner, topic, api.TopicSettings{RewindSeconds: seconds(window)})
	require.NoError(t, err)
	return w
}

func seconds(d time.Duration) *int64 { return new(int64(d / time.Second)) }

func (w *world) router() *route.Router { return w.Nodes()[0].Router }

func (w *world) setTopic(settings api.TopicSettings) {
	require.NoError(w.T, w.router().SetTopicAttributes(w.Context(), owner, topic, settings))
}

// publish publishes n messages in three groups, whose bodies are "GROUP NUMBER", and returns the bodies.
func (w *world) publish(n int, tags ...string) (bodies []string) {
	for len(bodies) < n {
		call := &api.Publish{Publication: api.Publication{Tags: tags}}
		for range min(n-len(bodies), 16) {
			group := fmt.Sprint("g", w.published%3)
			body := fmt.Sprint(group, " ", w.published)
			w.published++
			bodies = append(bodies, body)
			call.Bodies = append(call.Bodies, []byte(body))
			call.Attributes = append(call.Attributes, api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: group}))
		}
		require.NoError(w.T, w.call(call))
	}
	return bodies
}

func (w *world) call(call api.Call) error {
	done := make(chan error, 1)
	w.router().Start("", owner, topic, call, func(_ *api.Reply, err error) { done <- err })
	return <-done
}

// mark lets a whole second begin, and returns it.
func mark() time.Time {
	at := time.Now().Truncate(time.Second).Add(2 * time.Second)
	<-time.After(time.Until(at.Add(100 * time.Millisecond)))
	return at
}

func (w *world) subscribe(name string, settings api.SubscriptionSettings) {
	_, err := w.router().Subscribe(w.Context(), owner, topic, name, settings)
	require.NoError(w.T, err)
}

func (w *world) setSubscription(name string, settings api.SubscriptionSettings) {
	require.NoError(w.T, w.router().SetSubscriptionAttributes(w.Context(), owner, topic, name, settings))
}

func (w *world) rewind(name string, from time.Time) *api.ReplayStatus {
	status, err := w.router().RewindSubscription(w.Context(), "", owner, topic, name, from)
	require.NoError(w.T, err)
	return status
}

func (w *world) status(name string) api.PushStatus {
	s, _, err := w.router().SubscriptionAttributes(w.Context(), owner, topic, name)
	require.NoError(w.T, err)
	return s.Push.Status
}

func (w *world) awaitFinished(name string) *api.ReplayStatus {
	w.T.Helper()
	finished := func() bool { return w.status(name).Replay.State == api.ReplayFinished }
	require.Eventually(w.T, finished, time.Hour, time.Second)
	return w.status(name).Replay
}

// delivery is what a subscriber sees of a message.
type delivery struct {
	ID        string   `json:"msgId"`
	Body      string   `json:"msgBody"`
	Published int64    `json:"publishTime"`
	Tags      []string `json:"msgTag"`
}

// sink records the deliveries to an endpoint or a queue.
type sink struct {
	t        testing.TB
	settings api.SubscriptionSettings
	takes    time.Duration // how long an endpoint needs for a call

	mu     sync.Mutex
	got    []delivery
	refuse func(delivery) bool // may be nil
}

func (s *sink) add(d delivery) (accepted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refuse != nil && s.refuse(d) {
		return false
	}
	s.got = append(s.got, d)
	return true
}

func (s *sink) refuseIf(refuse func(delivery) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refuse = refuse
}

func (s *sink) all() []delivery {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.got)
}

// await returns the deliveries a few seconds after there were n, and expects no more.
func (s *sink) await(n int) []delivery {
	s.t.Helper()
	assert.Eventually(s.t, func() bool { return len(s.all()) >= n }, 20*time.Minute, time.Second)
	<-time.After(3 * time.Second)
	require.Equal(s.t, n, len(s.all()))
	return s.all()
}

func bodiesOf(list []delivery) (bodies []string) {
	for _, d := range list {
		bodies = append(bodies, d.Body)
	}
	return bodies
}

func (w *world) endpoint(change func(*api.SubscriptionSettings)) *sink {
	s := &sink{t: w.T}
	server := nodetest.NewHTTPServer(w.T, http.HandlerFunc(func(reply http.ResponseWriter, r *http.Request) {
		var d delivery
		body, _ := io.ReadAll(r.Body)
		assert.NoError(w.T, json.Unmarshal(body, &d))
		<-time.After(s.takes)
		if !s.add(d) {
			reply.WriteHeader(http.StatusUnprocessableEntity)
		}
	}))
	s.settings = api.SubscriptionSettings{Protocol: new(api.ProtocolHTTP), Endpoint: &server.URL}
	if change != nil {
		change(&s.settings)
	}
	return s
}

// queue creates a queue, and consumes it.
func (w *world) queue(name string, settings api.QueueSettings) *sink {
	_, err := w.router().CreateQueue(w.Context(), owner, name, settings)
	require.NoError(w.T, err)
	return w.consume(name, nil)
}

// consume consumes a queue until the test ends. The sink begins with the deliveries of earlier.
func (w *world) consume(name string, earlier []delivery) *sink {
	s := &sink{t: w.T, got: earlier, settings: api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: &name}}
	ctx, stop := context.WithCancel(context.Background())
	var consumer sync.WaitGroup
	w.T.Cleanup(consumer.Wait)
	w.T.Cleanup(stop)
	calls := w.Nodes()[0].Calls()
	consumer.Go(func() {
		for ctx.Err() == nil {
			messages, err := calls.Receive(ctx, owner, name, 16, new(20*time.Second), 0)
			if err != nil || len(messages) == 0 {
				<-time.After(time.Second)
				continue
			}
			for _, m := range messages {
				s.add(delivery{ID: m.ID.String(), Body: string(m.Body), Published: m.Enqueued.Unix()})
			}
			_, _ = calls.Delete(ctx, owner, name, api.HandlesOf(messages)) // after a failure, await finds the repeats
		}
	})
	return s
}
