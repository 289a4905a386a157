//go:build integration

package aws

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	_ "github.com/aws/aws-lambda-go/lambda" // keeps the module in go.mod; the handler in testdata imports it
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/loopback"
)

const consumersGuide = "docs/guides/consumers.md"

// consumerRig is a cluster, and a shell with the cmq command and the handlers of testdata/lambda-go as ./bootstrap.
type consumerRig struct {
	*shell
	c   *cluster.Cluster
	sdk *clients
}

func newConsumerRig(t *testing.T, prefix string) *consumerRig {
	binary := build(t)
	return newConsumerRigFor(t, startCluster(t, binary), binary, prefix)
}

func newConsumerRigFor(t *testing.T, c *cluster.Cluster, binary, prefix string) *consumerRig {
	r := &consumerRig{newShellWithoutEndpoint(t, prefix), c, &clients{}}
	var endpoints []string
	for _, n := range c.Nodes {
		endpoints = append(endpoints, "http://"+n.HTTP)
		r.sdk.all = append(r.sdk.all, sqs.NewFromConfig(config(n, cluster.SecretKey)))
	}
	r.env = append(r.env, "PATH="+filepath.Dir(binary)+":"+prefix+"/bin:/usr/bin:/bin", "CMQ_ENDPOINT="+strings.Join(endpoints, ","),
		"CMQ_SECRET_ID="+cluster.SecretID, "CMQ_SECRET_KEY="+cluster.SecretKey)
	compile := exec.CommandContext(t.Context(), "go", "-C", "test/aws", "build", "-ldflags=-s -w", "-tags", "lambda.norpc",
		"-o", filepath.Join(r.dir, "bootstrap"), "./testdata/lambda-go")
	output, err := compile.CombinedOutput()
	require.NoError(t, err, "%s", output)
	return r
}

// handled returns the lines that the handlers have written.
func (r *consumerRig) handled() []string {
	text, err := os.ReadFile(filepath.Join(r.dir, "handled"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	require.NoError(r.t, err)
	lines := strings.Split(string(text), "\n")
	return lines[:len(lines)-1]
}

// consume runs a script until a queue is empty, and returns what the handlers have processed, in order and without repetitions.
func (r *consumerRig) consume(queue, script string, count int) (distinct []string) {
	p := r.start(script)
	require.NoError(r.t, cluster.Reach(count, func() int { return len(r.handled()) }))
	requireEmpty(r.t, r.c, queue)
	require.NoError(r.t, p.failure())
	p.kill()
	for _, line := range r.handled() {
		if !slices.Contains(distinct, line) {
			distinct = append(distinct, line)
		}
	}
	require.NoError(r.t, os.Remove(filepath.Join(r.dir, "handled")))
	return distinct
}

// publish subscribes a new queue to a new topic, and publishes messages with the subject "hi".
func (r *consumerRig) publish(queue string, messages ...string) {
	topics := sns.NewFromConfig(config(r.c.Nodes[0], cluster.SecretKey))
	topic, err := topics.CreateTopic(r.t.Context(), &sns.CreateTopicInput{Name: new("news")})
	require.NoError(r.t, err)
	subscribe(r.t, topics, r.sdk, topic.TopicArn, queue, nil)
	for _, message := range messages {
		_, err := topics.Publish(r.t.Context(), &sns.PublishInput{TopicArn: topic.TopicArn, Message: &message, Subject: new("hi")})
		require.NoError(r.t, err)
	}
}

func TestLambdaHandlersInGo(t *testing.T) {
	testLambdaHandlers(newConsumerRig(t, "/usr"), "./bootstrap", "./bootstrap", "HANDLER=sns ./bootstrap")
}

// testLambdaHandlers tests the commands that start the handlers for a standard queue, a FIFO queue and a topic.
func testLambdaHandlers(r *consumerRig, standard, fifo, ofTopic string) {
	t := r.t
	receive := func(queue, handler, flags string) string {
		return "cmq receive " + queue + " --follow --lambda 127.0.0.1:0 --visibility-timeout 2s --exec '" + handler + "' " + flags
	}
	receivesOf := func(id string) (receives int, lastText string) {
		trace, err := cluster.RetryValue(func() (*client.Trace, error) { return r.c.SDK(false).Trace(t.Context(), id) })
		require.NoError(t, err)
		for _, event := range trace.Events {
			if event.Event == "received" {
				receives++
			}
			lastText = cmp.Or(event.Text, lastText)
		}
		return receives, lastText
	}
	r.run("cmq queue create dead; cmq queue create standard --dead-letter dead --max-receives 3; cmq queue create ordered --fifo")
	note := map[string]types.MessageAttributeValue{"note": {DataType: new("String"), StringValue: new("é")}}
	typed, err := r.sdk.next().SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: new("standard"), MessageBody: new("typed"), MessageAttributes: note})
	require.NoError(t, err)
	ids := strings.Fields(r.run("cmq send standard flaky-1 plain"))
	require.ElementsMatch(t, []string{"typed+é", "flaky-1", "plain"}, r.consume("standard", receive("standard", standard, ""), 3))
	for id, want := range map[string]int{*typed.MessageId: 1, ids[0]: 2, ids[1]: 1} {
		receives, _ := receivesOf(id)
		require.Equal(t, want, receives, "only the failed message of the batch is delivered again")
	}

	ids = strings.Fields(r.run("cmq send standard poison fine"))
	require.Equal(t, []string{"fine"}, r.consume("standard", receive("standard", standard, "--batch-size 1"), 1))
	_, reason := receivesOf(ids[0])
	require.Regexp(t, "cannot digest poison|^FullBatchFailureError", reason) // the second is how Powertools wraps the error

	r.run("cmq send ordered --group a a1 flaky-a2 a3 a4; cmq send ordered --group b b1 b2")
	inOrder := r.consume("ordered", receive("ordered", fifo, "--concurrency 2"), 6)
	slices.SortStableFunc(inOrder, func(a, b string) int { return int(a[len(a)-2]) - int(b[len(b)-2]) }) // by group
	require.Equal(t, strings.Fields("a1 flaky-a2 a3 a4 b1 b2"), inOrder)

	r.publish("subscribed", "flaky-news", "news")
	require.ElementsMatch(t, []string{"flaky-news+hi", "news+hi"}, r.consume("subscribed", receive("subscribed", ofTopic, "--event sns"), 2))
}

// TestConsumersGuide runs the guide's examples, except those that lambda_runtimes_test.go runs.
func TestConsumersGuide(t *testing.T) {
	r := newConsumerRig(t, "/usr")
	only := func(heading string) string { return codeBlocks(t, consumersGuide, heading, 1)[0] }
	require.Equal(t, []string{"order 4711"}, r.consume("orders", codeBlocks(t, consumersGuide, "A Lambda handler", 1)[0], 1))

	r.publish("signups", "ann")
	require.Equal(t, []string{"ann+hi"}, r.consume("signups", "export HANDLER=sns\n"+only("A handler for SNS events"), 1))

	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		body, _ := io.ReadAll(request.Body)
		r.write("handled", request.URL.Path+" "+request.Header.Get("Content-Type")+" "+string(body)+"\n")
	}))
	defer service.Close()
	script := strings.ReplaceAll(only("An HTTP service"), "http://127.0.0.1:8080", service.URL)
	require.Equal(t, []string{`/emails application/json {"to":"ann@example.com"}`}, r.consume("emails", script, 1))

	address, err := loopback.Reserve()
	require.NoError(t, err)
	admin := " --admin http://" + r.c.Nodes[0].Admin
	var key struct{ SecretID, SecretKey string }
	created := r.run("cmq user create shipping >&2" + admin + "; cmq user grant shipping consumer --queue orders >&2" + admin + "; cmq key create shipping -o json" + admin)
	require.NoError(t, json.Unmarshal([]byte(created), &key))
	r.run("cmq send orders last")
	p := r.start("export CMQ_SECRET_ID=" + key.SecretID + " CMQ_SECRET_KEY=" + key.SecretKey + "\n" +
		strings.ReplaceAll(only("Run it as a service"), "127.0.0.1:9100", address))
	requireEmpty(t, r.c, "orders")
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		_, err := cluster.Get("http://" + address + "/healthz")
		return errors.Join(err, p.failure())
	}))
	metrics, err := cluster.Get("http://" + address + "/metrics")
	require.NoError(t, err)
	require.Contains(t, metrics, `cmq_consumer_failed_total{queue="orders"} 0`)
}
