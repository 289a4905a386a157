package cmqhttp

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// topic reads the topic name and authorizes the action on that topic.
func (c *call) topic() (frontend.Target, error) {
	name, err := c.nameBy(api.ValidTopicName, "topicName", api.ErrTopicName)
	if err != nil {
		return frontend.Target{}, err
	}
	return c.authorize(name, "")
}

// subscription reads the names of the topic and the subscription, and authorizes the action on that subscription.
func (c *call) subscription() (frontend.Target, error) {
	topic, err := c.nameBy(api.ValidTopicName, "topicName", api.ErrTopicName)
	if err != nil {
		return frontend.Target{}, err
	}
	name, err := c.name("subscriptionName", api.ErrSubscriptionName)
	if err != nil {
		return frontend.Target{}, err
	}
	c.lastName = topic // for frontend.RefusalForName
	return c.authorize(topic, name)
}

// onSubscription builds the handler of an action that takes the names of a topic and a subscription and returns no fields.
func onSubscription(do func(*frontend.Backend, context.Context, frontend.Target) error) func(*call, context.Context) error {
	return func(c *call, ctx context.Context) error {
		subscription, err := c.subscription()
		if err != nil {
			return err
		}
		if err := do(c.backend(), ctx, subscription); err != nil {
			return err
		}
		c.envelope(nil)
		return nil
	}
}

func (c *call) deleteTopic(ctx context.Context) error {
	topic, err := c.topic()
	if err != nil {
		return err
	}
	if err := c.backend().DeleteTopic(ctx, topic); err != nil {
		return err
	}
	c.envelope(nil)
	return nil
}
