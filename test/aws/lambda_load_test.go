//go:build integration

package aws

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
)

// soakSize returns the number in an environment variable. It skips the test if the variable is not set.
func soakSize(t *testing.T, name string) int {
	if os.Getenv(name) == "" {
		t.Skipf("make soak runs this test, with %s", name)
	}
	return cluster.Size(t, name, 0)
}

// fill sends n messages, in order, and returns the id of one.
func (r *consumerRig) fill(queue string, n int, content func(i int) client.Content) (id string) {
	q := r.c.SDK(true).Queue(queue)
	for first := 0; first < n; first += client.MaxBatch {
		var messages []client.Content
		for i := first; i < min(n, first+client.MaxBatch); i++ {
			messages = append(messages, content(i))
		}
		sent, err := cluster.RetryValue(func() (client.SendResult, error) {
			return q.SendMessages(r.t.Context(), messages, client.SendOptions{})
		})
		require.NoError(r.t, err)
		id = sent.IDs[0]
	}
	return id
}

// TestConsumersThroughKills lets two commands with Lambda handlers and one with an HTTP service share a FIFO queue, while handlers, commands
// and the queue's leader are killed in random order. Every message must be processed, and none before its predecessor in the group.
func TestConsumersThroughKills(t *testing.T) {
	const groups = 200
	messages := soakSize(t, "CMQ_CONSUMER_MESSAGES")
	r := newConsumerRig(t, "/usr")
	r.run("cmq queue create work --fifo --visibility-timeout 3s --dedup-window 5m")
	set := cluster.SetOf(t, r.fill("work", messages, func(i int) client.Content {
		return client.Content{Body: strconv.Itoa(i), GroupID: strconv.Itoa(i % groups), DedupID: strconv.Itoa(i)}
	}))
	handled, err := os.OpenFile(filepath.Join(r.dir, "handled"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	require.NoError(t, err)
	defer handled.Close()
	var abort atomic.Bool
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		body, err := io.ReadAll(request.Body)
		if err != nil || abort.Swap(false) {
			panic(http.ErrAbortHandler)
		}
		cluster.Elapse(10 * time.Millisecond)
		fmt.Fprintf(handled, "%s\n", body)
	}))
	defer service.Close()
	const lambda = "WORK=5ms exec cmq receive work --follow --lambda 127.0.0.1:0 --exec ./bootstrap --concurrency 2"
	commands := []*process{r.start(lambda), r.start(lambda), r.start("exec cmq receive work --follow --post " + service.URL)}

	kills := make(map[string]int)
	faults := []func(){
		func() {
			r.write("kill-a-handler", "")
			abort.Store(true)
			kills["handlers"]++
		},
		func() {
			i := rand.N(len(commands))
			commands[i].kill()
			commands[i] = r.start(commands[i].script)
			kills["commands"]++
		},
		func() {
			restartLeader(r.c, set)
			kills["leaders"]++
		},
	}
	began, lastProgress := time.Now(), time.Now()
	for done := 0; done < messages; {
		for _, i := range rand.Perm(len(faults)) {
			cluster.Elapse(rand.N(2 * time.Second))
			faults[i]()
		}
		for _, p := range commands {
			require.NoError(t, p.failure())
		}
		if n := countDistinct(t, r.handled(), messages); n > done {
			done, lastProgress = n, time.Now()
		}
		require.Less(t, time.Since(lastProgress), waitTimeout, "%d of %d messages are missing", messages-done, messages)
	}
	requireEmpty(t, r.c, "work")
	all, seen := r.handled(), make([]bool, messages)
	for _, body := range all {
		i, _ := strconv.Atoi(body) // countDistinct has checked it
		require.True(t, i < groups || seen[i-groups], "message %d was processed before its predecessor", i)
		seen[i] = true
	}
	t.Logf("%d messages, 0 lost, all %d groups in order, %d duplicates; kills: %v; %v",
		messages, groups, len(all)-messages, kills, time.Since(began).Round(time.Second))
}

// TestLambdaRate compares a Go handler that does nothing with a plain consumer that uses the SDK for Go. They take turns on the same queue,
// with the same concurrency and batches of 10. The time of cmq receive includes its start and its end.
func TestLambdaRate(t *testing.T) {
	const concurrency, minRatio = 4, 0.7
	pairs, messages := soakSize(t, "CMQ_CONSUMER_PAIRS"), cluster.Size(t, "CMQ_CONSUMER_MESSAGES", 20_000)
	r := newConsumerRig(t, "/usr")
	r.run("cmq queue create work")
	content := func(int) client.Content { return client.Content{Body: strings.Repeat("x", 1024)} }
	r.fill("work", 1000, content) // so that the last receives of a turn do not wait
	consumers := [2]func(){
		func() { r.consumePlainly("work", messages, concurrency) },
		func() {
			r.run(fmt.Sprintf("HANDLER=nothing cmq receive work --follow --lambda 127.0.0.1:0 --exec ./bootstrap --concurrency %d --limit %d", concurrency, messages))
		},
	}
	var ratios []float64
	for pair := range pairs {
		var rates, costs [2]float64
		for i := range consumers {
			k := (pair + i) % 2 // alternate the order
			r.fill("work", messages, content)
			begin, used := time.Now(), processorTime(t)
			consumers[k]()
			costs[k] = float64((processorTime(t) - used).Microseconds()) / float64(messages)
			rates[k] = float64(messages) / time.Since(begin).Seconds()
		}
		ratios = append(ratios, rates[1]/rates[0])
		t.Logf("pair %d: %.0f/s plain, %.0f/s Lambda (%.2f); processor time of the consumer for a message: %.0f µs plain, %.0f µs Lambda",
			pair+1, rates[0], rates[1], ratios[pair], costs[0], costs[1])
	}
	left, err := cluster.RetryValue(func() (*client.Attributes, error) { return r.c.SDK(false).Queue("work").Attributes(t.Context()) })
	require.NoError(t, err)
	require.LessOrEqual(t, left.ActiveMsgNum+left.InactiveMsgNum, int64(1000), "both consumers have deleted their messages")
	slices.Sort(ratios)
	t.Logf("median ratio %.2f (%.2f to %.2f); the goal is %.1f", ratios[pairs/2], ratios[0], ratios[pairs-1], minRatio)
	require.GreaterOrEqual(t, ratios[pairs/2], minRatio)
}

// processorTime returns the time that this process and its finished children have used.
func processorTime(t *testing.T) (sum time.Duration) {
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var usage syscall.Rusage
		require.NoError(t, syscall.Getrusage(who, &usage))
		sum += time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	return sum
}

// consumePlainly receives and deletes at least n messages. Like cmq receive, it sends all requests to the first node.
func (r *consumerRig) consumePlainly(queue string, n, concurrency int) {
	ctx, cancel := context.WithTimeout(r.t.Context(), waitTimeout)
	defer cancel()
	settings := config(r.c.Nodes[0], cluster.SecretKey)
	settings.HTTPClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: concurrency}}
	sdk := sqs.NewFromConfig(settings)
	var deleted atomic.Int64
	var loops sync.WaitGroup
	for range concurrency {
		loops.Go(func() {
			for deleted.Load() < int64(n) {
				received, err := sdk.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: &queue, MaxNumberOfMessages: 10, WaitTimeSeconds: 10})
				if !assert.NoError(r.t, err) {
					return
				}
				batch := &sqs.DeleteMessageBatchInput{QueueUrl: &queue}
				for _, m := range received.Messages {
					batch.Entries = append(batch.Entries, types.DeleteMessageBatchRequestEntry{Id: m.MessageId, ReceiptHandle: m.ReceiptHandle})
				}
				result, err := sdk.DeleteMessageBatch(ctx, batch)
				if !assert.NoError(r.t, err) {
					return
				}
				deleted.Add(int64(len(result.Successful)))
			}
		})
	}
	loops.Wait()
}
