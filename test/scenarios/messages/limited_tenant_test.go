package messages

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/worker"
	"github.com/opencmq/cmq/test/support/nodetest"
)

const tenantRetryAfter = 2 * time.Minute

// startLimitingHandler starts a consumer whose handler gives the tenant "big" a Retry-After.
func startLimitingHandler(t *testing.T, kind, pacing string) *handlerScene {
	s := newHandlerScene(t, kind)
	url := nodetest.NewHTTPServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if strings.HasPrefix(string(body), "big") {
			w.Header().Set("Retry-After", fmt.Sprint(tenantRetryAfter.Seconds()))
		}
		w.WriteHeader(s.run(string(body)))
	})).URL
	if kind == "post" {
		post := &worker.PostConfig{URL: url, Dial: nodetest.Dial}
		s.consume(t, worker.Config{Post: post, FixedPacing: pacing == client.FixedPacing})
		return s
	}
	subscription := client.Subscription{Protocol: client.ToHTTP, Endpoint: url, NotifyContentFormat: "SIMPLIFIED"}
	subscription.Push.Pacing = &pacing
	if kind == "agent" {
		subscription.Push.Agent = new("plant")
	}
	_, err := s.sdk.CreateTopic(t.Context(), "news", client.TopicSettings{})
	require.NoError(t, err)
	_, err = s.sdk.Topic("news").Subscribe(t.Context(), "s", subscription)
	require.NoError(t, err)
	if kind == "agent" {
		<-startAgent(s.Cluster, 1).connected
	}
	return s
}

// sendAs sends n messages of a tenant. The handler answers their first run with this status, and accepts a retry.
func (s *handlerScene) sendAs(tenant string, n, status int) {
	for i := range n {
		body := fmt.Sprint(tenant, "-", i, " ", status, strings.Repeat(" 200", handlerAttempts-1))
		if s.ofQueue {
			_, err := s.sdk.Queue("q").SendWith(s.Context(), body, client.SendOptions{GroupID: tenant})
			require.NoError(s.T, err)
		} else {
			s.publish(body, api.MessageAttributes{GroupID: tenant})
		}
	}
}

func TestOtherTenantsDoNotWaitForALimitedTenantsRetryAfter(t *testing.T) {
	for _, kind := range []string{"push", "agent", "post"} {
		for _, pacing := range []string{client.AdaptivePacing, client.FixedPacing} {
			for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable} {
				t.Run(fmt.Sprint(kind, " ", pacing, " ", status), func(t *testing.T) {
					nodetest.Run(t, func(t *testing.T) {
						checkLimitedTenant(t, startLimitingHandler(t, kind, pacing), status)
					})
				})
			}
		}
	}
}

func checkLimitedTenant(t *testing.T, s *handlerScene, status int) {
	const backlog, others = 150, 7
	const untilOpen, step = 15 * time.Second, 100 * time.Millisecond
	s.sendAs("big", backlog, status)
	<-time.After(untilOpen)
	before, _ := s.counts()
	<-time.After(10 * time.Second)
	after, _ := s.counts()
	require.InDelta(t, 10, after-before, 1, "probes are a second apart")

	haveSucceeded := func(n int) func() bool {
		return func() bool {
			_, succeeded := s.counts()
			return succeeded == n
		}
	}
	for i := range others {
		s.sendAs(fmt.Sprint("small", i), 1, http.StatusOK)
	}
	require.Eventually(t, haveSucceeded(others), 3*time.Second, step, "new messages")

	<-time.After(untilOpen)
	s.sendAs("unlucky", 1, http.StatusBadGateway)
	require.Eventually(t, haveSucceeded(others+1), 5*time.Second, step, "a retry")
	tried, _ := s.counts()
	require.Less(t, tried, backlog, "the limited tenant still has new messages")
}
