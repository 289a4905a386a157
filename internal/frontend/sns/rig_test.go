package sns

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/internal/frontend/sqs"
	"github.com/opencmq/cmq/internal/iam/quota"
	"github.com/opencmq/cmq/test/awsclient"
	"github.com/opencmq/cmq/test/manualclock"
)

// rig is the client port of a node, with an in-memory backend and a manual clock. Its account 1 has the topic "t" and the queue "q".
type rig struct {
	t      *testing.T
	clock  *manualclock.Clock
	fake   *frontendtest.Backend
	users  *frontendtest.Users
	quotas *quota.Limiter
	audit  *frontend.AuditBuffer
	base   string
	client *http.Client
	level  atomic.Uint32 // replaces the feature level that the front end sees, unless it is 0

	afterRead atomic.Pointer[func()] // see observed
}

const (
	topics  = "arn:aws:sns:eu-west-1:000000000001:"
	queues  = "arn:aws:sqs:eu-west-1:000000000001:"
	topicT  = topics + "t"
	hook    = "https://example.com/hook" // no test delivers to it
	anyUUID = "0b7e6c1e-5f0a-4d5e-9d53-2f6f0c1a7b11"

	badParameter = "400 InvalidParameter"
	denied       = "403 AuthorizationError"
	absent       = "404 NotFound"
)

func newRig(t *testing.T, limits ...func(*api.Limits)) *rig {
	c := manualclock.New(time.Unix(1700000000, 0))
	r := &rig{
		t: t, clock: c, fake: frontendtest.New(t, c, limits...), users: new(frontendtest.Users), quotas: quota.NewLimiter(c), audit: new(frontend.AuditBuffer),
		client: &http.Client{Transport: new(http.Transport)},
	}
	r.users.Grant("1", "1")
	backend := frontend.NewBackend(forcedLevel{observed{r.fake, &r.afterRead}, &r.level})
	port := cmqhttp.New(cmqhttp.Config{Backend: backend, Keys: r.users, Quotas: r.quotas, Audit: r.audit, Logger: slog.New(slog.DiscardHandler)})
	service := Service(Config{CheckURL: refuseInternalHosts})
	port.AddProtocol(awscall.New(awscall.Config{Port: port.Port(), Backend: backend, Clock: c}, sqs.Service(), service))

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server, done := port.NewHTTPServer(), make(chan struct{})
	go func() {
		server.Serve(listener)
		close(done)
	}()
	t.Cleanup(func() {
		server.Close()
		<-done
	})
	r.base = "http://" + listener.Addr().String()
	r.ok("CreateTopic", "Name", "t")
	r.createQueue("q")
	return r
}

func refuseInternalHosts(url string) error {
	if strings.Contains(url, ".internal") {
		return errors.New("internal host")
	}
	return nil
}

// forcedLevel replaces the feature level, unless level is 0.
type forcedLevel struct {
	frontend.Unguarded
	level *atomic.Uint32
}

func (s forcedLevel) SharedLevel() api.SharedLevel {
	return cmp.Or(api.SharedLevel(s.level.Load()), s.Unguarded.SharedLevel())
}

// SigningKey is needed only for the names of subscriptions. Generating a real key would take most of the time of a test.
func (forcedLevel) SigningKey(context.Context) (*api.SigningKey, error) {
	return &api.SigningKey{PrivateKey: "private"}, nil
}

// response has the members of all responses that the tests read.
type response struct {
	status int
	text   string
	Error  struct{ Code, Message string }
	Result struct {
		TopicARN        string `xml:"TopicArn"`
		SubscriptionARN string `xml:"SubscriptionArn"`
		Attributes      []struct {
			Key   string `xml:"key"`
			Value string `xml:"value"`
		} `xml:"Attributes>entry"`
		Subscriptions []struct {
			ARN                       string `xml:"SubscriptionArn"`
			TopicARN                  string `xml:"TopicArn"`
			Owner, Protocol, Endpoint string
		} `xml:"Subscriptions>member"`
	} `xml:",any"`
	Metadata  struct{} `xml:"ResponseMetadata"`
	RequestID string   `xml:"RequestId"`
}

// post sends a request to a service. parameters are names and values in turn.
func (r *rig) post(service, action string, parameters ...string) *response {
	r.t.Helper()
	addr := strings.TrimPrefix(r.base, "http://")
	aws := awsclient.Client{Addr: addr, Host: addr, KeyID: "1", Secret: frontendtest.Secret, Now: r.clock.Now}
	form := awsclient.Form(action, append([]string{"Version", "2010-03-31"}, parameters...)...)
	request, err := aws.NewRequest(r.t.Context(), service, form)
	require.NoError(r.t, err)
	return r.send(request)
}

// get opens a link, as a browser does.
func (r *rig) get(path string) *response {
	r.t.Helper()
	request, err := http.NewRequest(http.MethodGet, r.base+path, nil)
	require.NoError(r.t, err)
	request.Header.Set("Accept", "text/html")
	return r.send(request)
}

func (r *rig) send(request *http.Request) *response {
	r.t.Helper()
	reply, err := r.client.Do(request)
	require.NoError(r.t, err)
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	require.NoError(r.t, err)
	parsed := &response{status: reply.StatusCode, text: string(body)}
	if reply.Header.Get("Content-Type") == "text/xml" {
		require.NoError(r.t, xml.Unmarshal(body, parsed), parsed.text)
	}
	return parsed
}

// outcome returns the status and the error code, such as "404 NotFound" or "200".
func (p *response) outcome() string {
	return strings.TrimSpace(fmt.Sprint(p.status, " ", p.Error.Code))
}

func (p *response) attributes() map[string]string {
	all := make(map[string]string)
	for _, entry := range p.Result.Attributes {
		all[entry.Key] = entry.Value
	}
	return all
}

// ok sends a request that must succeed.
func (r *rig) ok(action string, parameters ...string) *response {
	r.t.Helper()
	p := r.post("sns", action, parameters...)
	require.Equal(r.t, "200", p.outcome(), p.text)
	return p
}

// fails sends a request that must have the given outcome, and returns the error's message.
func (r *rig) fails(want, action string, parameters ...string) string {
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

// message returns the parameters of Publish for the topic "t".
func message(text string, more ...string) []string {
	return append([]string{"TopicArn", topicT, "Message", text}, more...)
}

// to returns the parameters of Subscribe.
func to(topic, protocol, endpoint string, attributes ...string) []string {
	return withAttributes([]string{"TopicArn", topic, "Protocol", protocol, "Endpoint", endpoint, "ReturnSubscriptionArn", "true"}, attributes...)
}

func (r *rig) subscribe(topic, protocol, endpoint string, attributes ...string) string {
	r.t.Helper()
	return r.ok("Subscribe", to(topic, protocol, endpoint, attributes...)...).Result.SubscriptionARN
}

func (r *rig) subscription(arn string) map[string]string {
	r.t.Helper()
	return r.ok("GetSubscriptionAttributes", "SubscriptionArn", arn).attributes()
}

// setting returns the parameters that set an attribute of a topic or a subscription.
func setting(arn, name, value string) []string {
	return []string{"TopicArn", arn, "SubscriptionArn", arn, "AttributeName", name, "AttributeValue", value}
}

// stored returns the subscription of the topic "t" with this endpoint, as the metadata has it.
func (r *rig) stored(protocol, endpoint string) *api.Subscription {
	r.t.Helper()
	_, all, err := r.fake.ListSubscriptions(r.t.Context(), "1", "t", "", 0, math.MaxInt)
	require.NoError(r.t, err)
	at := slices.IndexFunc(all, endpointOfRequest(protocol, endpoint).IsOf)
	require.GreaterOrEqual(r.t, at, 0, "no subscription has the endpoint")
	return all[at]
}

func (r *rig) createQueue(name string) {
	r.t.Helper()
	parameters := []string{"QueueName", name}
	if api.HasFIFOSuffix(name) {
		parameters = append(parameters, "Attribute.1.Name", "FifoQueue", "Attribute.1.Value", "true")
	}
	p := r.post("sqs", "CreateQueue", parameters...)
	require.Equal(r.t, "200", p.outcome(), p.text)
}
