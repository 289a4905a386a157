package definitions

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// maxConcurrentRequests limits the concurrent requests of cmq apply, diff and export. It allows hundreds of queues per second, and
// adds little load beside the message traffic.
const maxConcurrentRequests = 16

// Fetch reads the queues and topics of a cluster. It fetches all names, but settings only for the objects that are also
// in wanted. If wanted is nil, it fetches all settings.
func Fetch(ctx context.Context, c *client.Client, wanted *Set) (*Set, error) {
	queues, err := connection.AllQueues(ctx, c, "")
	if err != nil {
		return nil, err
	}
	topics, err := connection.AllTopics(ctx, c, client.ListOptions{})
	if err != nil {
		return nil, err
	}
	all := &Set{queues: make(map[string]*queueDefinition), topics: make(map[string]*topicDefinition)}
	work, ctx := errgroup.WithContext(ctx)
	work.SetLimit(maxConcurrentRequests)
	for _, info := range queues {
		q := &queueDefinition{name: info.Name}
		all.queues[api.FoldName(info.Name)] = q
		if wanted == nil || wanted.queues[api.FoldName(info.Name)] != nil {
			work.Go(func() error { return q.fetchSettings(ctx, c) })
		}
	}
	for _, info := range topics {
		t := &topicDefinition{name: info.Name}
		all.topics[api.FoldName(info.Name)] = t
		if wanted == nil || wanted.topics[api.FoldName(info.Name)] != nil {
			work.Go(func() error { return t.fetchSettings(ctx, c) })
		}
	}
	if err := work.Wait(); err != nil {
		return nil, err
	}
	for name, q := range all.queues {
		if q.name == "" {
			delete(all.queues, name)
		}
	}
	for name, t := range all.topics {
		if t.name == "" {
			delete(all.topics, name)
		}
	}
	return all, nil
}

// fetchRemaining fetches the settings that Fetch has skipped, as far as the access key has permission to read them.
func (all *Set) fetchRemaining(ctx context.Context, c *client.Client) error {
	work, ctx := errgroup.WithContext(ctx)
	work.SetLimit(maxConcurrentRequests)
	start := func(learn func(context.Context, *client.Client) error) {
		work.Go(func() error {
			if err := learn(ctx, c); !errors.Is(err, client.ErrNoRights) {
				return err
			}
			return nil
		})
	}
	for _, q := range all.queues {
		if q.settings.DeadLetter == nil {
			start(q.fetchSettings)
		}
	}
	for _, t := range all.topics {
		if t.subscriptions == nil {
			start(t.fetchSettings)
		}
	}
	return work.Wait()
}

// fetchSettings fetches the queue's settings. If the queue was deleted after it was listed, its name is set to "".
func (q *queueDefinition) fetchSettings(ctx context.Context, c *client.Client) error {
	at, err := c.Queue(q.name).Attributes(ctx)
	if errors.Is(err, client.ErrQueueNotExist) {
		q.name = ""
		return nil
	}
	if err != nil {
		return err
	}
	q.settings = settings.FromAttributes[client.Settings](settings.QueueTable(), at)
	return nil
}

func (t *topicDefinition) fetchSettings(ctx context.Context, c *client.Client) error {
	topic := c.Topic(t.name)
	at, err := topic.Attributes(ctx)
	if errors.Is(err, client.ErrTopicNotExist) {
		t.name = ""
		return nil
	}
	if err != nil {
		return err
	}
	t.settings = settings.FromAttributes[client.TopicSettings](settings.TopicTable(), at)
	// A topic from before level 10 ignores Idempotency-Key, because its senders may reuse keys. Its copy is a new
	// topic, which does so only with this window.
	if at.DedupWindow == nil && !at.FIFO && !at.UsesIdempotencyKey {
		t.settings.DedupWindow = new(time.Duration)
	}
	t.subscriptions = make(map[string]*subscriptionDefinition)
	subscriptions, err := connection.AllSubscriptions(ctx, topic, "")
	if err != nil {
		return err
	}
	for _, info := range subscriptions {
		at, err := topic.Subscription(ctx, info.Name)
		if errors.Is(err, client.ErrNotSubscribed) {
			continue
		}
		if err != nil {
			return err
		}
		if string(at.Protocol) == string(api.ProtocolQueue) && strings.Contains(at.Endpoint, "/") { // another account has created it
			continue
		}
		t.subscriptions[api.FoldName(info.Name)] = subscriptionFromAttributes(info.Name, at)
	}
	return nil
}

// subscriptionFromAttributes converts the service's attributes into a complete definition. Settings that the service omits because
// they have the default value are set explicitly.
func subscriptionFromAttributes(name string, at *client.SubscriptionAttributes) *subscriptionDefinition {
	s := settings.FromAttributes[client.Subscription](settings.SubscriptionTable(), at)
	s.Protocol, s.Endpoint, s.FilterPolicyScope = at.Protocol, at.Endpoint, cmp.Or(s.FilterPolicyScope, client.ScopeAttributes)
	return &subscriptionDefinition{name: name, settings: s, signed: &at.Signed}
}
