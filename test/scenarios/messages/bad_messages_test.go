package messages

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/sqsclient"
	"github.com/opencmq/cmq/internal/cli/worker"
	"github.com/opencmq/cmq/internal/iam/awscredentials"
	"github.com/opencmq/cmq/test/nodetest"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/tier"
)

// handlerScene is a node with one consumer, whose handler needs 50 ms for a call.
type handlerScene struct {
	*nodetest.Cluster
	send      func(body string, copies int)
	status    int // for a bad message, and for all while the handler is down
	down      atomic.Bool
	processed atomic.Int64
}

const handlerParallel = 8

func startHandlerScene(t *testing.T, kind string, status, maxReceives int) *handlerScene {
	s := &handlerScene{Cluster: nodetest.Start(t, 1, nodetest.AllowLoopback, nodetest.Quiet), status: status}
	url := nodetest.NewHTTPServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if !s.handle(string(body)) {
			w.WriteHeader(status)
		}
	})).URL
	switch kind {
	case "push":
		s.subscribe(t, fixture.ToHTTP(url))
	case "agent":
		s.subscribe(t, toAgent(url, "plant"))
		<-startAgent(s.Cluster, 1).connected
	case "post":
		s.consume(t, maxReceives, worker.Config{Post: &worker.PostConfig{URL: url, Dial: nodetest.Dial}})
	case "lambda":
		s.consume(t, maxReceives, worker.Config{Lambda: s.startRuntimes(t)})
	}
	return s
}

func (s *handlerScene) handle(bodies ...string) bool {
	<-time.After(50 * time.Millisecond)
	if s.down.Load() || slices.Contains(bodies, "bad") {
		return false
	}
	s.processed.Add(int64(len(bodies)))
	return true
}

func (s *handlerScene) subscribe(t *testing.T, settings api.SubscriptionSettings) {
	calls := s.Node(1).Calls()
	_, err := calls.CreateTopic(t.Context(), "1", "news", api.TopicSettings{})
	require.NoError(t, err)
	_, err = calls.Subscribe(t.Context(), "1", "news", "s", settings)
	require.NoError(t, err)
	s.send = func(body string, copies int) {
		publishAll(t.Context(), s.Cluster, calls, "news", slices.Repeat([][]byte{[]byte(body)}, copies))
	}
}

func (s *handlerScene) consume(t *testing.T, maxReceives int, config worker.Config) {
	sdk := s.CMQ(1)
	_, err := sdk.CreateQueue(t.Context(), "dead", client.Settings{})
	require.NoError(t, err)
	policy := &client.DeadLetterPolicy{Queue: "dead", MaxReceiveCount: maxReceives}
	_, err = sdk.CreateQueue(t.Context(), "q", client.Settings{DeadLetter: policy})
	require.NoError(t, err)
	s.send = func(body string, copies int) {
		_, err := sdk.Queue("q").BatchSend(t.Context(), slices.Repeat([]string{body}, copies), 0)
		require.NoError(t, err)
	}
	config.Consumer.Concurrency, config.Stderr = handlerParallel, io.Discard
	ended := make(chan error)
	go func() { ended <- worker.New(config).Run(context.Background(), sdk.Queue("q")) }()
	t.Cleanup(func() { // a cancelled worker would listen for signals, which virtual time does not allow
		require.NoError(t, sdk.DeleteQueue(context.Background(), "q"))
		require.Error(t, <-ended)
	})
}

// startRuntimes starts Lambda handlers. For status 422 they report their failures, and otherwise they throw an error.
func (s *handlerScene) startRuntimes(t *testing.T) *worker.LambdaConfig {
	listener, err := nodetest.Listen("127.0.0.1:0")
	require.NoError(t, err)
	web, url := nodetest.HTTPClient(), "http://"+listener.Addr().String()+"/2018-06-01/runtime/invocation/"
	var runtimes sync.WaitGroup
	t.Cleanup(runtimes.Wait)
	for range handlerParallel {
		runtimes.Go(func() {
			for s.serveEvent(web, url) == nil {
			}
		})
	}
	return &worker.LambdaConfig{Listener: listener, BatchSize: 10, Client: sqsClientAt(s.Cluster, 1)}
}

func sqsClientAt(c *nodetest.Cluster, id api.NodeID) *sqsclient.Client {
	return sqsclient.New(sqsclient.Config{
		Endpoints: []string{"http://" + c.Machine(id).Addr.HTTP}, Region: "us-east-1", Transport: nodetest.HTTPClient().Transport,
		Credentials: func(context.Context) (awscredentials.Credentials, error) {
			return awscredentials.Credentials{KeyID: nodetest.KeyID, Secret: nodetest.Secret}, nil
		},
	})
}

func (s *handlerScene) serveEvent(web *http.Client, url string) error {
	next, err := web.Get(url + "next")
	if err != nil {
		return err
	}
	defer next.Body.Close()
	var event struct {
		Records []struct{ MessageID, Body string }
	}
	if err := json.NewDecoder(next.Body).Decode(&event); err != nil {
		return err
	}
	var bodies, failures []string
	for _, r := range event.Records {
		if r.Body == "bad" && s.status == http.StatusUnprocessableEntity {
			failures = append(failures, fmt.Sprintf(`{"itemIdentifier":%q}`, r.MessageID))
		} else {
			bodies = append(bodies, r.Body)
		}
	}
	path, result := "/response", `{"batchItemFailures":[`+strings.Join(failures, ",")+`]}`
	if !s.handle(bodies...) {
		path, result = "/error", `{"errorMessage":"no database"}`
	}
	response, err := web.Post(url+next.Header.Get("Lambda-Runtime-Aws-Request-Id")+path, "", strings.NewReader(result))
	if err != nil {
		return err
	}
	return response.Body.Close()
}

func (s *handlerScene) sendMany(body string, n int) {
	for range n / 10 {
		s.send(body, 10)
	}
}

// goodRate sends a burst of bad messages amid good ones. It returns the rate of the good ones, except for the last few,
// which a Lambda handler may have failed in a batch with a bad one.
func (s *handlerScene) goodRate(good, bad int) float64 {
	began, want := time.Now(), s.processed.Load()+int64(good*95/100)
	s.sendMany("good", good/3)
	s.sendMany("bad", bad)
	s.sendMany("good", good-good/3)
	require.Eventually(s.T, func() bool { return s.processed.Load() >= want }, 5*time.Minute, 10*time.Millisecond)
	return float64(good*95/100) / time.Since(began).Seconds()
}

func TestGoodMessagesKeepHalfOfTheirRateBehindBadOnes(t *testing.T) {
	burst := tier.Size(60, 1000)
	for _, kind := range []string{"lambda", "post", "push", "agent"} {
		t.Run(kind, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				usual := startHandlerScene(t, kind, 0, 5).goodRate(9*burst, 0)
				for _, status := range []int{422, 500} {
					rate := startHandlerScene(t, kind, status, 5).goodRate(9*burst, burst)
					t.Logf("%s, %d bad messages with status %d: %.0f of %.0f a second", kind, burst, status, rate, usual)
					assert.Greater(t, rate, usual/2)
				}
			})
		})
	}
}

func TestHandlerThatIsDownSparesTheBacklog(t *testing.T) {
	const backlog = 80
	for _, row := range []struct {
		kind                         string
		status, maxReceives, maxDead int // five calls count, and then five messages in two minutes
	}{{"post", 500, 1, 10}, {"post", 502, 3, 3}, {"post", 503, 1, 10}, {"lambda", 500, 1, 55}, {"lambda", 500, 2, 5}} {
		t.Run(fmt.Sprint(row), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				s := startHandlerScene(t, row.kind, row.status, row.maxReceives)
				s.down.Store(true)
				s.sendMany("good", backlog)
				<-time.After(2 * time.Minute)
				s.down.Store(false)
				<-time.After(45 * time.Second)
				t.Logf("%+v: %d of %d were processed", row, s.processed.Load(), backlog)
				require.GreaterOrEqual(t, int(s.processed.Load()), backlog-row.maxDead)
			})
		})
	}
}

func TestHandlerThatIsDownLeavesTheBacklogToAHealthyConsumer(t *testing.T) {
	const backlog, workTime = 160, 500 * time.Millisecond
	for _, kind := range []string{"post", "lambda"} {
		t.Run(kind, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				s := startHandlerScene(t, kind, 500, 10)
				s.down.Store(true)
				s.sendMany("good", backlog)
				q, began := s.CMQ(1).Queue("q"), time.Now()
				for done := 0; done < backlog*9/10; {
					require.Less(t, time.Since(began), backlog*workTime*3/2, "the healthy consumer has got %d messages", done)
					messages, err := s.Node(1).Calls().Receive(t.Context(), "1", "q", 1, new(time.Second), time.Minute)
					if !errors.Is(err, api.ErrNoMessage) {
						require.NoError(t, err)
					}
					for _, m := range messages {
						<-time.After(workTime)
						require.NoError(t, q.Delete(t.Context(), m.Handle.String()))
						done++
					}
				}
				t.Logf("%s: %v", kind, time.Since(began))
			})
		})
	}
}

func TestHoldOfACrashedConsumerCostsNoReceive(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 1)
		c.AwaitNewestLevel()
		mustCreateQueue(t, c.Node(1), "dead", api.QueueSettings{})
		policy := &api.DeadLetterSettings{Queue: "dead", Policy: api.PolicyReceives, MaxReceiveCount: 1}
		mustCreateQueue(t, c.Node(1), "q", api.QueueSettings{DeadLetter: policy})
		sendMarker(t, c.Node(1), "q")
		handle := receiveOne(t, c.Node(1), "q")[0]
		require.NoError(t, c.CMQ(1).Queue("q").BatchHold(t.Context(), []string{handle.String()}, 10*time.Second))
		n := c.Restart(1)
		c.AwaitReady()
		messages, err := n.Calls().Receive(t.Context(), "1", "q", 1, new(30*time.Second), time.Minute)
		require.NoError(t, err)
		require.Len(t, messages, 1)
		require.Equal(t, 1, messages[0].DequeueCount)
	})
}
