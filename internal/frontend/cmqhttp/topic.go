package cmqhttp

import (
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
	name, err := c.nameBy(c.validSubscriptionName, "subscriptionName", api.ErrSubscriptionName)
	if err != nil {
		return frontend.Target{}, err
	}
	c.lastName = topic // for frontend.RefusalForName
	return c.authorize(topic, name)
}

// validSubscriptionName also accepts frontend.HistoryName, in the actions on the messages of a subscription.
func (c *call) validSubscriptionName(name []byte) bool {
	onMessages := c.Action == frontend.PeekSubscriptionMessage || c.Action == frontend.SetSubscriptionMessageState
	return api.ValidName(name) || (onMessages && string(name) == frontend.HistoryName)
}
