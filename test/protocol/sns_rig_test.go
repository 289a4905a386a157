package protocol

import (
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/awsclient"
)

// snsRig is an SNS client of a server whose account 1 has the topic "t" and the queue "q".
type snsRig struct {
	*server
	key         adminapi.Key // signs the requests, unless it is zero
	region      string
	traceHeader string // sent with each request, if set

	sqs    *sqsRig
	hook   string      // an HTTP endpoint that accepts all messages
	tokens chan string // those of the confirmation messages that hook has received
}

const (
	topics  = "arn:aws:sns:eu-west-1:000000000001:"
	queues  = arnOf
	topicT  = topics + "t"
	anyUUID = "0b7e6c1e-5f0a-4d5e-9d53-2f6f0c1a7b11"

	badParameter = "400 InvalidParameter"
	denied       = "403 AuthorizationError"
	absent       = "404 NotFound"
)

func withSNS(t *testing.T, test func(*testing.T, *snsRig)) {
	onEachDeployment(t, func(s *server) {
		r := &snsRig{server: s, key: s.root, region: "eu-west-1", sqs: newSQSRig(s), tokens: make(chan string, 100)}
		r.hook = s.endpoint(func(_ http.ResponseWriter, request *http.Request) {
			var message struct{ Token string }
			if json.NewDecoder(request.Body).Decode(&message) == nil && message.Token != "" {
				r.tokens <- message.Token
			}
		})
		r.ok("CreateTopic", "Name", "t")
		test(s.t, r)
	})
}

// nextToken returns the token of the next message that asks hook for a confirmation, or that tells it about an Unsubscribe.
func (r *snsRig) nextToken() string {
	r.t.Helper()
	r.awaitIdle()
	select {
	case token := <-r.tokens:
		return token
	case <-time.After(time.Minute):
		r.t.Fatal("the endpoint has received no token")
		return ""
	}
}

// snsResponse has the members of all responses that the tests read.
type snsResponse struct {
	status int
	text   string
	Error  struct{ Code, Message string }
	Result struct {
		TopicARN        string `xml:"TopicArn"`
		SubscriptionARN string `xml:"SubscriptionArn"`
		MessageID       string `xml:"MessageId"`
		SequenceNumber  string
		NextToken       string
		Topics          []string `xml:"Topics>member>TopicArn"`
		Tags            []tag    `xml:"Tags>member"`
		Attributes      []struct {
			Key   string `xml:"key"`
			Value string `xml:"value"`
		} `xml:"Attributes>entry"`
		Subscriptions []struct {
			ARN                       string `xml:"SubscriptionArn"`
			TopicARN                  string `xml:"TopicArn"`
			Owner, Protocol, Endpoint string
		} `xml:"Subscriptions>member"`
		Successful []batchOutcome `xml:"Successful>member"`
		Failed     []batchOutcome `xml:"Failed>member"`
	} `xml:",any"`
	Metadata  struct{} `xml:"ResponseMetadata"`
	RequestID string   `xml:"RequestId"`
}

type tag struct{ Key, Value string }

type batchOutcome struct {
	ID                   string `xml:"Id"`
	MessageID            string `xml:"MessageId"`
	SequenceNumber, Code string
	SenderFault          bool
}

// post sends a request to a service. parameters are names and values in turn.
func (r *snsRig) post(service, action string, parameters ...string) *snsResponse {
	r.t.Helper()
	aws := awsclient.Client{
		Addr: r.host, Host: r.host, Region: r.region, KeyID: r.key.ID, Secret: r.key.Secret, Now: time.Now,
	}
	if r.traceHeader != "" {
		aws.Header = http.Header{"X-Amzn-Trace-Id": {r.traceHeader}}
	}
	form := awsclient.Form(action, append([]string{"Version", "2010-03-31"}, parameters...)...)
	request, err := aws.NewRequest(r.t.Context(), service, form)
	require.NoError(r.t, err)
	return r.send(request)
}

// get opens a link, as a browser does.
func (r *snsRig) get(path string) *snsResponse {
	r.t.Helper()
	request, err := http.NewRequest(http.MethodGet, "http://"+r.host+path, nil)
	require.NoError(r.t, err)
	request.Header.Set("Accept", "text/html")
	return r.send(request)
}

func (r *snsRig) send(request *http.Request) *snsResponse {
	r.t.Helper()
	reply, err := r.client.Do(request)
	require.NoError(r.t, err)
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	require.NoError(r.t, err)
	parsed := &snsResponse{status: reply.StatusCode, text: string(body)}
	if reply.Header.Get("Content-Type") == "text/xml" {
		require.NoError(r.t, xml.Unmarshal(body, parsed), parsed.text)
	}
	return parsed
}

// outcome returns the status and the error code, such as "404 NotFound" or "200".
func (p *snsResponse) outcome() string {
	return strings.TrimSpace(fmt.Sprint(p.status, " ", p.Error.Code))
}

func (p *snsResponse) attributes() map[string]string {
	all := make(map[string]string)
	for _, entry := range p.Result.Attributes {
		all[entry.Key] = entry.Value
	}
	return all
}

// ok sends a request that must succeed.
func (r *snsRig) ok(action string, parameters ...string) *snsResponse {
	r.t.Helper()
	p := r.post("sns", action, parameters...)
	require.Equal(r.t, "200", p.outcome(), p.text)
	return p
}

// fails sends a request that must have the given outcome, and returns the error's message.
func (r *snsRig) fails(want, action string, parameters ...string) string {
	r.t.Helper()
	p := r.post("sns", action, parameters...)
	require.Equal(r.t, want, p.outcome(), "%s %.200q: %s", action, parameters, p.text)
	return p.Error.Message
}

// withAttributes appends the parameters for attributes, which are names and values in turn.
func withAttributes(parameters []string, attributes ...string) []string {
	for i := 0; i < len(attributes); i += 2 {
		entry := fmt.Sprintf("Attributes.entry.%d.", i/2+1)
		parameters = append(parameters, entry+"key", attributes[i], entry+"value", attributes[i+1])
	}
	return parameters
}

func named(name string, attributes ...string) []string {
	return withAttributes([]string{"Name", name}, attributes...)
}

// to returns the parameters of Subscribe.
func to(topic, protocol, endpoint string, attributes ...string) []string {
	return withAttributes([]string{"TopicArn", topic, "Protocol", protocol, "Endpoint", endpoint, "ReturnSubscriptionArn", "true"}, attributes...)
}

func (r *snsRig) subscribe(topic, protocol, endpoint string, attributes ...string) string {
	r.t.Helper()
	return r.ok("Subscribe", to(topic, protocol, endpoint, attributes...)...).Result.SubscriptionARN
}

func (r *snsRig) topic(arn string) map[string]string {
	r.t.Helper()
	return r.ok("GetTopicAttributes", "TopicArn", arn).attributes()
}

func (r *snsRig) subscription(arn string) map[string]string {
	r.t.Helper()
	return r.ok("GetSubscriptionAttributes", "SubscriptionArn", arn).attributes()
}

// setting returns the parameters that set an attribute of a topic or a subscription.
func setting(arn, name, value string) []string {
	return []string{"TopicArn", arn, "SubscriptionArn", arn, "AttributeName", name, "AttributeValue", value}
}

func (r *snsRig) createQueue(name string) {
	r.t.Helper()
	parameters := []string{"QueueName", name}
	if api.HasFIFOSuffix(name) {
		parameters = append(parameters, "Attribute.1.Name", "FifoQueue", "Attribute.1.Value", "true")
	}
	p := r.post("sqs", "CreateQueue", parameters...)
	require.Equal(r.t, "200", p.outcome(), p.text)
}

// receive returns the n messages that have been delivered to a queue.
func (r *snsRig) receive(queue string, n int) []receivedMessage {
	r.t.Helper()
	r.awaitIdle()
	messages := r.sqs.receive(queue)
	require.Len(r.t, messages, n)
	return messages
}

// listedARN returns what lists show as the ARN of the only subscription.
func (r *snsRig) listedARN() string {
	listed := r.ok("ListSubscriptions").Result.Subscriptions
	require.Len(r.t, listed, 1)
	return listed[0].ARN
}
