package cmqhttp

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// With settingsOnly, which is an extension, the actions that get attributes read only the metadata. They then work
// while a shard cannot be reached. The functions below return nil counts if settingsOnly is set.

func (c *call) settingsOnly() (bool, error) {
	on, err := c.boolean("settingsOnly")
	return on != nil && *on, err
}

func (c *call) queueAndCounts(ctx context.Context, t frontend.Target) (*api.Queue, *api.ShardStatus, error) {
	switch only, err := c.settingsOnly(); {
	case err != nil:
		return nil, nil, err
	case only:
		queue, err := c.backend().FindQueue(ctx, t)
		return queue, nil, err
	}
	queue, status, err := c.backend().QueueAttributes(ctx, t)
	return queue, &status, err
}

func (c *call) topicAndCount(ctx context.Context, t frontend.Target) (*api.Topic, *int64, error) {
	switch only, err := c.settingsOnly(); {
	case err != nil:
		return nil, nil, err
	case only:
		topic, err := c.backend().FindTopic(ctx, t)
		return topic, nil, err
	}
	topic, messages, err := c.backend().TopicAttributes(ctx, t)
	return topic, &messages, err
}

func (c *call) subscriptionAndCount(ctx context.Context, t frontend.Target) (*api.Subscription, *int64, error) {
	switch only, err := c.settingsOnly(); {
	case err != nil:
		return nil, nil, err
	case only:
		s, err := c.subscriptionWithoutState(ctx, t)
		return s, nil, err
	}
	s, messages, err := c.backend().SubscriptionAttributes(ctx, t)
	return s, &messages, err
}

func (c *call) subscriptionWithoutState(ctx context.Context, t frontend.Target) (*api.Subscription, error) {
	found, err := c.backend().FindSubscription(ctx, t)
	if errors.Is(err, api.ErrSubscriptionNotExist) && c.backend().KnownTopic(t) == nil {
		return nil, api.ErrTopicNotExist
	}
	if err != nil {
		return nil, err
	}
	s := *found
	s.Push.Agents = -1 // unknown
	return &s, nil
}
