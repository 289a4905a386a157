package connection

import (
	"context"

	"github.com/opencmq/cmq/client"
)

// AllQueues lists the queues whose names contain search, across all pages.
func AllQueues(ctx context.Context, c *client.Client, search string) ([]client.QueueInfo, error) {
	return allPages(func(offset int) ([]client.QueueInfo, int, error) {
		page, err := c.ListQueues(ctx, client.ListOptions{Search: search, Offset: offset, Limit: 50})
		return page.Queues, page.Total, err
	})
}

// AllSubscriptions lists the subscriptions of a topic whose names contain search, across all pages.
func AllSubscriptions(ctx context.Context, t *client.Topic, search string) ([]client.SubscriptionInfo, error) {
	return ListSubscriptions(ctx, t, client.ListOptions{Search: search})
}

// ListSubscriptions is like AllSubscriptions, with the options Search and WithLoad.
func ListSubscriptions(ctx context.Context, t *client.Topic, o client.ListOptions) ([]client.SubscriptionInfo, error) {
	return allPages(func(offset int) ([]client.SubscriptionInfo, int, error) {
		o.Offset, o.Limit = offset, 100
		page, err := t.Subscriptions(ctx, o)
		return page.Subscriptions, page.Total, err
	})
}

// AllTopics lists the topics that o selects, across all pages.
func AllTopics(ctx context.Context, c *client.Client, o client.ListOptions) ([]client.TopicInfo, error) {
	return allPages(func(offset int) ([]client.TopicInfo, int, error) {
		o.Offset, o.Limit = offset, 50
		page, err := c.ListTopics(ctx, o)
		return page.Topics, page.Total, err
	})
}

func allPages[T any](fetch func(offset int) (page []T, total int, err error)) ([]T, error) {
	all := []T{}
	for {
		page, total, err := fetch(len(all))
		if err != nil {
			return nil, err
		}
		all = append(all, page...)
		if len(page) == 0 || len(all) >= total {
			return all, nil
		}
	}
}
