package connection

import (
	"context"

	"github.com/opencmq/cmq/client"
)

// AllQueues lists the queues whose names contain search, across all pages.
func AllQueues(ctx context.Context, c *client.Client, search string) ([]client.QueueInfo, error) {
	queues := []client.QueueInfo{}
	for {
		page, err := c.ListQueues(ctx, client.ListOptions{Search: search, Offset: len(queues), Limit: 50})
		if err != nil {
			return nil, err
		}
		queues = append(queues, page.Queues...)
		if len(page.Queues) == 0 || len(queues) >= page.Total {
			return queues, nil
		}
	}
}

// AllSubscriptions lists the subscriptions of a topic whose names contain search, across all pages.
func AllSubscriptions(ctx context.Context, t *client.Topic, search string) ([]client.SubscriptionInfo, error) {
	return ListSubscriptions(ctx, t, client.ListOptions{Search: search})
}

// ListSubscriptions is like AllSubscriptions, with the options Search and WithLoad.
func ListSubscriptions(ctx context.Context, t *client.Topic, o client.ListOptions) ([]client.SubscriptionInfo, error) {
	all := []client.SubscriptionInfo{}
	for {
		o.Offset, o.Limit = len(all), 100
		page, err := t.Subscriptions(ctx, o)
		if err != nil {
			return nil, err
		}
		all = append(all, page.Subscriptions...)
		if len(page.Subscriptions) == 0 || len(all) >= page.Total {
			return all, nil
		}
	}
}

// AllTopics lists the topics that o selects, across all pages.
func AllTopics(ctx context.Context, c *client.Client, o client.ListOptions) ([]client.TopicInfo, error) {
	topics := []client.TopicInfo{}
	for {
		o.Offset, o.Limit = len(topics), 50
		page, err := c.ListTopics(ctx, o)
		if err != nil {
			return nil, err
		}
		topics = append(topics, page.Topics...)
		if len(page.Topics) == 0 || len(topics) >= page.Total {
			return topics, nil
		}
	}
}
