package messages

import (
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/delivery/pacing"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// flakySubscription has an endpoint that takes a second, and fails every third request.
type flakySubscription struct {
	t     *testing.T
	topic *client.Topic
	calls atomic.Int64
}

func subscribeFlaky(t *testing.T, c *nodetest.Cluster, failure int, push client.PushSettings) *flakySubscription {
	c.AwaitNewestLevel()
	s := &flakySubscription{t: t, topic: c.CMQ(1).Topic("t")}
	endpoint := nodetest.NewHTTPServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fails := s.calls.Add(1)%3 == 0
		select {
		case <-time.After(time.Second):
		case <-r.Context().Done():
		}
		if fails {
			w.WriteHeader(failure)
		}
	}))
	_, err := c.CMQ(1).CreateTopic(t.Context(), "t", client.TopicSettings{})
	require.NoError(t, err)
	_, err = s.topic.Subscribe(t.Context(), "s", client.Subscription{Protocol: client.ToHTTP, Endpoint: endpoint.URL, Push: push})
	require.NoError(t, err)
	return s
}

func (s *flakySubscription) publish(batches int) {
	for range batches {
		_, err := s.topic.BatchPublish(s.t.Context(), slices.Repeat([]string{"m"}, client.MaxBatch), client.PublishOptions{})
		require.NoError(s.t, err)
	}
}

func (s *flakySubscription) set(push client.PushSettings) {
	require.NoError(s.t, s.topic.SetSubscription(s.t.Context(), "s", client.Subscription{Push: push}))
}

func (s *flakySubscription) attributes() *client.SubscriptionAttributes {
	at, err := s.topic.Subscription(s.t.Context(), "s")
	require.NoError(s.t, err)
	return at
}

func (s *flakySubscription) await(condition func() bool) {
	s.t.Helper()
	require.Eventually(s.t, condition, 5*time.Minute, 230*time.Millisecond)
}

func TestStatusExplainsASlowdownThatFixedPacingEnds(t *testing.T) {
	for name, row := range map[string]struct {
		agents, failure int
		want            string
	}{
		"errors":               {0, http.StatusInternalServerError, client.SlowedByErrors},
		"refusals":             {0, http.StatusTooManyRequests, client.SlowedByRefusals},
		"errors at an agent":   {1, http.StatusInternalServerError, client.SlowedByErrors},
		"refusals, two agents": {2, http.StatusTooManyRequests, client.SlowedByRefusals},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				c := nodetest.Start(t, 1, nodetest.AllowLoopback, nodetest.Quiet)
				var push client.PushSettings
				if row.agents > 0 {
					push.Agent = new("plant")
				}
				s := subscribeFlaky(t, c, row.failure, push)
				for range row.agents {
					startAgent(c, 1)
				}
				s.publish(50)
				s.await(func() bool { return s.attributes().Status.Slowdown == row.want })

				s.set(client.PushSettings{Pacing: new(client.FixedPacing)})
				require.Empty(t, s.attributes().Status.Slowdown)
				<-time.After(20 * time.Second) // agents learn of the change, and of each other
				before := s.calls.Load()
				<-time.After(10 * time.Second)
				require.InEpsilon(t, 10*pacing.BaseConcurrency, s.calls.Load()-before, 0.15)
				require.Equal(t, pacing.BaseConcurrency/max(row.agents, 1), s.attributes().Status.Concurrency)

				s.set(client.PushSettings{Pacing: new(client.AdaptivePacing)})
				require.Nil(t, s.attributes().Push.Pacing)
				s.await(func() bool { return s.attributes().Status.Slowdown != "" })
			})
		})
	}
}

func TestStatusHasNoSlowdownWithoutABacklog(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 1, nodetest.AllowLoopback, nodetest.Quiet)
		s := subscribeFlaky(t, c, http.StatusInternalServerError, client.PushSettings{})
		s.publish(10)
		s.await(func() bool { return s.attributes().Status.Slowdown != "" })
		_, err := s.topic.DeleteWaiting(t.Context(), "s", client.WaitingOptions{})
		require.NoError(t, err)
		require.Empty(t, s.attributes().Status.Slowdown)
	})
}

func TestAgentWithoutALevelDeliversASubscriptionWithFixedPacing(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 1, nodetest.Quiet)
		push := client.PushSettings{Agent: new("plant"), Pacing: new(client.FixedPacing)}
		s := subscribeFlaky(t, c, http.StatusOK, push)
		require.Equal(t, 1, <-startAgentOfLevel(c, 1, 0).connected)
		s.publish(1)
		s.await(func() bool { return s.attributes().MsgCount == 0 })
		s.await(func() bool { return s.attributes().Agents != nil })
		require.Equal(t, 1, *s.attributes().Agents)
	})
}
