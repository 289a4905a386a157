package messages

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

const newsARN = "arn:aws:sns:us-east-1:000000000001:news"

// snsTopic is the topic "news" in a cluster of three nodes, whose subscriptions are created as the SNS front end creates them.
type snsTopic struct{ *nodetest.Cluster }

func startSNSTopic(t *testing.T, settings api.TopicSettings, change ...nodetest.Option) snsTopic {
	c := snsTopic{nodetest.Launch(t, 3, change...)}
	c.AwaitReady()
	require.Eventually(t, func() bool {
		l, ok, err := c.Node(1).Upgrade.Finalize(nodetest.Context(t))
		return err == nil && ok && len(l.Behind) == 0
	}, time.Minute, 10*time.Millisecond)
	settings.MaxMsgSize = new(int64(1 << 20))
	_, err := c.Node(1).Router.CreateTopic(nodetest.Context(t), "1", "news", settings)
	require.NoError(t, err)
	return c
}

func (c snsTopic) createQueue(name string, settings api.QueueSettings) {
	_, err := c.Node(1).Router.CreateQueue(nodetest.Context(c.T), "1", name, settings)
	require.NoError(c.T, err)
}

func (c snsTopic) subscribe(name string, format api.Format, s api.SubscriptionSettings) {
	s.Format, s.SNS.Identity = &format, &api.SNSIdentity{UUID: "secret-" + name, TopicARN: newsARN, BaseURL: "http://cmq.example"}
	_, err := c.Node(1).Router.Subscribe(nodetest.Context(c.T), "1", "news", name, s)
	require.NoError(c.T, err)
}

// subscribeQueue creates a queue with a maximum message size of 1 KiB, its dead-letter queue NAME-dead, and its subscription.
func (c snsTopic) subscribeQueue(name string, format api.Format) {
	c.createQueue(name, api.QueueSettings{MaxMsgSize: new(int64(1024))})
	c.createQueue(name+"-dead", api.QueueSettings{})
	s := toQueue(name)
	s.DeadLetter = new(name + "-dead")
	c.subscribe(name, format, s)
}

func (c snsTopic) publish(body string, attributes api.MessageAttributes) *api.Reply {
	attributes.Sender = "1"
	call := &api.Publish{Bodies: [][]byte{[]byte(body)}, Attributes: []api.PackedAttributes{attributes.Pack()}, AllowUnmatched: true}
	reply, err := api.Await(nodetest.Context(c.T), func(done func(*api.Reply, error)) api.Pending {
		return c.Node(1).Router.Start("", "1", "news", call, done)
	})
	require.NoError(c.T, err)
	return reply
}

// next receives and deletes a queue's next message.
func (c snsTopic) next(queue string) api.Message {
	c.T.Helper()
	got, err := c.Node(1).Calls().Receive(nodetest.Context(c.T), "1", queue, 1, new(10*time.Second), 0)
	require.NoError(c.T, err)
	require.Len(c.T, got, 1, queue)
	_, err = c.Node(1).Calls().Delete(nodetest.Context(c.T), "1", queue, api.HandlesOf(got))
	require.NoError(c.T, err)
	return got[0]
}

// snsEnvelope has the members of an envelope that these tests read.
type snsEnvelope struct {
	Type, MessageID, Message, Token, Signature, SequenceNumber, UnsubscribeURL string
	MessageAttributes                                                          map[string]any
}

func envelopeOf(t testing.TB, body []byte) (e snsEnvelope) {
	t.Helper()
	require.NoError(t, json.Unmarshal(body, &e))
	return e
}

func textAttributes(n int) (list []api.TypedAttribute) {
	for i := range n {
		list = append(list, api.TypedAttribute{Name: fmt.Sprintf("a%02d", i), Type: "String", Value: []byte("v")})
	}
	return list
}

func TestSNSDeliveryToQueues(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{}, func(o *node.Options) { o.PublicURL = "https://public.example" })
		c.subscribeQueue("one", api.FormatSNS)
		c.subscribeQueue("two", api.FormatSNS)
		c.subscribeQueue("raw", api.FormatSNSRaw)

		text := strings.Repeat("x", 1024) // the envelope does not count against the maximum size
		id := c.publish(`{"default":"d","sqs":"`+text+`"}`, api.MessageAttributes{
			Structure: api.JSONStructure, Typed: textAttributes(10), GroupID: "g",
		}).IDs[0]
		for _, queue := range []string{"one", "two"} {
			m := c.next(queue)
			e := envelopeOf(t, m.Body)
			require.Equal(t, []string{id.TopicUUID(c.Node(1).Router.IDSalts().Of(id)), text}, []string{e.MessageID, e.Message})
			require.Equal(t, "https://public.example/?Action=Unsubscribe&SubscriptionArn="+newsARN+":secret-"+queue, e.UnsubscribeURL)
			require.NotEmpty(t, e.Signature)
			require.Len(t, e.MessageAttributes, 10)
			got := m.Attributes.Unpack()
			require.NotEmpty(t, got.Copy)
			require.Equal(t, api.MessageAttributes{Sender: "1", GroupID: "g", Copy: got.Copy}, got)
		}
		m := c.next("raw")
		require.Equal(t, text, string(m.Body))
		require.Equal(t, textAttributes(10), m.Attributes.Unpack().Typed)

		c.publish("many attributes", api.MessageAttributes{Typed: textAttributes(11)})
		require.Equal(t, "many attributes", envelopeOf(t, c.next("one").Body).Message)
		require.Equal(t, "the message has 11 attributes; raw delivery to a queue allows 10", c.next("raw-dead").Source.Why)

		c.publish(text+"x", api.MessageAttributes{})
		require.Equal(t, text+"x", envelopeOf(t, c.next("one-dead").Body).Message)
		require.Equal(t, text+"x", string(c.next("raw-dead").Body))

		quotes := strings.Repeat(`"`, 600<<10)
		c.publish(quotes, api.MessageAttributes{})
		require.Contains(t, c.next("one-dead").Source.Why, "the envelope of the message has")

		require.NoError(t, c.Node(1).Router.DeleteQueue(nodetest.Context(t), "1", "one"))
		c.publish("late", api.MessageAttributes{})
		m = c.next("one-dead")
		require.Equal(t, []string{"late", "the destination queue does not exist"}, []string{envelopeOf(t, m.Body).Message, m.Source.Why})
		require.Equal(t, "late", string(c.next("raw").Body), "the refused messages do not block the queue")
	})
}

func TestSNSDeliveryFromAFIFOTopic(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{Groups: api.TopicGroupSettings{FIFO: new(true)}})
		c.createQueue("ordered", api.QueueSettings{Groups: api.GroupSettings{FIFO: new(true)}})
		c.subscribe("ordered", api.FormatSNS, toQueue("ordered"))
		c.subscribeQueue("standard", api.FormatSNSRaw)
		keys := api.MessageKeys{GroupID: "g", DedupID: "d"}
		number := c.publish("m", api.MessageAttributes{MessageKeys: keys}).Sequences[0]
		m := c.next("ordered")
		e := envelopeOf(t, m.Body)
		require.Equal(t, keys, m.Attributes.Keys())
		require.Equal(t, []string{"m", fmt.Sprintf("1%020d", number), ""}, []string{e.Message, e.SequenceNumber, e.Signature})
		require.Zero(t, c.next("standard").Attributes.Keys())
	})
}

func TestSNSConfirmation(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{}, nodetest.AllowLoopback)
		url, requests := fixture.NewEndpoint(t, func(string) int { return http.StatusOK })
		setState := func(state api.ConfirmationState, token string) {
			settings := api.SubscriptionSettings{SNS: api.SNSSubscriptionSettings{Confirmation: &api.Confirmation{State: state, Token: token}}}
			require.NoError(t, c.Node(1).Router.SetSubscriptionAttributes(nodetest.Context(t), "1", "news", "web", settings))
			awaitTasksDone(nodetest.Context(t), c.Cluster, 1)
		}
		s := fixture.ToHTTP(url)
		s.SNS.Confirmation = &api.Confirmation{State: api.PendingConfirmation, Token: "first"}
		c.subscribe("web", api.FormatSNSRaw, s)
		r := fixture.NextRequest(t, requests)
		require.Equal(t, []string{"SubscriptionConfirmation", "first"}, []string{r.Get("x-amz-sns-message-type"), envelopeOf(t, r.Body).Token})
		require.NotContains(t, fmt.Sprint(r.Header, string(r.Body)), "secret-web")
		c.publish("too early", api.MessageAttributes{})
		trial, err := c.Node(1).Router.TestSubscription(nodetest.Context(t), "1", "news", "web", []byte("test"))
		require.NoError(t, err)
		require.Equal(t, "unconfirmed", trial.Reason)

		setState(api.PendingConfirmation, "second")
		require.Equal(t, "second", envelopeOf(t, fixture.NextRequest(t, requests).Body).Token)

		setState(api.Confirmed, "second")
		id := c.publish("hello", api.MessageAttributes{}).IDs[0]
		r = fixture.NextRequest(t, requests)
		require.Equal(t, "hello", string(r.Body))
		require.Equal(t, http.Header{
			"Content-Length": {"5"}, "Content-Type": {"text/plain; charset=UTF-8"}, "User-Agent": {"Amazon Simple Notification Service Agent"},
			"X-Amz-Sns-Message-Type": {"Notification"}, "X-Amz-Sns-Message-Id": {id.TopicUUID(c.Node(1).Router.IDSalts().Of(id))}, "X-Amz-Sns-Rawdelivery": {"true"},
			"X-Amz-Sns-Topic-Arn": {newsARN}, "X-Amz-Sns-Subscription-Arn": {newsARN + ":secret-web"},
		}, r.Header)

		trial, err = c.Node(1).Router.TestSubscription(nodetest.Context(t), "1", "news", "web", []byte("test"))
		require.NoError(t, err)
		require.Equal(t, "test", string(fixture.NextRequest(t, requests).Body))
		require.NotContains(t, trial.Sent, "secret-web")

		setState(api.Unsubscribed, "third")
		e := envelopeOf(t, fixture.NextRequest(t, requests).Body)
		require.Equal(t, []string{"UnsubscribeConfirmation", "third"}, []string{e.Type, e.Token})
	})
}

func TestSNSConfirmationHasTheChosenContentTypeAndCertificateHost(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{}, nodetest.AllowLoopback)
		url, requests := fixture.NewEndpoint(t, func(string) int { return http.StatusOK })
		s := fixture.ToHTTP(url)
		s.SNS.Confirmation = &api.Confirmation{State: api.PendingConfirmation, Token: "token"}
		s.SNS.Delivery = &api.DeliveryPolicy{ContentType: "application/json"}
		s.SNS.Stored = &api.MapChange{Set: api.NewTextMap(map[string]string{"CmqSigningCertHost": "certs.example"})}
		c.subscribe("web", api.FormatSNSRaw, s)
		r := fixture.NextRequest(t, requests)
		require.Equal(t, "application/json", r.Get("Content-Type"))
		require.Empty(t, r.Get("x-amz-sns-rawdelivery"))
		require.Regexp(t, `"SubscribeURL":"http://cmq.example/.*"SigningCertURL":"https://certs.example/`, string(r.Body))
	})
}

func TestSNSConfirmationPassesTheAddressGuard(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{})
		url, requests := fixture.NewEndpoint(t, func(string) int { return http.StatusOK })
		s := fixture.ToHTTP(url)
		s.SNS.Confirmation = &api.Confirmation{State: api.PendingConfirmation, Token: "token"}
		c.subscribe("web", api.FormatSNS, s)
		select {
		case <-requests:
			t.Fatal("an address that push.allow does not list has got a confirmation")
		case <-time.After(5 * time.Second):
		}
	})
}

func TestSNSDeliveryPolicy(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		policy := api.DeliveryPolicy{
			Retry: api.RetryPolicy{Retries: 4, NoDelayRetries: 1, MinDelay: time.Second, MaxDelay: 3 * time.Second}, Rate: 2, ContentType: "application/json",
		}
		c := startSNSTopic(t, api.TopicSettings{SNS: api.SNSTopicSettings{Delivery: &api.TopicDeliveryPolicy{Default: policy}}}, nodetest.AllowLoopback)
		url, requests := fixture.NewEndpoint(t, func(body string) int {
			if strings.Contains(body, `"Message":"overload"`) {
				return http.StatusTooManyRequests
			}
			return http.StatusBadRequest
		})
		c.createQueue("dead", api.QueueSettings{})
		c.subscribe("web", api.FormatSNS, fixture.ToHTTP(url, func(s *api.SubscriptionSettings) { s.DeadLetter = new("dead") }))

		for range 7 { // more than open the circuit breaker
			c.publish("poison", api.MessageAttributes{})
			require.Equal(t, "application/json", fixture.NextRequest(t, requests).Get("Content-Type"))
			m := c.next("dead")
			require.Equal(t, "poison", envelopeOf(t, m.Body).Message)
			require.Equal(t, 1, m.Source.DequeueCount, "the status 400 is not retried")
		}

		c.publish("overload", api.MessageAttributes{})
		last := fixture.NextRequest(t, requests)
		for _, seconds := range []float64{0.5, 1, 2, 3} { // only the rate limit delays the first retry
			r := fixture.NextRequest(t, requests)
			require.InDelta(t, seconds, r.At.Sub(last.At).Seconds(), 0.25)
			last = r
		}
		secretUUID, dead := regexp.MustCompile(`(SubscriptionArn=`+newsARN+`):[^"]+`), string(c.next("dead").Body)
		require.NotEqual(t, secretUUID.FindString(string(last.Body)), secretUUID.FindString(dead))
		require.Equal(t, secretUUID.ReplaceAllString(string(last.Body), "$1"), secretUUID.ReplaceAllString(dead, "$1"))
	})
}

func TestChangeOfASubscriptionAppliesToTheNextMessage(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{}, nodetest.AllowLoopback)
		url, requests := fixture.NewEndpoint(t, func(string) int { return http.StatusOK })
		_, err := c.Node(1).Router.Subscribe(nodetest.Context(t), "1", "news", "web", fixture.ToHTTP(url))
		require.NoError(t, err)
		for _, format := range slices.Repeat([]api.Format{api.FormatJSON, api.FormatSimplified}, 3) {
			require.NoError(t, c.Node(1).Router.SetSubscriptionAttributes(nodetest.Context(t), "1", "news", "web", api.SubscriptionSettings{Format: &format}))
			c.publish("m", api.MessageAttributes{})
			require.Equal(t, format == api.FormatSimplified, string(fixture.NextRequest(t, requests).Body) == "m", format)
		}
	})
}
