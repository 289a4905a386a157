//go:build integration && unix

package cli_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/test/support/awsclient"
)

// testRuntime is a client of the Runtime API.
type testRuntime struct {
	t       *testing.T
	address string
}

type testInvocation struct {
	testRuntime
	header  http.Header
	event   string
	Records []struct{ MessageID, ReceiptHandle, Body string }
}

func (s *consumerScene) startLambda(args ...string) testRuntime {
	s.start(append([]string{"--lambda", "127.0.0.1:0"}, args...)...)
	_, address, _ := strings.Cut(s.log.next("AWS_LAMBDA_RUNTIME_API="), "=")
	return testRuntime{s.t, address}
}

func (r testRuntime) request(ctx context.Context, method, path, body string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+r.address+"/2018-06-01/runtime/invocation/"+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Close = true // a closed connection must not count as a crash
	return http.DefaultClient.Do(request)
}

func (r testRuntime) next() *testInvocation {
	response, err := r.request(r.t.Context(), http.MethodGet, "next", "")
	require.NoError(r.t, err)
	defer response.Body.Close()
	event, err := io.ReadAll(response.Body)
	require.NoError(r.t, err)
	call := &testInvocation{testRuntime: r, header: response.Header, event: string(event)}
	r.t.Cleanup(func() { // after a failure of the test, the command would wait for this call
		if !r.t.Failed() {
			return
		}
		if response, err := r.request(context.Background(), http.MethodPost, call.id()+"/error", ""); err == nil {
			response.Body.Close()
		}
	})
	require.NoError(r.t, json.Unmarshal(event, call))
	return call
}

func (c *testInvocation) id() string { return c.header.Get("Lambda-Runtime-Aws-Request-Id") }

// post posts a result; kind is response or error.
func (c *testInvocation) post(kind, body string) {
	response, err := c.request(c.t.Context(), http.MethodPost, c.id()+"/"+kind, body)
	require.NoError(c.t, err)
	response.Body.Close()
	require.Equal(c.t, http.StatusAccepted, response.StatusCode)
}

// respond reports the records with these indexes as failed.
func (c *testInvocation) respond(failed ...int) {
	items := output.Map(failed, func(i int) string { return fmt.Sprintf(`{"itemIdentifier":%q}`, c.Records[i].MessageID) })
	c.post("response", `{"batchItemFailures":[`+strings.Join(items, ",")+`]}`)
}

func (c *testInvocation) bodies() string {
	var all []string
	for _, record := range c.Records {
		all = append(all, record.Body)
	}
	return strings.Join(all, " ")
}

// runtimeCommand starts this test program as a handler's process.
var runtimeCommand = "CMQ_TEST_RUNTIME=1 exec " + output.ShellQuote(os.Args[0]) + " -test.run=^TestAsRuntimeProcess$"

// TestAsRuntimeProcess is the program of runtimeCommand. It does what the first message of each event says.
func TestAsRuntimeProcess(t *testing.T) {
	for os.Getenv("CMQ_TEST_RUNTIME") != "" {
		call := testRuntime{t, os.Getenv("AWS_LAMBDA_RUNTIME_API")}.next()
		fmt.Println(call.bodies(), "in", os.Getenv("AWS_LAMBDA_FUNCTION_NAME"), "by", os.Getpid())
		switch call.Records[0].Body {
		case "crash":
			os.Exit(7)
		case "hang":
			call.next() // gets no event, because the only call is still running
		}
		call.respond()
	}
}

func TestLambdaEventAndHeaders(t *testing.T) {
	t.Parallel()
	s := newConsumerScene(t)
	sent := s.aws("sqs", "SendMessage", "QueueUrl", "q", "MessageBody", "<é>",
		"MessageAttribute.1.Name", "n", "MessageAttribute.1.Value.DataType", "Number", "MessageAttribute.1.Value.StringValue", "7",
		"MessageAttribute.2.Name", "b", "MessageAttribute.2.Value.DataType", "Binary", "MessageAttribute.2.Value.BinaryValue", "AP8=")
	s.send("from a CMQ client")
	runtime := s.startLambda("--batch-size", "1")
	s.awaitStatus("/healthz", "503 no handler is connected")
	call := runtime.next()
	s.awaitStatus("/healthz", "200 ok")
	var event struct{ Records []map[string]any }
	require.NoError(t, json.Unmarshal([]byte(call.event), &event))
	record := event.Records[0]
	require.Subset(t, record["attributes"], map[string]any{"ApproximateReceiveCount": "1"})
	require.Len(t, record["attributes"], 4)
	delete(record, "attributes")
	text, err := json.Marshal(record)
	require.NoError(t, err)
	require.JSONEq(t, fmt.Sprintf(`{"messageId":%q,"receiptHandle":%q,"body":"<é>","md5OfBody":%q,"md5OfMessageAttributes":%q,"messageAttributes":{
		"n":{"stringValue":"7","stringListValues":[],"binaryListValues":[],"dataType":"Number"},
		"b":{"binaryValue":"AP8=","stringListValues":[],"binaryListValues":[],"dataType":"Binary"}},
		"eventSource":"aws:sqs","eventSourceARN":"arn:aws:sqs:eu-west-1:000000000001:q","awsRegion":"eu-west-1"}`,
		sent["MessageId"], call.Records[0].ReceiptHandle, sent["MD5OfMessageBody"], sent["MD5OfMessageAttributes"]), string(text))
	require.Equal(t, "arn:aws:lambda:eu-west-1:000000000001:function:q", call.header.Get("Lambda-Runtime-Invoked-Function-Arn"))
	require.Regexp(t, `^Root=1-[0-9a-f]{8}-[0-9a-f]{24};Parent=[0-9a-f]{16};Sampled=0$`, call.header.Get("Lambda-Runtime-Trace-Id"))
	deadline, err := strconv.ParseInt(call.header.Get("Lambda-Runtime-Deadline-Ms"), 10, 64)
	require.NoError(t, err)
	require.WithinDuration(t, time.Now().Add(10*time.Minute), time.UnixMilli(deadline), time.Minute, "the default is the visibility timeout")

	s.aws("sqs", "DeleteMessage", "QueueUrl", "q", "ReceiptHandle", call.Records[0].ReceiptHandle) // as some handlers do
	call.respond()
	call = runtime.next()
	require.Contains(t, call.event, `"SenderId":"000000000001"`)
	call.respond()
	s.awaitMetric("deleted_total", 2)
}

func TestLambdaDeletesOnlyAfterASuccess(t *testing.T) {
	t.Parallel()
	s := newConsumerScene(t)
	s.send(strings.Fields("a b c d e f g h i j")...)
	runtime := s.startLambda("--batch-size", "2")
	runtime.next().respond(1)
	runtime.next().post("error", `{"errorType":"TypeError","errorMessage":"no customer"}`)
	s.log.next("receive 1: TypeError: no customer; the message will be delivered again")
	runtime.next().post("response", `{"batchItemFailures":[{"itemIdentifier":"unknown"}]}`)
	s.log.next("the handler's response is malformed")
	runtime.next().post("response", "null")
	s.awaitMetric("deleted_total", 3)
	s.awaitMetric("failed_total", 5)
	require.Equal(t, exit.OK, s.stop())
	require.Equal(t, strings.Fields("b:1 c:1 d:1 e:1 f:1 i:0 j:0"), s.remaining(), "no runtime has asked for the last batch")
}

// A delete overlaps the next receive. If the command kept too few connections for both, it would open a new one for most batches.
func TestLambdaReusesItsConnections(t *testing.T) {
	t.Parallel()
	const batches = 50
	s := newConsumerScene(t)
	s.send(slices.Repeat([]string{"a"}, batches)...)
	node, err := url.Parse(s.Endpoint())
	require.NoError(t, err)
	var connections atomic.Int64
	proxy := httptest.NewUnstartedServer(httputil.NewSingleHostReverseProxy(node))
	proxy.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	proxy.Start()
	t.Cleanup(proxy.Close)
	runtime := s.startLambda("--endpoint", proxy.URL, "--batch-size", "1", "--concurrency", "1")
	for i := range batches {
		call := runtime.next()
		s.awaitMetric("deleted_total", i) // both connections are idle now
		call.respond()
	}
	require.LessOrEqual(t, connections.Load(), int64(batches/10))
}

func TestLambdaErrorAppearsInTheTrace(t *testing.T) {
	t.Parallel()
	s := newConsumerScene(t, "--dead-letter", "dead", "--max-receives", "2")
	id, runtime := s.send("bad")[0], s.startLambda()
	for range 2 {
		runtime.next().post("error", `{"errorType":"TypeError","errorMessage":"no customer"}`)
		if strings.Contains(s.log.next("no customer"), "delivered again") {
			s.Advance(10 * time.Minute)
		}
	}
	require.Equal(t, "TypeError: no customer", s.awaitEvent(id, "died").Text)
	s.awaitMetric("dead_lettered_total", 1)
	trace, err := s.Client().Trace(t.Context(), id)
	require.NoError(t, err)
	failures := slices.DeleteFunc(trace.Events, func(e client.TraceEvent) bool { return e.Event != "handlerFailed" })
	texts := output.Map(failures, func(e client.TraceEvent) string { return fmt.Sprint(e.Count, " ", e.Text) })
	require.Equal(t, []string{"1 TypeError: no customer", "2 TypeError: no customer"}, texts)
}

func TestLambdaKeepsGroupsInOrder(t *testing.T) {
	t.Parallel()
	s := newConsumerScene(t, "--fifo")
	for body := range strings.FieldsSeq("a1 a2 a3 a4 b1") {
		_, err := s.q.SendWith(t.Context(), body, client.SendOptions{GroupID: body[:1]})
		require.NoError(t, err)
	}
	runtime := s.startLambda("--batch-size", "3", "--concurrency", "2")
	first, second := runtime.next(), runtime.next()
	require.Equal(t, []string{"a1 a2 a3", "b1"}, []string{first.bodies(), second.bodies()})
	require.Contains(t, first.event, `"MessageGroupId":"a"`)
	first.respond(1, 2)
	second.respond()
	s.awaitMetric("deleted_total", 2)
	s.Advance(10 * time.Minute)
	again := runtime.next()
	require.Equal(t, "a2 a3 a4", again.bodies())
	again.respond()
}

func TestLambdaBatchEndsAtItsSizeOrWindow(t *testing.T) {
	t.Parallel()
	s := newConsumerScene(t)
	s.send(strings.Split("abcdefghijklmnopqrstuvwxyz", "")...)
	call := s.startLambda("--batch-size", "25", "--batch-window", "5m", "--limit", "25").next()
	require.Len(t, call.Records, 25)
	call.respond()
	require.Equal(t, exit.OK, s.wait())

	begin := time.Now()
	call = s.startLambda("--batch-window", "1s", "--limit", "2").next()
	require.GreaterOrEqual(t, time.Since(begin), time.Second)
	require.Equal(t, "z", call.bodies())
	call.respond()
}

func TestLambdaEventHasAtMostSixMegabytes(t *testing.T) {
	t.Parallel()
	s := newConsumerScene(t, "--max-size", "1M")
	for range 4 {
		s.send(strings.Repeat("\n", 800_000)) // twice as long in JSON
	}
	call := s.startLambda("--batch-window", "5m").next()
	require.Len(t, call.Records, 3)
	call.respond()
	s.awaitMetric("released_total", 1)
}

// A batch that is still being gathered has not reached the handler.
func TestLambdaReleasesAnUnfinishedBatch(t *testing.T) {
	t.Parallel()
	s := newConsumerScene(t)
	id, runtime := s.send("a")[0], s.startLambda("--batch-window", "5m", "--visibility-timeout", "3s")
	ctx, disconnect := context.WithCancel(t.Context())
	go runtime.request(ctx, http.MethodGet, "next", "")
	s.awaitEvent(id, "lockChanged")
	disconnect()
	s.awaitMetric("released_total", 1)
	require.Equal(t, []string{"a:0"}, s.remaining())
}

func TestLambdaLimitsConcurrencyAndTime(t *testing.T) {
	t.Parallel()
	s := newConsumerScene(t)
	s.send("a", "b")
	runtime := s.startLambda("--batch-size", "1", "--exec-timeout", "1s", "--limit", "2")
	begin := time.Now()
	first := runtime.next()
	second := runtime.next()
	require.GreaterOrEqual(t, time.Since(begin), time.Second, "the second runtime waits for the first call's timeout")
	require.Equal(t, "b", second.bodies())
	first.respond()
	require.Equal(t, exit.OK, s.wait())
	require.Equal(t, []string{"a:1", "b:1"}, s.remaining())
}

func TestLambdaFinishesItsCallWhenStopped(t *testing.T) {
	t.Parallel()
	s := newConsumerScene(t)
	id := s.send("slow")[0]
	call := s.startLambda("--visibility-timeout", "3s").next()
	go s.stop()
	s.log.next("stopping after")
	s.awaitEvent(id, "lockChanged")
	call.respond()
	require.Equal(t, exit.OK, s.wait())
	require.Empty(t, s.remaining())
}

func TestFailingLambdaGetsPastBadGroups(t *testing.T) {
	t.Parallel()
	s := newConsumerScene(t, "--fifo")
	for body := range strings.FieldsSeq("a1 a2 b1 b2 c1 c2 d1 d2 e1 e2 f1 f2 f3 g1 g2") {
		_, err := s.q.SendWith(t.Context(), body, client.SendOptions{GroupID: body[:1]})
		require.NoError(t, err)
	}
	runtime := s.startLambda("--batch-size", "2")
	for range 6 {
		runtime.next().post("error", "{}")
	}
	s.awaitStatus("/healthz", "503")
	call := runtime.next()
	require.Equal(t, "g1 g2", call.bodies())
	call.respond()
	s.awaitStatus("/healthz", "200")
}

func TestVisibilityTimeoutOfAHandlerHolds(t *testing.T) {
	t.Parallel()
	s := newConsumerScene(t)
	ids := s.send("longer", "shorter", "untouched")
	call := s.startLambda("--visibility-timeout", "9s", "--limit", "3").next()
	timeouts := []int{600, 8}
	for i, seconds := range timeouts {
		s.aws("sqs", "ChangeMessageVisibility", "QueueUrl", "q", "ReceiptHandle", call.Records[i].ReceiptHandle,
			"VisibilityTimeout", strconv.Itoa(seconds))
	}
	s.awaitEvent(ids[2], "lockChanged")
	call.respond(0, 1)
	require.Equal(t, exit.OK, s.wait())
	for i, seconds := range timeouts {
		trace, err := s.Client().Trace(t.Context(), ids[i])
		require.NoError(t, err)
		changes := slices.DeleteFunc(trace.Events, func(e client.TraceEvent) bool { return e.Event != "lockChanged" })
		last := changes[len(changes)-1]
		require.InDelta(t, seconds, last.Until.Sub(last.Time).Seconds(), 0.5)
	}
}

func TestLambdaProcessesAreRestarted(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ body, timeout, says string }{
		{"crash", "1m", "receive 1: the handler's process has ended: exit status 7"},
		{"hang", "1s", "receive 1: the handler did not respond within 1s"},
	} {
		s := newConsumerScene(t)
		s.send(row.body)
		s.start("--lambda", "127.0.0.1:0", "--exec", runtimeCommand, "--batch-size", "1", "--exec-timeout", row.timeout)
		s.log.next(row.says)
		s.send("ok")
		s.log.next("ok in q by ")
		s.awaitMetric("restarts_total", 1)
		require.Equal(t, exit.OK, s.stop())
		require.Contains(t, s.remaining(), row.body+":1")
	}
}

func TestLambdaThatCannotStartGetsNoMessage(t *testing.T) {
	t.Parallel()
	s := newConsumerScene(t)
	s.send("a")
	s.start("--lambda", "127.0.0.1:0", "--exec", "exit 1")
	s.log.next("restarting it in 200ms")
	require.Equal(t, exit.OK, s.stop())
	s.start("--lambda", "127.0.0.1:0", "--exec", "./no-such-bootstrap")
	require.Equal(t, exit.Failure, s.wait())
	require.Equal(t, []string{"a:0"}, s.remaining())
}

func TestLambdaFilters(t *testing.T) {
	t.Parallel()
	s := newConsumerScene(t)
	s.send(`{"total":5}`, `{"total":500}`, "urgent", "other", `{"total":`)
	call := s.startLambda("--delete-unmatched", "--filter", `{"body":{"total":[{"numeric":[">",100]}]}}`, "--filter", `{"body":["urgent"]}`).next()
	require.Equal(t, `{"total":500} urgent`, call.bodies())
	call.respond(1)
	s.awaitMetric("filtered_total", 3)
	require.Equal(t, exit.OK, s.stop())
	require.Equal(t, []string{"urgent:1"}, s.remaining())
}

func TestLambdaGetsSNSEvents(t *testing.T) {
	t.Parallel()
	s := newConsumerScene(t)
	s.send("no envelope")
	topic := s.aws("sns", "CreateTopic", "Name", "news")["TopicArn"]
	subscription := s.aws("sns", "Subscribe", "TopicArn", topic, "Protocol", "sqs", "Endpoint", awsclient.ARN("sqs", "q"))["SubscriptionArn"]
	id := s.aws("sns", "Publish", "TopicArn", topic, "Message", "hello", "MessageAttributes.entry.1.Name", "n",
		"MessageAttributes.entry.1.Value.DataType", "Number", "MessageAttributes.entry.1.Value.StringValue", "7")["MessageId"]
	call := s.startLambda("--event", "sns", "--limit", "2").next()
	for _, part := range []string{
		`{"Records":[{"EventSource":"aws:sns","EventVersion":"1.0","EventSubscriptionArn":"` + subscription + `","Sns":{"Type":"Notification"`,
		`"MessageId":"` + id, `"TopicArn":"` + topic, `"Subject":null,"Message":"hello"`, `"SigningCertUrl":"http`, `"UnsubscribeUrl":"http`,
		`"MessageAttributes":{"n":{"Type":"String","Value":"7"}}`,
	} {
		require.Contains(t, call.event, part)
	}
	call.post("response", "any text")
	require.Equal(t, exit.OK, s.wait())
	s.log.next("the body is not an SNS envelope")
	require.Equal(t, []string{"no envelope:1"}, s.remaining())
}
