//go:build integration

package surface

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/test/support/awsclient"
)

// awsServer is a server in memory, and the lines that its responses have shown so far.
type awsServer struct {
	t      *testing.T
	client awsclient.Client
	lines  []string
}

// awsAttributes lists the attributes of queues, topics, subscriptions and messages, and the protocols of subscriptions.
func awsAttributes(t *testing.T) []string {
	server := cmqtest.Start(t)
	s := &awsServer{t: t, client: awsclient.Client{
		Addr: strings.TrimPrefix(server.Endpoint(), "http://"), KeyID: server.SecretID(), Secret: server.SecretKey(), Now: server.Now,
	}}
	s.queues()
	s.messages()
	s.topics()
	s.subscriptions()
	return s.lines
}

// try sends a request for an action such as "SQS CreateQueue".
func (s *awsServer) try(action string, params ...string) awsclient.Response {
	service, name, _ := strings.Cut(action, " ")
	response, err := s.client.Call(s.t.Context(), strings.ToLower(service), name, params...)
	require.NoError(s.t, err)
	return response
}

func (s *awsServer) call(action string, params ...string) awsclient.Response {
	response := s.try(action, params...)
	require.False(s.t, response.Refused(), "programs rely on %s %v, which now fails: %v", action, params, response)
	return response
}

// set sends a request that must accept the attributes, and lists them.
func (s *awsServer) set(action string, attributes awsclient.Attributes, params ...string) awsclient.Response {
	s.list(action+" takes", attributes)
	if strings.HasPrefix(action, "SQS") {
		return s.call(action, attributes.ForSQS(params...)...)
	}
	return s.call(action, attributes.ForSNS(params...)...)
}

// setEach is like set for the actions of SNS that change one attribute.
func (s *awsServer) setEach(action string, attributes awsclient.Attributes, params ...string) {
	s.list(action+" takes", attributes)
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		s.call(action, append(slices.Clip(params), "AttributeName", name, "AttributeValue", attributes[name])...)
	}
}

// get lists the attributes below a path of a response, which must include the given attributes.
func (s *awsServer) get(action, path string, want awsclient.Attributes, params ...string) {
	got := awsclient.Attributes{}
	for at, value := range s.call(action, params...) {
		if name, is := strings.CutPrefix(at, path); is {
			got[name] = value
		}
	}
	assert.Subset(s.t, got, want, action)
	s.list(action+" gives", got)
}

// list adds a line for each attribute, and for each member of the JSON values that the server interprets field by field.
func (s *awsServer) list(prefix string, attributes awsclient.Attributes) {
	for name, value := range attributes {
		s.lines = append(s.lines, prefix+" attribute "+name)
		if strings.HasPrefix(name, "Redrive") || strings.HasSuffix(name, "DeliveryPolicy") {
			var decoded any
			require.NoError(s.t, json.Unmarshal([]byte(value), &decoded), name)
			s.lines = append(s.lines, prefixed(prefix+" attribute ", fields(decoded, name))...)
		}
	}
}

// requireExamples fails if an action knows an attribute that has no line yet. It tries each word in the source of the action's package, with an
// invalid value. The action knows the word unless it responds as it does to a word that does not exist.
func (s *awsServer) requireExamples(action string, params func(name string) []string, refused ...string) {
	const unknown = "MadeUp"
	usual := fmt.Sprint(s.try(action, params(unknown)...))
	for _, word := range literals(s.t, "../../internal/frontend/"+strings.ToLower(action[:3])) {
		if slices.Contains(refused, word) || slices.Contains(s.lines, action+" takes attribute "+word) {
			continue
		}
		assert.Equal(s.t, strings.ReplaceAll(usual, unknown, word), fmt.Sprint(s.try(action, params(word)...)),
			"%s has the attribute %s. Add an example to test/support/awsclient/attributes.go", action, word)
	}
}

func (s *awsServer) queues() {
	s.call("SQS CreateQueue", "QueueName", "dead")
	for name, attributes := range map[string]awsclient.Attributes{"q": awsclient.QueueAttributes("dead"), "q.fifo": awsclient.FIFOQueueAttributes()} {
		s.set("SQS CreateQueue", attributes, "QueueName", name)
		s.get("SQS GetQueueAttributes", "Attribute.", attributes, "QueueUrl", name, "AttributeName.1", "All")
		s.set("SQS SetQueueAttributes", attributes, "QueueUrl", name)
	}
	s.requireExamples("SQS SetQueueAttributes", func(name string) []string { return awsclient.Attributes{name: "~"}.ForSQS("QueueUrl", "q.fifo") })
}

// messages receives a dead letter of a FIFO queue, which has all system attributes.
func (s *awsServer) messages() {
	s.call("SQS CreateQueue", awsclient.FIFOQueueAttributes().ForSQS("QueueName", "dead.fifo")...)
	redrive := fmt.Sprintf(`{"deadLetterTargetArn":%q,"maxReceiveCount":1}`, awsclient.ARN("sqs", "dead.fifo"))
	s.call("SQS SetQueueAttributes", awsclient.Attributes{"RedrivePolicy": redrive}.ForSQS("QueueUrl", "q.fifo")...)
	const trace = "MessageSystemAttribute.1."
	s.call("SQS SendMessage", "QueueUrl", "q.fifo", "MessageBody", "x", "MessageGroupId", "g",
		trace+"Name", "AWSTraceHeader", trace+"Value.DataType", "String", trace+"Value.StringValue", "Root=1-5759e988-bd862e3fe1be46a994272793")
	handle := s.call("SQS ReceiveMessage", "QueueUrl", "q.fifo")["Message.ReceiptHandle"]
	s.call("SQS ChangeMessageVisibility", "QueueUrl", "q.fifo", "ReceiptHandle", handle, "VisibilityTimeout", "0")
	s.get("SQS ReceiveMessage", "Message.Attribute.", awsclient.Attributes{"MessageGroupId": "g"},
		"QueueUrl", "dead.fifo", "AttributeName.1", "All", "WaitTimeSeconds", "20")
}

func (s *awsServer) topics() {
	for name, attributes := range map[string]awsclient.Attributes{"t": awsclient.TopicAttributes(), "t.fifo": awsclient.FIFOTopicAttributes()} {
		arn := s.set("SNS CreateTopic", attributes, "Name", name)["TopicArn"]
		s.get("SNS GetTopicAttributes", "Attributes.entry.", attributes, "TopicArn", arn)
		delete(attributes, "FifoTopic")
		s.setEach("SNS SetTopicAttributes", attributes, "TopicArn", arn)
	}
	s.setEach("SNS SetTopicAttributes", awsclient.Attributes{"ArchivePolicy": "{}"}, "TopicArn", awsclient.ARN("sns", "t.fifo"))
	s.requireExamples("SNS SetTopicAttributes", func(name string) []string {
		return []string{"TopicArn", awsclient.ARN("sns", "t.fifo"), "AttributeName", name, "AttributeValue", "~"}
	}, "FifoTopic")
}

func (s *awsServer) subscriptions() {
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})) // gets the requests for confirmation
	defer hook.Close()
	var arn string
	for protocol, endpoint := range map[string]string{
		"sqs": awsclient.ARN("sqs", "q"), "http": hook.URL, "https": "https://" + hook.Listener.Addr().String(),
		"email": "a@example.com", "email-json": "a@example.com", "sms": "+15555550100",
	} {
		attributes := awsclient.Attributes{}
		if protocol == "http" {
			attributes = awsclient.SubscriptionAttributes("dead")
			attributes["CmqSigningCertHost"] = "sns.us-east-1.amazonaws.com" // older releases, which test/golden runs, lack it
		}
		arn = s.set("SNS Subscribe", attributes,
			"TopicArn", awsclient.ARN("sns", "t"), "Protocol", protocol, "Endpoint", endpoint, "ReturnSubscriptionArn", "true")["SubscriptionArn"]
		s.lines = append(s.lines, "SNS Subscribe takes protocol "+protocol)
		s.get("SNS GetSubscriptionAttributes", "Attributes.entry.", attributes, "SubscriptionArn", arn)
		s.setEach("SNS SetSubscriptionAttributes", attributes, "SubscriptionArn", arn)
	}
	s.replays()
	s.requireExamples("SNS SetSubscriptionAttributes", func(name string) []string {
		return []string{"SubscriptionArn", arn, "AttributeName", name, "AttributeValue", "~"}
	}, "SubscriptionRoleArn")
}

// replays has its own examples, because older releases, which test/golden runs, refuse these attributes.
func (s *awsServer) replays() {
	archive := awsclient.Attributes{"ArchivePolicy": `{"MessageRetentionPeriod":"1"}`}
	topic := s.set("SNS CreateTopic", archive, "Name", "archived")["TopicArn"]
	s.get("SNS GetTopicAttributes", "Attributes.entry.", archive, "TopicArn", topic)
	start := s.client.Now().Add(-time.Hour).UTC().Format(time.RFC3339)
	replay := awsclient.Attributes{"ReplayPolicy": `{"PointType":"Timestamp","StartingPoint":"` + start + `"}`}
	arn := s.set("SNS Subscribe", replay, "TopicArn", topic, "Protocol", "sqs", "Endpoint", awsclient.ARN("sqs", "q"))["SubscriptionArn"]
	s.get("SNS GetSubscriptionAttributes", "Attributes.entry.", replay, "SubscriptionArn", arn)
	s.setEach("SNS SetSubscriptionAttributes", replay, "SubscriptionArn", arn)

	late := awsclient.ARN("sns", "t") // it gets its archive after the start of the replay
	s.setEach("SNS SetTopicAttributes", archive, "TopicArn", late)
	s.set("SQS CreateQueue", nil, "QueueName", "late")
	subscribed := s.set("SNS Subscribe", replay, "TopicArn", late,
		"Protocol", "sqs", "Endpoint", awsclient.ARN("sqs", "late"))
	s.get("SNS GetSubscriptionAttributes", "Attributes.entry.", replay, "SubscriptionArn", subscribed["SubscriptionArn"])
}
