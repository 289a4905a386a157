package random

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/sim/check"
)

// newTopic creates a topic that is deleted when the application ends.
func (a *app) newTopic(name string, settings client.TopicSettings) string {
	name = a.prefix + name
	a.must("a topic is created", func(ctx context.Context) error {
		return errorOf(a.sdk().CreateTopic(ctx, name, settings))
	}, client.ErrTopicExists)
	a.atEnd = append(a.atEnd, func() {
		a.must("a topic is deleted", func(ctx context.Context) error {
			return a.sdk().DeleteTopic(ctx, name)
		}, client.ErrTopicNotExist)
	})
	return name
}

func (a *app) subscribe(topic, name string, s client.Subscription) {
	a.must("a subscription is created", func(ctx context.Context) error {
		return errorOf(a.topic(topic).Subscribe(ctx, name, s))
	}, client.ErrSubscribed)
	a.atEnd = append(a.atEnd, func() {
		a.must("a subscription is deleted", func(ctx context.Context) error {
			return a.topic(topic).Unsubscribe(ctx, name)
		}, client.ErrNotSubscribed)
	})
}

// subscribeQueue subscribes a new queue, and starts its consumer.
func (a *app) subscribeQueue(topic, name string, settings client.Settings, s client.Subscription) *book {
	b, queue := &book{app: a, ordered: settings.FIFO != nil}, name
	if b.ordered {
		queue += ".fifo"
	}
	s.Protocol, s.Endpoint = client.ToQueue, a.newQueue(queue, settings)
	a.subscribe(topic, name, s)
	a.consume(s.Endpoint, func(ctx context.Context, q *client.Queue, messages []client.Message) error {
		for i := range messages {
			messages[i].Body = a.unwrap(s.NotifyContentFormat, messages[i].Body)
		}
		return b.take(ctx, q, messages)
	})
	return b
}

// unwrap returns the published body.
func (a *app) unwrap(format, text string) string {
	if format != client.FormatSNS {
		return text
	}
	var envelope struct{ Type, Message string }
	err := json.Unmarshal([]byte(text), &envelope)
	a.expect(err == nil && envelope.Type == "Notification", "a message has its envelope", text)
	return envelope.Message
}

func (a *app) publish(topic string, options client.PublishOptions, books ...*book) (ids []string) {
	a.produce(1+a.choice.IntN(3), options.GroupID, func(ctx context.Context, bodies []string) (err error) {
		ids, err = a.topic(topic).BatchPublish(ctx, bodies, options)
		return err
	}, books...)
	return ids
}

// fanOut publishes to three queues: with envelopes, without them, and through a filter.
func (a *app) fanOut() {
	topic := a.newTopic("news", client.TopicSettings{Trace: new(true)})
	books := []*book{
		a.subscribeQueue(topic, "wrapped", client.Settings{}, client.Subscription{NotifyContentFormat: client.FormatSNS}),
		a.subscribeQueue(topic, "raw", client.Settings{}, client.Subscription{}),
		a.subscribeQueue(topic, "red", client.Settings{}, client.Subscription{FilterTags: []string{"red"}}),
	}
	a.maybeMove(adminapi.Subject{Name: topic, Topic: true})
	var ids []string
	a.inBursts(func() {
		if a.choice.IntN(2) == 0 {
			ids = a.publish(topic, client.PublishOptions{Tags: []string{"red"}}, books...)
		} else {
			ids = a.publish(topic, client.PublishOptions{Tags: []string{"blue"}}, books[:2]...)
		}
	}, books...)
	a.trace(ids[0])
	raw := get(a, "a subscription is shown", func(ctx context.Context) (*client.SubscriptionAttributes, error) {
		return a.topic(topic).Subscription(ctx, "raw")
	})
	a.expect(raw.Filtered == 0, "a subscription without a filter filters nothing out", raw.Filtered)
	a.awaitDelivered(topic)
	list := get(a, "a topic is listed", func(ctx context.Context) (client.TopicList, error) {
		return a.sdk().ListTopics(ctx, client.ListOptions{Search: a.prefix, WithLoad: true, IncludeShared: true})
	})
	a.expect(list.Total == 1, "a topic is listed", list)
}

// coupons publishes to a queue whose delay the subscription uses.
func (a *app) coupons() {
	topic := a.newTopic("orders", client.TopicSettings{})
	subscription := client.Subscription{Push: client.PushSettings{QueueDelay: new(true)}}
	b := a.subscribeQueue(topic, "coupons", client.Settings{Delay: new(time.Second)}, subscription)
	a.maybeMove(adminapi.Subject{Name: topic, Topic: true})
	due := a.now() + time.Second - check.Eps(time.Second)
	a.produce(3, "", func(ctx context.Context, bodies []string) error {
		b.update(bodies, func(e *entry) { e.notBefore = due })
		return errorOf(a.topic(topic).BatchPublish(ctx, bodies, client.PublishOptions{}))
	}, b)
	b.await(time.Second)
	a.awaitDelivered(topic)
}

func (a *app) awaitDelivered(topic string) {
	a.must("a topic becomes empty", func(ctx context.Context) error { return checkDelivered(ctx, a.topic(topic)) })
}

func checkDelivered(ctx context.Context, topic *client.Topic) error {
	attributes, err := topic.Attributes(ctx)
	if err == nil && attributes.MsgCount > 0 {
		return fmt.Errorf("%s still counts %d messages", topic.Name(), attributes.MsgCount)
	}
	return err
}

// fifoTopic publishes groups to two FIFO queues.
func (a *app) fifoTopic() {
	topic := a.newTopic("changes.fifo", client.TopicSettings{FIFO: new(true), DedupByContent: new(true)})
	fifo := client.Settings{FIFO: new(true)}
	books := []*book{
		a.subscribeQueue(topic, "wrapped", fifo, client.Subscription{NotifyContentFormat: client.FormatSNS}),
		a.subscribeQueue(topic, "raw", fifo, client.Subscription{NotifyContentFormat: client.FormatSNSRaw}),
	}
	a.maybeMove(adminapi.Subject{Name: topic, Topic: true})
	a.inBursts(func() {
		a.publish(topic, client.PublishOptions{GroupID: fmt.Sprint("group", a.choice.IntN(3))}, books...)
	}, books...)
	a.awaitDelivered(topic)
}

// newWebhook returns a new topic whose subscription "hook" pushes to an HTTP endpoint.
func (a *app) newWebhook(b *book, accepts func() bool, s client.Subscription) string {
	endpoint := a.platform.newEndpoint(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || !accepts() {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		b.arrive("", string(body))
	}))
	topic := a.newTopic("hooks", client.TopicSettings{})
	s.Protocol, s.Endpoint = client.ToHTTP, endpoint.URL
	a.subscribe(topic, "hook", s)
	return topic
}

// push delivers to an endpoint that refuses one attempt at the end.
func (a *app) push() {
	const firstRetry = time.Second
	var refuses atomic.Bool
	b := &book{app: a, ordered: a.choice.IntN(2) == 0}
	topic := a.newWebhook(b, func() bool { return !refuses.Swap(false) }, client.Subscription{
		NotifyContentFormat: client.FormatSimplified, NotifyStrategy: client.ExponentialRetry,
		Push: client.PushSettings{FIFO: &b.ordered},
	})
	publish := func() { a.publish(topic, client.PublishOptions{GroupID: fmt.Sprint("group", a.choice.IntN(3))}, b) }
	a.maybeMove(adminapi.Subject{Name: topic, Topic: true})
	a.inBursts(publish, b)
	refuses.Store(true)
	publish()
	b.await(firstRetry)
	a.awaitDelivered(topic)
}

// newSecret changes the secret of a subscription that is being delivered. Later pushes must be signed with it.
// The same change gives it another URL, a hidden header, the second signature and fixed pacing.
func (a *app) newSecret() {
	const oldSecret, newSecret = "the secret before the change", "whsec_dGhlIHNlY3JldCBhZnRlciB0aGUgY2hhbmdl"
	var changed atomic.Bool // a push has had the new signature
	b := a.newBook()
	endpoint := a.platform.newEndpoint(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		const anyTime = 100 * 365 * 24 * time.Hour // a fault may delay a push, or shift the node's clock
		hasMoved := r.URL.Path == "/new" && r.Header.Get("X-Key") == "key" && r.Header.Get("webhook-signature") != ""
		hasSalt := strings.Count(r.Header.Get("webhook-id"), "_") == 2
		if client.VerifyPush(r.Header, body, anyTime, newSecret) == nil && hasMoved && hasSalt {
			changed.Store(true)
		}
		b.arrive("", string(body))
	}))
	topic := a.newTopic("signed", client.TopicSettings{})
	a.subscribe(topic, "hook", client.Subscription{
		Protocol: client.ToHTTP, Endpoint: endpoint.URL, NotifyContentFormat: client.FormatSimplified,
		Push: client.PushSettings{Secret: new(oldSecret)},
	})
	deliver := func() {
		a.publish(topic, client.PublishOptions{}, b)
		b.await(0)
	}
	deliver()
	a.must("a subscription is changed", func(ctx context.Context) error {
		change := client.Subscription{NewEndpoint: endpoint.URL + "/new", Push: client.PushSettings{
			Secret: new(newSecret), StandardWebhooks: new(true), Pacing: new(client.FixedPacing),
			Headers: &client.Entries{Values: map[string]string{"X-Key": "key"}},
		}}
		return a.topic(topic).SetSubscription(ctx, "hook", change)
	})
	a.eventually("a push follows the changed subscription", deliveryLimit, func() error {
		deliver()
		if !changed.Load() {
			return errors.New("no push has the new settings")
		}
		return nil
	})
	a.must("a subscription keeps its pacing", func(ctx context.Context) error {
		at, err := a.topic(topic).Subscription(ctx, "hook")
		if err == nil && at.Push.Pacing == nil {
			return errors.New("the subscription has lost its fixed pacing")
		}
		return err
	})
	a.awaitDelivered(topic)
}

// failed pushes to an endpoint that is down until the retries have ended, and then redrives the failed messages.
func (a *app) failed() {
	const policy = `{"healthyRetryPolicy":{"minDelayTarget":1,"maxDelayTarget":1,"numRetries":1}}`
	var works atomic.Bool
	b := a.newBook()
	topic := a.newWebhook(b, works.Load, client.Subscription{NotifyContentFormat: client.FormatSNSRaw, SNS: client.SNSSettings{
		Confirmation:  client.Confirmed,
		AWSAttributes: &client.Entries{Values: map[string]string{"DeliveryPolicy": policy}},
	}})
	ids := a.publish(topic, client.PublishOptions{}, b)
	a.must("failed messages are kept", func(ctx context.Context) error {
		page, err := a.topic(topic).Peek(ctx, "hook", client.PeekOptions{State: client.StateFailed})
		if err != nil {
			return err
		}
		var failed []string
		for _, m := range page.Messages {
			failed = append(failed, m.ID)
		}
		return lacks(failed, ids)
	})
	works.Store(true)
	probe := a.newBodies(1)[0]
	b.owe(probe)
	a.must("a test message is delivered", func(ctx context.Context) error {
		result, err := a.topic(topic).Test(ctx, "hook", probe)
		if err == nil && !result.Taken {
			return fmt.Errorf("the result is %+v", result)
		}
		return err
	})
	a.must("failed messages are redriven", func(ctx context.Context) error {
		return errorOf(a.topic(topic).RedriveFailed(ctx, "hook", client.FailedOptions{}))
	})
	b.await(0)
}

// agent fetches the messages of a subscription, as "cmq agent" does. It asks for a retry of each first attempt.
func (a *app) agent() {
	topic, name, b := a.newTopic("private", client.TopicSettings{}), a.prefix+"agent", a.newBook()
	a.subscribe(topic, "hook", client.Subscription{
		Protocol: client.ToHTTP, Endpoint: "http://127.0.0.1:1/", NotifyStrategy: client.ExponentialRetry,
		Push: client.PushSettings{Agent: &name},
	})
	var id string
	a.must("an agent finds its subscription", func(ctx context.Context) error {
		agent := a.sdk().Agent(name)
		found, err := agent.Subscriptions(ctx, "")
		if err != nil {
			return err
		}
		if len(found.List) != 1 {
			return fmt.Errorf("the list is %+v", found)
		}
		id = found.List[0].ID
		return agent.Leave(ctx)
	})
	a.inBackground(func(ctx context.Context) error {
		agent := a.sdk().Agent(name)
		messages, err := agent.Receive(ctx, id, client.ReceiveOptions{Max: maxBatch, Wait: longPoll, Visibility: lock})
		concurrently(messages, func(m client.PublishedMessage) { // after an error, the message returns
			if m.DequeueCount == 1 {
				_ = agent.Retry(ctx, id, m.Handle, 10*time.Millisecond, &client.PushResult{Answer: "503"})
				return
			}
			b.arrive(m.ID, string(m.Body))
			_ = agent.Finish(ctx, id, m.Handle, &client.PushResult{Delivered: true, Answer: "200"})
		})
		return err
	})
	a.inBursts(func() { a.publish(topic, client.PublishOptions{}, b) }, b)
	a.awaitDelivered(topic)
}
