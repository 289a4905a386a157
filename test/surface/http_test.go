//go:build integration

package surface

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/test/support/loopback"
	"github.com/opencmq/cmq/test/support/manualclock"
)

// requests has a minimal request for every action. All succeed, except those with the value "wrong".
const requests = `
CreateQueue queueName=new
ListQueue clientRequestId=7
ListQueueLoad limit=1
GetQueueHistory queueName=q points=1
ListAlarm
ListEndpoint
GetQueueAttributes queueName=q arnRegion=eu-west-1 withPostUrl=true
GetQueueAttributes queueName=q settingsOnly=true
GetQueueAttributes queueName=tx
GetQueueAttributes queueName=keyed
SetQueueAttributes queueName=q
SetQueueAttributes queueName=tx
DeleteQueue queueName=q
RewindQueue queueName=q startConsumeTime=1700000000
ClearQueue queueName=q
ListDeadLetterSourceQueues deadLetterQueueName=dead
UnbindDeadLetterQueue queueName=q
QueryQueueRoute queueName=q
SendMessage queueName=q msgBody=x
SendMessage queueName=q msgBody=x msgHeaders={"a":"b"}
SendMessage queueName=q msgBody=x groupId=g
SendMessage queueName=q msgBodyWithAttributes=x msgAttributes=[] msgSystemAttributes={}
SendMessage queueName=q msgBody=x sessionId=7 sessionEpoch=E sessionNumber=1
BatchSendMessage queueName=q msgBody.1=x
BatchSendMessage queueName=q msgBody.1=x msgHeaders=wrong
BatchSendMessage queueName=q msgBody.1=x groupId=g
BatchSendMessage queueName=q msgBody.1=x sessionId=7 sessionEpoch=E sessionNumber=1
ReceiveMessage queueName=dead
BatchReceiveMessage queueName=dead numOfMsg=1
ReceiveMessage queueName=keyed
BatchReceiveMessage queueName=keyed numOfMsg=1
DeleteMessage queueName=q receiptHandle=H
BatchDeleteMessage queueName=q receiptHandle.1=H
BatchDeleteMessage queueName=q receiptHandle.1=wrong
ChangeMessageVisibility queueName=q receiptHandle=H visibilityTimeout=1
ChangeMessageVisibility queueName=q receiptHandle=H visibilityTimeout=0 uncounted=1
ChangeMessageVisibility queueName=q receiptHandle=H visibilityTimeout=1 renewal=1 hold=1 retry=1
ChangeMessageVisibility queueName=q receiptHandle=H handlerError=x
BatchChangeMessageVisibility queueName=q receiptHandle.1=H visibilityTimeout=1
BatchChangeMessageVisibility queueName=q receiptHandle.1=wrong visibilityTimeout=1
DeadLetterMessage queueName=q receiptHandle=H deadLetterError=x
BatchDeadLetterMessage queueName=q receiptHandle.1=H deadLetterError=x
BatchDeadLetterMessage queueName=q receiptHandle.1=wrong
ListPreparedMessages queueName=tx
PeekMessage queueName=dead
PeekMessage queueName=many numOfMsg=1
PeekMessage queueName=many searchWord=x
PeekMessage queueName=many headerName=a headerValue=b
PeekMessage queueName=many jsonPath=a jsonValue=b
PeekMessage queueName=dead msgIds=1,2 originalQueueId=queue-00000002 originalDeadLetterReason=consumer originalDeadLetterError=x
ListDeadLetterGroups queueName=dead
ResendMessage queueName=dead msgId=2 originalQueueId=queue-00000002 msgBody=y msgHeaders={"a":"b"}
ResendMessage queueName=raced msgId=1 originalQueueId=queue-00000002
PeekMessage queueName=raced
ListMessageGroups queueName=blocked
ListMessageGroups queueName=urgent
StartJob queueName=q jobType=redrive jobId=5
StartJob queueName=q jobType=move jobId=5 targetQueueName=dead sourceQueueName=tx messagesPerSecond=9
SetJobState queueName=q jobId=5 state=wrong
ListJob
TraceMessage msgId=P
SetMessageState queueName=blocked msgId=D state=deleted
SetMessageState queueName=blocked msgId=D state=moved targetQueueName=q
SetMessageDelay queueName=later msgId=L delaySeconds=1
SetMessageDelay queueName=later msgId=L cancel=1
ConfirmTransaction queueName=tx msgId.1=P state=1
ConfirmTransaction queueName=tx msgId.1=wrong state=1
OpenSession queueName=q sessionId=8
CreateTopic topicName=new
ListTopic
ListTopic withLoad=1
GetTopicAttributes topicName=tags arnRegion=eu-west-1 withPostUrl=true
GetTopicAttributes topicName=tags settingsOnly=true
GetTopicAttributes topicName=empty
GetTopicAttributes topicName=keys
SetTopicAttributes topicName=tags
DeleteTopic topicName=empty
QueryTopicRoute topicName=tags
PublishMessage topicName=tags msgBody=x
PublishMessage topicName=tags msgBody=x msgHeaders={"a":"b"}
PublishMessage topicName=tags msgBody=x groupId=g
PublishMessage topicName=keys msgBody=x routingKey=a
BatchPublishMessage topicName=tags msgBody.1=x
BatchPublishMessage topicName=tags msgBody.1=x msgHeaders=wrong
BatchPublishMessage topicName=tags msgBody.1=x groupId=g
BatchPublishMessage topicName=keys msgBody.1=x routingKey=a
Subscribe topicName=tags subscriptionName=new protocol=queue endpoint=q
Subscribe topicName=tags subscriptionName=new protocol=queue endpoint=q filterPolicy={"a":[1]}
Subscribe topicName=keys subscriptionName=new protocol=queue endpoint=q bindingKey.1=# startConsumeTime=1699999999
ListSubscriptionByTopic topicName=tags
ListSubscriptionByTopic topicName=tags withLoad=1
GetSubscriptionAttributes topicName=tags subscriptionName=full arnRegion=eu-west-1
GetSubscriptionAttributes topicName=tags subscriptionName=full settingsOnly=true
GetSubscriptionAttributes topicName=tags subscriptionName=other
GetSubscriptionAttributes topicName=keys subscriptionName=all
SetSubscriptionAttributes topicName=tags subscriptionName=full
SetSubscriptionAttributes topicName=keys subscriptionName=all
SetSubscriptionAttributes topicName=keys subscriptionName=all filterPolicy={"a":[1]}
ClearSubscriptionFilterTags topicName=tags subscriptionName=full
Unsubscribe topicName=tags subscriptionName=full
GetSubscriptionHistory topicName=tags subscriptionName=full points=1
ListSubscriptionDelivery topicName=tags subscriptionName=full
TestSubscription topicName=tags subscriptionName=full
PeekSubscriptionMessage topicName=tags subscriptionName=full
PeekSubscriptionMessage topicName=tags subscriptionName=full groupFailed=true
SetSubscriptionMessageState topicName=tags subscriptionName=full msgId=U state=deadLettered
SetSubscriptionMessageState topicName=tags subscriptionName=full failedMessages=count state=ready
SetSubscriptionMessageState topicName=tags subscriptionName=full waitingMessages=count state=deleted publishedBeforeMs=1
RewindSubscription topicName=keys subscriptionName=all startConsumeTime=R
TestFilterPolicy filterPolicy={"a":[1]} msgAttributes={"a":2}
TestFilterPolicy filterPolicy={"a":[1]} filterPolicyScope=MessageBody msgBody={"a":1}
ListSubscriptionByAgent agent=plant instance=7
ReceiveSubscriptionMessage agent=plant subscriptionId=S
DeleteSubscriptionMessage agent=plant subscriptionId=S receiptHandle=A
DeleteSubscriptionMessage agent=plant subscriptionId=S receiptHandle=A delivered=1 answer=x
ChangeSubscriptionMessageVisibility agent=plant subscriptionId=S receiptHandle=A visibilityTimeoutMs=1
`

// before has the setup requests that run before each of the requests.
const before = `
CreateQueue queueName=dead
CreateQueue queueName=q rewindSeconds=600 deadLetterPolicy={"deadLetterQueue":"dead","policy":0,"maxReceiveCount":3}
CreateQueue queueName=tx transaction=1
SendMessage queueName=q msgBody=x
CreateQueue queueName=keyed dedupWindowSeconds=60 dedupByContent=1 dedupPerGroup=1
SendMessage queueName=keyed msgBody=x groupId=g priority=high
CreateQueue queueName=raced
CreateQueue queueName=many
BatchSendMessage queueName=many msgBody.1=x msgBody.2={"a":"b"}
CreateQueue queueName=blocked fifo=1
SendMessage queueName=blocked msgBody=x delaySeconds=60
CreateQueue queueName=later
SendMessage queueName=later msgBody=x delaySeconds=60
CreateQueue queueName=urgent
SendMessage queueName=urgent msgBody=x priority=urgent
CreateTopic topicName=empty fifo=1 dedupByContent=1 dedupPerGroup=1
CreateTopic topicName=tags
CreateTopic topicName=keys filterType=2 rewindSeconds=86400
PublishMessage topicName=keys msgBody=x routingKey=a
Subscribe topicName=keys subscriptionName=all protocol=queue endpoint=q bindingKey.1=#
Subscribe topicName=tags subscriptionName=full protocol=http endpoint=http://127.0.0.1/ agent=plant pushSecret=0123456789abcdef rateLimit=1000 concurrency=9 pacing=fixed deadLetterQueueName=dead
Subscribe topicName=tags subscriptionName=other protocol=http endpoint=http://127.0.0.1/ agent=plant ordered=1 paused=1 filterTag.1=t filterPolicy={"a":[{"exists":false}]}
PublishMessage topicName=tags msgBody=x msgTag.1=t
PublishMessage topicName=tags msgBody=x msgTag.1=t
`

// service is an HTTP server with a backend in memory.
type service struct {
	t     *testing.T
	front *cmqhttp.Server
	c     *client.Client
	now   func() time.Time
	ids   *strings.Replacer // fills in run-time values: E a session's epoch, H a handle, P a prepared message, S a subscription, A a handle of S,
	// D a delayed message, U an undelivered message, R replayStart
}

// replayStart is within a rewind window by the router's clock, which is the real one.
var replayStart = fmt.Sprint(time.Now().Unix())

var keys = frontendtest.OneKey("i", "k", "1")

func newService(t *testing.T) *service { return newServiceFor(t, keys) }

func newServiceFor(t *testing.T, keys auth.Keys) *service {
	now := manualclock.New(time.Unix(1_700_000_000, 0))
	backend := frontendtest.New(t, now)
	c, err := client.New("http://frontend", "i", "k", client.WithClock(now.Now))
	require.NoError(t, err)
	s := &service{t: t, c: c, now: now.Now, ids: strings.NewReplacer(), front: cmqhttp.New(cmqhttp.Config{Backend: frontend.NewBackend(backend), Keys: keys, Clock: now.Now, Logger: slog.New(slog.DiscardHandler)})}
	for line := range strings.Lines(strings.TrimSpace(before)) {
		s.do(strings.Fields(line))
	}
	dead, _, err := backend.QueueAttributes(t.Context(), "1", "dead")
	require.NoError(t, err)
	_, err = backend.Do(t.Context(), dead.Shards[0].Set, api.Request{Shard: dead.Shards[0].ID, Call: &api.Transfer{From: 9,
		IDs: []api.MsgID{1, 2}, Bodies: [][]byte{{0xff}, {'x'}}, Sources: []api.Source{
			{Queue: 9, Enqueued: now.Now(), DequeueCount: 3}, {Queue: 2, Enqueued: now.Now(), DequeueCount: 1, Cause: api.CauseConsumer, Why: "x"},
		}}})
	require.NoError(t, err)
	addRacedDeadLetters(t, backend, now.Now())
	prepared, err := backend.Prepare(t.Context(), "1", "tx", [][]byte{[]byte("x")}, 0, 1)
	require.NoError(t, err)
	in := func(answer, name string) string {
		found := regexp.MustCompile(`"` + name + `":"?([^",}]+)`).FindStringSubmatch(answer)
		require.NotNil(t, found, answer)
		return found[1]
	}
	epoch := in(s.do([]string{"OpenSession", "queueName=q", "sessionId=7"}), "sessionEpoch")
	handle := in(s.do([]string{"ReceiveMessage", "queueName=q"}), "receiptHandle")
	sub := in(s.do([]string{"ListSubscriptionByAgent", "agent=plant", "instance=7"}), "subscriptionId")
	other := in(s.do([]string{"ReceiveSubscriptionMessage", "agent=plant", "subscriptionId=" + sub}), "receiptHandle")
	require.NoError(t, backend.Sample())
	delayed := in(s.do([]string{"PeekMessage", "queueName=blocked", "state=delayed"}), "msgId")
	later := in(s.do([]string{"PeekMessage", "queueName=later", "state=delayed"}), "msgId")
	undelivered := in(s.do([]string{"PeekSubscriptionMessage", "topicName=tags", "subscriptionName=full"}), "msgId")
	s.ids = strings.NewReplacer("=R", "="+replayStart,
		"=D", "="+delayed, "=L", "="+later, "=U", "="+undelivered, "=E", "="+epoch, "=H", "="+handle, "=P", "="+fmt.Sprint(uint64(prepared[0])), "=S", "="+sub, "=A", "="+other)
	return s
}

// addRacedDeadLetters fills the queue "raced" with dead letters of two sources that have the same id and typed attributes. Another request
// removes such a dead letter just before a resend deletes it.
func addRacedDeadLetters(t *testing.T, backend *frontendtest.Backend, now time.Time) {
	shard := backend.KnownQueue("1", "raced").Shards[0]
	attributes := api.MessageAttributes{Typed: []api.TypedAttribute{{Name: "a", Type: "Number", Value: []byte("1")}, {Name: "b", Type: "Binary", Value: []byte{0xff}}}}
	for _, source := range []api.QueueID{2, 3} {
		_, err := backend.Do(t.Context(), shard.Set, api.Request{Shard: shard.ID, Call: &api.Transfer{
			From: source.Shard(0), IDs: []api.MsgID{1}, Bodies: [][]byte{{'x'}}, Attributes: api.ListAttributes([]api.Message{{Attributes: attributes.Pack()}}),
			Sources: []api.Source{{Queue: source, Enqueued: now, DequeueCount: 1}},
		}})
		require.NoError(t, err)
	}
	var removed atomic.Bool
	backend.Answer(func(req api.Request) (*api.Reply, error) {
		if kind := req.Call.Kind(); kind != api.KindDiscard && kind != api.KindDelete || req.Shard != shard.ID || removed.Swap(true) {
			return nil, nil
		}
		_, err := backend.Do(t.Context(), shard.Set, req)
		return nil, err
	})
}

// This type holds an HTTP front end and its address.
type httpFrontend struct {
	*cmqhttp.Server
	addr string
}

func listenHTTP(t *testing.T, backend *frontendtest.Backend, keys auth.Keys) httpFrontend {
	front := cmqhttp.New(cmqhttp.Config{Backend: frontend.NewBackend(backend), Keys: keys, Logger: slog.New(slog.DiscardHandler)})
	l, err := loopback.Listen()
	require.NoError(t, err)
	server := front.NewHTTPServer()
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return httpFrontend{front, l.Addr().String()}
}

var requestID = regexp.MustCompile(`(?i)"requestId":"\d+"`)

// do sends a request, given as an action and its parameters, and returns the response.
func (s *service) do(request []string) string {
	var params []client.Param
	for _, p := range request[1:] {
		name, value, _ := strings.Cut(s.ids.Replace(p), "=")
		params = append(params, client.Param{Name: name, Value: strings.ReplaceAll(value, "%ff", "\xff")})
	}
	_, form := s.c.SignedForm(request[0], params...)
	answer := httptest.NewRecorder()
	s.front.ServeHTTP(answer, httptest.NewRequest("POST", "http://frontend/", strings.NewReader(form)))
	return requestID.ReplaceAllString(answer.Body.String(), `"requestId":"1"`)
}

// TestSurfaceOfHTTP lists the parameters that each action accepts, and the fields of its response. A parameter counts as accepted if
// omitting it, or giving it an invalid value, changes the response.
func TestSurfaceOfHTTP(t *testing.T) {
	t.Parallel()
	var lines []string
	words := literals(t, "../../internal/frontend/cmqhttp")
	for _, n := range slices.Concat(new(api.QueueSettings).Table(), new(api.TopicSettings).Table(), new(api.SubscriptionSettings).Table()) {
		words = append(words, n.Name)
	}
	words = append(words, messageFieldNames()...)
	slices.Sort(words)
	words = slices.Compact(words)
	played := map[string]bool{}
	var untouched *service // a service that rejected a request is unchanged, and can be reused
	ask := func(request []string) string {
		s := untouched
		if s == nil {
			s = newService(t)
		}
		answer := s.do(request)
		untouched = nil
		if strings.HasPrefix(answer, `{"code":4`) {
			untouched = s
		}
		return answer
	}
	for line := range strings.Lines(strings.TrimSpace(requests)) {
		request := strings.Fields(line)
		action := request[0]
		played[action] = true
		usual := ask(request)
		require.Equal(t, strings.Contains(line, "=wrong"), !strings.Contains(usual, `"code":0,`), "%s: %s", line, usual)
		var answer any
		require.NoError(t, json.Unmarshal([]byte(usual), &answer))
		for _, field := range fields(answer, "") {
			of := action
			if slices.Contains([]string{"code number", "message text", "requestId text"}, field) {
				of = "Every action"
			}
			lines = append(lines, of+" gives "+field)
		}
		for i := 1; i < len(request); i++ {
			if ask(slices.Delete(slices.Clone(request), i, i+1)) != usual {
				name, _, _ := strings.Cut(request[i], "=")
				lines = append(lines, action+" takes "+strings.Replace(name, ".1", ".N", 1))
			}
		}
		others := slices.DeleteFunc(slices.Clone(words), func(word string) bool {
			return slices.ContainsFunc(request, func(p string) bool { return strings.HasPrefix(p, word+"=") || strings.HasPrefix(p, word+".") })
		})
		askWith := func(names []string) string { return ask(slices.Concat(request, nonsense(names))) }
		for _, name := range acceptedParameters(others, usual, askWith) {
			// the error for a list where a scalar is expected
			if !strings.Contains(askWith([]string{name}), "(10330)") {
				name += ".N"
			}
			lines = append(lines, action+" takes "+name)
		}
	}
	for a := frontend.CreateQueue; a < frontend.ActionEnd; a++ {
		if !played[a.String()] {
			t.Errorf("%s has no line in requests, so http.txt cannot list it", a)
		}
	}
	const made = "SendMessage takes madeUp"
	assert.Equal(t, []string{made}, undocumented(t, append(lines, made)), "what docs/reference/cmq does not have")
	keep(t, "http.txt", lines)
}

// acceptedParameters returns the names for which askWith does not give the usual response. A request that succeeds needs a new service,
// which is slow. So this function first tries the names that the error message mentions, and bisects only if none of them has an effect.
func acceptedParameters(names []string, usual string, askWith func(names []string) string) []string {
	response := askWith(names)
	if response == usual {
		return nil
	}
	if len(names) <= 1 {
		return slices.Clone(names)
	}
	_, message, _ := strings.Cut(response, `"message":`)
	for _, word := range strings.FieldsFunc(message, func(r rune) bool { return !unicode.IsLetter(r) }) {
		if i := slices.Index(names, word); i >= 0 && askWith([]string{word}) != usual {
			return append(acceptedParameters(slices.Concat(names[:i], names[i+1:]), usual, askWith), word)
		}
	}
	half := len(names) / 2
	return append(acceptedParameters(names[:half], usual, askWith), acceptedParameters(names[half:], usual, askWith)...)
}

// nonsense returns the parameters as lists with invalid values. Scalar parameters reject the list, and list parameters reject the
// values.
func nonsense(names []string) (params []string) {
	for _, name := range names {
		params = append(params, name+".1="+strings.Repeat("~", 100))
	}
	return params
}

var literal = regexp.MustCompile(`"([A-Za-z]\w+)"`)

// literals returns the quoted words in a package's source, which include the names of parameters.
func literals(t *testing.T, dir string) (words []string) {
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(t, err)
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, found := range literal.FindAllSubmatch(source, -1) {
			words = append(words, string(found[1]))
		}
	}
	slices.Sort(words)
	return slices.DeleteFunc(slices.Compact(words), func(word string) bool { return word == "Action" || strings.Contains(word, "_") })
}

// fields lists the fields of a JSON value with their types, as in "list[].name text".
func fields(v any, at string) (lines []string) {
	switch v := v.(type) {
	case map[string]any:
		if strings.HasSuffix(at, ".msgHeaders") { // the sender chooses the names of headers
			return []string{at + " object"}
		}
		for name, value := range v {
			if _, err := strconv.Atoi(name); err == nil {
				name = "ID"
			}
			lines = append(lines, fields(value, strings.TrimPrefix(at+"."+name, "."))...)
		}
		return lines
	case []any:
		for _, value := range v {
			lines = append(lines, fields(value, at+"[]")...)
		}
		return lines
	case string:
		return []string{at + " text"}
	case bool:
		return []string{at + " true or false"}
	case float64:
		return []string{at + " number"}
	}
	return nil
}
