package sqs

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/test/manualclock"
)

// rig is the client port of a node, with an in-memory backend and a manual clock. Its account 1 has the queue "q".
type rig struct {
	t      *testing.T
	clock  *manualclock.Clock
	fake   *frontendtest.Backend
	users  *frontendtest.Users
	port   *cmqhttp.Server
	scheme string
	host   string
	client *http.Client
	level  atomic.Uint32 // replaces the feature level that the front end sees, unless it is 0
	user   string        // whose key signs the requests
}

const (
	testDate = "20231114T221320Z" // the start of the rig's clock
	arnOf    = "arn:aws:sqs:eu-west-1:000000000001:"
)

func newRig(t *testing.T, change ...func(*cmqhttp.Config, *awscall.Config)) *rig {
	return newRigWithLimits(t, func(*api.Limits) {}, change...)
}

func newRigWithLimits(t *testing.T, limits func(*api.Limits), change ...func(*cmqhttp.Config, *awscall.Config)) *rig {
	c := manualclock.New(time.Unix(1700000000, 0))
	r := &rig{t: t, clock: c, fake: frontendtest.New(t, c, limits), users: new(frontendtest.Users), scheme: "http", user: "1", client: &http.Client{Transport: new(http.Transport)}}
	r.users.Grant("1", "1")
	r.users.Grant("2", "2")
	portConfig := cmqhttp.Config{Backend: frontend.NewBackend(forcedLevel{r.fake, &r.level}), Keys: r.users, Logger: slog.New(slog.DiscardHandler)}
	config := awscall.Config{Backend: portConfig.Backend, Clock: c}
	for _, f := range change {
		f(&portConfig, &config)
	}
	r.port = cmqhttp.New(portConfig)
	config.Port = r.port.Port()
	r.port.AddProtocol(awscall.New(config, checkingLimits(t, Service())))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	r.serve(listener)
	r.ok("CreateQueue", `{"QueueName":"q"}`)
	return r
}

// checkingLimits makes the test fail if any of its requests has modified the limits, which all requests share.
func checkingLimits(t *testing.T, service *awscall.Service) *awscall.Service {
	var once sync.Once
	create := service.Actions["CreateQueue"]
	run := create.Run
	create.Run = func(c *awscall.Call) error {
		once.Do(func() {
			shared, before := c.Limits(), *c.Limits()
			t.Cleanup(func() { require.Equal(t, before, *shared) })
		})
		return run(c)
	}
	service.Actions = maps.Clone(service.Actions)
	service.Actions["CreateQueue"] = create
	return service
}

// serve makes the port accept connections from listener until the test ends. Later requests of the rig go there.
func (r *rig) serve(listener net.Listener) {
	server, done := r.port.NewHTTPServer(), make(chan struct{})
	go func() {
		server.Serve(listener)
		close(done)
	}()
	r.t.Cleanup(func() {
		server.Close()
		<-done
	})
	r.host = listener.Addr().String()
}

// forcedLevel replaces the feature level, unless level is 0.
type forcedLevel struct {
	frontend.Unguarded
	level *atomic.Uint32
}

func (s forcedLevel) SharedLevel() api.SharedLevel {
	return cmp.Or(api.SharedLevel(s.level.Load()), s.Unguarded.SharedLevel())
}

// request returns a signed request. target is the path with a canonical query, and jsonAction is empty for the Query protocol.
func (r *rig) request(method, target, jsonAction, body string) *http.Request {
	request, err := http.NewRequest(method, r.scheme+"://"+r.host+target, strings.NewReader(body))
	require.NoError(r.t, err)
	request.Header.Set("X-Amz-Date", testDate)
	names, headers := "host;x-amz-date", "host:"+r.host+"\nx-amz-date:"+testDate+"\n"
	if jsonAction != "" {
		request.Header.Set("X-Amz-Target", "AmazonSQS."+jsonAction)
		names, headers = names+";x-amz-target", headers+"x-amz-target:AmazonSQS."+jsonAction+"\n"
	}
	path, query, _ := strings.Cut(target, "?")
	scope := testDate[:8] + "/eu-west-1/sqs/aws4_request"
	canonical := fmt.Sprintf("%s\n%s\n%s\n%s\n%s\n%x", method, path, query, headers, names, sha256.Sum256([]byte(body)))
	key := []byte("AWS4" + frontendtest.Secret)
	for _, text := range append(strings.Split(scope, "/"), fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", testDate, scope, sha256.Sum256([]byte(canonical)))) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		key = mac.Sum(nil)
	}
	request.Header.Set("Authorization", fmt.Sprintf("AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%x", r.user, scope, names, key))
	return request
}

// send checks the headers that every response has, and returns the response with its body.
func (r *rig) send(request *http.Request) (*http.Response, string) {
	r.t.Helper()
	response, err := r.client.Do(request)
	require.NoError(r.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(r.t, err)
	require.Regexp(r.t, uuid, response.Header.Get("x-amzn-RequestId"), string(body))
	require.NotEmpty(r.t, response.Header.Get("Date"))
	return response, string(body)
}

const uuid = `^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`

// ok sends a JSON request that must succeed, and returns the response's body.
func (r *rig) ok(action, format string, args ...any) string {
	r.t.Helper()
	response, body := r.send(r.request("POST", "/", action, fmt.Sprintf(format, args...)))
	require.Equal(r.t, http.StatusOK, response.StatusCode, body)
	require.Equal(r.t, "application/x-amz-json-1.0", response.Header.Get("Content-Type"))
	return body
}

// fails sends a JSON request that must fail with the given status and code, such as "400 MissingParameter". It returns the message.
func (r *rig) fails(want, action, format string, args ...any) string {
	r.t.Helper()
	response, body := r.send(r.request("POST", "/", action, fmt.Sprintf(format, args...)))
	code, _, _ := strings.Cut(strings.TrimPrefix(response.Header.Get("x-amzn-query-error"), "AWS.SimpleQueueService."), ";")
	require.Equal(r.t, want, fmt.Sprint(response.StatusCode, " ", code), "%s %.200s: %s", action, format, body)
	return parse[struct{ Message string }](r.t, body).Message
}

func parse[T any](t *testing.T, text string) (v T) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(text), &v), text)
	return v
}

// receive receives up to ten messages from a queue, with all their attributes.
func (r *rig) receive(queue string) []receivedMessage {
	r.t.Helper()
	return parse[receiveResult](r.t, r.ok("ReceiveMessage", `{"QueueUrl":%q,"MaxNumberOfMessages":10,"AttributeNames":["All"],"MessageAttributeNames":["All"]}`, queue)).Messages
}

// bodies lists the bodies of messages, separated by spaces.
func bodies(messages []receivedMessage) string {
	var list []string
	for _, m := range messages {
		list = append(list, m.Body)
	}
	return strings.Join(list, " ")
}

func (r *rig) attributes(queue string) map[string]string {
	r.t.Helper()
	return parse[struct{ Attributes map[string]string }](r.t, r.ok("GetQueueAttributes", `{"QueueUrl":%q,"AttributeNames":["All"]}`, queue)).Attributes
}

// counts returns the numbers of ready, in-flight and delayed messages.
func (r *rig) counts(queue string) string {
	r.t.Helper()
	all := r.attributes(queue)
	return all["ApproximateNumberOfMessages"] + " " + all["ApproximateNumberOfMessagesNotVisible"] + " " + all["ApproximateNumberOfMessagesDelayed"]
}

// set changes one attribute of a queue.
func (r *rig) set(queue, name, value string) {
	r.t.Helper()
	r.ok("SetQueueAttributes", setOne, queue, name, value)
}

const setOne = `{"QueueUrl":%q,"Attributes":{%q:%q}}`

func redriveTo(queue string, receives int) string {
	return fmt.Sprintf(`{"deadLetterTargetArn":"%s%s","maxReceiveCount":%d}`, arnOf, queue, receives)
}

// outcomes summarizes the response to a batch, such as "a b c:InvalidParameterValue".
func outcomes(t *testing.T, body string) string {
	t.Helper()
	result := parse[struct{ Successful, Failed []failedEntry }](t, body)
	require.True(t, result.Successful != nil && result.Failed != nil, "both lists are present: %s", body)
	var list []string
	for _, e := range append(result.Successful, result.Failed...) {
		list = append(list, cmp.Or(strings.TrimSuffix(e.ID+":"+e.Code, ":"), "?"))
	}
	return strings.Join(list, " ")
}
