package messages

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/sqsclient"
	"github.com/opencmq/cmq/internal/cli/worker"
	"github.com/opencmq/cmq/internal/iam/awscredentials"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
	"github.com/opencmq/cmq/test/support/tier"
)

// handlerKinds are the kinds of consumers. Each allows handlerAttempts for a message.
var handlerKinds = []string{"sns", "push", "agent", "lambda", "post", "exec"}

const (
	handlerAttempts = 4
	handlerParallel = 4
	handlerDelay    = 10 * time.Second // the visibility timeout, and the delay of the SNS policy

	// A handler can give these answers in place of an HTTP status.
	handlerCrashes, handlerHangs = 1, 2
)

// handlerScript is the handler of --exec. It prints the body to report its run.
const handlerScript = `read -r body; echo "$body"; [ -e "$REPAIRED" ] && exit 0
set -- $body; shift "$CMQ_MSG_RECEIVES"
case $1 in 200) exit 0;; 429|503) exit 127;; 1) kill -9 $$;; *) exit 1;; esac`

// handlerScene is a node with one consumer. A body has a name, and then the handler's answer for each run.
type handlerScene struct {
	snsTopic
	kind     string
	sdk      *client.Client
	ofQueue  bool
	repaired string // once this file exists, the handler accepts every message

	mu        sync.Mutex
	runs      map[string][]time.Time
	succeeded map[string]bool
}

func forEachHandler(t *testing.T, kinds []string, test func(*testing.T, *handlerScene)) {
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) { test(t, startHandlerScene(t, kind)) })
		})
	}
}

// newHandlerScene returns a scene that has no consumer yet.
func newHandlerScene(t *testing.T, kind string) *handlerScene {
	c := nodetest.Start(t, 1, nodetest.AllowLoopback, nodetest.Quiet)
	c.AwaitNewestLevel()
	return &handlerScene{
		snsTopic: snsTopic{c}, kind: kind, sdk: c.CMQ(1), repaired: filepath.Join(t.TempDir(), "repaired"),
		runs: make(map[string][]time.Time), succeeded: make(map[string]bool),
	}
}

func startHandlerScene(t *testing.T, kind string) *handlerScene {
	s := newHandlerScene(t, kind)
	url := nodetest.NewHTTPServer(t, s).URL
	switch kind {
	case "post":
		s.consume(t, worker.Config{Post: &worker.PostConfig{URL: url, Dial: nodetest.Dial}})
	case "lambda":
		s.consume(t, worker.Config{Lambda: s.startRuntimes(t)})
	case "exec":
		s.consume(t, worker.Config{Command: handlerScript, Environ: []string{"REPAIRED=" + s.repaired}, Stdout: s})
	default:
		s.pushTo(t, fixture.ToHTTP(url))
	}
	return s
}

// run records a run of the handler, and returns its answer.
func (s *handlerScene) run(body string) (answer int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runs[body] = append(s.runs[body], time.Now())
	answer, _ = strconv.Atoi(strings.Fields(body)[min(len(s.runs[body]), handlerAttempts)])
	if _, err := os.Stat(s.repaired); err == nil {
		answer = http.StatusOK
	}
	if answer == http.StatusOK {
		s.succeeded[body] = true
	}
	return answer
}

// Write takes the output of handlerScript.
func (s *handlerScene) Write(line []byte) (int, error) {
	s.run(strings.TrimSpace(string(line)))
	return len(line), nil
}

func (s *handlerScene) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	answer := s.run(string(body))
	switch answer {
	case handlerCrashes:
		panic(http.ErrAbortHandler)
	case handlerHangs:
		<-r.Context().Done()
	default:
		w.WriteHeader(answer)
	}
}

func (s *handlerScene) pushTo(t *testing.T, settings api.SubscriptionSettings) {
	retry := api.RetryPolicy{Retries: handlerAttempts - 1, MinDelay: handlerDelay, MaxDelay: handlerDelay}
	sns := api.SNSTopicSettings{Delivery: &api.TopicDeliveryPolicy{Default: api.DeliveryPolicy{Retry: retry}}}
	_, err := s.Node(1).Calls().CreateTopic(t.Context(), "1", "news", api.TopicSettings{SNS: sns})
	require.NoError(t, err)
	if s.kind == "sns" {
		s.subscribe("s", api.FormatSNSRaw, settings)
		return
	}
	settings.Strategy, settings.FIFO = new(api.BackoffRetry), new(true)
	if s.kind == "agent" {
		settings.Agent = new("plant")
	}
	_, err = s.Node(1).Calls().Subscribe(t.Context(), "1", "news", "s", settings)
	require.NoError(t, err)
	if s.kind == "agent" {
		<-startAgent(s.Cluster, 1).connected
	}
}

func (s *handlerScene) consume(t *testing.T, config worker.Config) {
	s.ofQueue = true
	s.createQueue("dead", api.QueueSettings{})
	policy := &client.DeadLetterPolicy{Queue: "dead", MaxReceiveCount: handlerAttempts}
	_, err := s.sdk.CreateQueue(t.Context(), "q", client.Settings{DeadLetter: policy})
	require.NoError(t, err)
	config.Stderr = io.Discard
	config.Consumer = client.ConsumerOptions{
		Concurrency: handlerParallel, Prefetch: -1, Visibility: handlerDelay, HandlerTimeout: 2 * handlerDelay,
	}
	ended := make(chan error)
	go func() { ended <- worker.New(config).Run(context.Background(), s.sdk.Queue("q")) }()
	t.Cleanup(func() { // a cancelled worker would listen for signals, which virtual time does not allow
		require.NoError(t, s.sdk.DeleteQueue(context.Background(), "q"))
		require.Error(t, <-ended)
	})
}

// startRuntimes starts Lambda handlers. Like Powertools, they report failed items, and throw an error if all fail.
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
	var failures []string
	for _, r := range event.Records {
		answer := s.run(r.Body)
		if answer != http.StatusOK {
			failures = append(failures, fmt.Sprintf(`{"itemIdentifier":%q}`, r.MessageID))
		}
	}
	path, result := "/response", `{"batchItemFailures":[`+strings.Join(failures, ",")+`]}`
	if len(failures) == len(event.Records) {
		path, result = "/error", `{"errorMessage":"no database"}`
	}
	response, err := web.Post(url+next.Header.Get("Lambda-Runtime-Aws-Request-Id")+path, "", strings.NewReader(result))
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// send sends n messages, each in a group of its own.
func (s *handlerScene) send(n int, answer func() int) {
	for _, name := range groupIDs(n) {
		body := name
		for range handlerAttempts {
			body += fmt.Sprint(" ", answer())
		}
		if s.ofQueue {
			_, err := s.sdk.Queue("q").Send(s.Context(), body)
			require.NoError(s.T, err)
		} else {
			s.publish(body, api.MessageAttributes{GroupID: name})
		}
	}
}

// givenUp counts the dead letters or the failed messages.
func (s *handlerScene) givenUp() int {
	if s.ofQueue {
		_, status, err := s.Node(1).Router.QueueAttributes(s.Context(), "1", "dead")
		require.NoError(s.T, err)
		return int(status.Active)
	}
	at, err := s.sdk.Topic("news").Subscription(s.Context(), "s")
	require.NoError(s.T, err)
	return int(at.FailedMessages)
}

func (s *handlerScene) counts() (tried, succeeded int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.runs), len(s.succeeded)
}

// awaitSettled waits until each of n messages has succeeded or was given up.
func (s *handlerScene) awaitSettled(n int, limit time.Duration) {
	s.T.Helper()
	require.Eventually(s.T, func() bool {
		_, succeeded := s.counts()
		return succeeded+s.givenUp() == n
	}, limit, time.Second)
}

// requireExactRuns checks that each message ran until its first final answer or its limit, and never too soon.
func (s *handlerScene) requireExactRuns() {
	s.mu.Lock()
	defer s.mu.Unlock()
	isFinal := func(answer string) bool {
		return answer == "200" || (s.kind == "sns" && (answer == "404" || answer == "422"))
	}
	for body, runs := range s.runs {
		want := slices.IndexFunc(strings.Fields(body), isFinal)
		if want < 0 {
			want = handlerAttempts
		}
		require.Len(s.T, runs, want, body)
		for i := range want - 1 {
			delay := map[string]time.Duration{
				"sns": handlerDelay, "lambda": handlerDelay, "push": 19 * time.Second, "agent": 19 * time.Second,
				"post": time.Second << i, "exec": time.Second << i,
			}[s.kind]
			const transit = 50 * time.Millisecond // a lock begins before the handler has the message
			require.GreaterOrEqual(s.T, runs[i+1].Sub(runs[i]), delay-transit, "%s, after run %d", body, i+1)
		}
	}
}

// requireRecovery repairs the handler, and checks that one redrive lets all n messages succeed.
func (s *handlerScene) requireRecovery(n int) {
	require.NoError(s.T, os.WriteFile(s.repaired, nil, 0o600))
	s.awaitSettled(n, time.Minute)
	if s.ofQueue {
		_, err := s.sdk.Queue("dead").Redrive(s.Context(), client.JobOptions{})
		require.NoError(s.T, err)
	} else {
		s.redrive(client.PeekOptions{}, int64(s.givenUp()))
	}
	require.Eventually(s.T, func() bool {
		_, succeeded := s.counts()
		return succeeded == n
	}, time.Minute, time.Second)
}

func TestNoMessageRunsMoreOftenOrSoonerThanAllowed(t *testing.T) {
	const messages = 30
	answers := []int{200, 200, 404, 422, 429, 500, 500, 500, 502, 503, 503, handlerCrashes, handlerHangs}
	for seed := range uint64(tier.Size(1, 8)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			forEachHandler(t, handlerKinds, func(_ *testing.T, s *handlerScene) {
				random, answer := rand.New(rand.NewPCG(seed, 1)), http.StatusOK
				s.send(messages, func() int {
					if random.Uint64N(1+seed*seed/2) == 0 { // higher seeds have longer series of one answer
						answer = answers[random.IntN(len(answers))]
					}
					return answer
				})
				s.awaitSettled(messages, time.Hour)
				s.requireExactRuns()
				s.requireRecovery(messages)
			})
		})
	}
}

func TestBacklogOfAFailingHandlerRaisesAnAlarmAndIsRedriven(t *testing.T) {
	const backlog = 20
	forEachHandler(t, handlerKinds, func(_ *testing.T, s *handlerScene) {
		s.send(backlog, func() int { return http.StatusInternalServerError })
		s.awaitSettled(backlog, 90*time.Second) // three retries, and no pause
		s.requireExactRuns()
		s.awaitAlarm(map[bool]string{true: "dead-letters", false: "failed-messages"}[s.ofQueue])
		s.requireRecovery(backlog)
	})
}

// A Lambda handler has no such answer. It gets messages only when it asks for them. For the consumers that send HTTP
// requests, see test/scenarios/pacing.
func TestUnavailableHandlerSparesTheBacklog(t *testing.T) {
	const backlog = 100
	forEachHandler(t, []string{"exec"}, func(t *testing.T, s *handlerScene) {
		s.send(backlog, func() int { return http.StatusServiceUnavailable })
		<-time.After(2 * time.Minute)
		tried, _ := s.counts()
		t.Logf("%d messages were tried, and %d given up", tried, s.givenUp())
		require.Less(t, tried, backlog/3)
		s.requireRecovery(backlog)
	})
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
