package cmqhttp

import (
	"context"
	"errors"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

func (c *call) listSubscriptionByTopic(ctx context.Context) error {
	topic, err := c.topic()
	if err != nil {
		return err
	}
	l := &c.server.config.Limits
	offsets := api.Range{Min: l.SubscriptionOffset.Min, Max: max(l.SubscriptionOffset.Max, int64(l.SubscriptionsPerTopic))}
	search, offset, limit, err := c.page(offsets, l.SubscriptionList)
	if err != nil {
		return err
	}
	total, subscriptions, err := c.backend().ListSubscriptions(ctx, topic, search, offset, limit)
	if err != nil && !errors.Is(err, api.ErrTopicNotExist) { // clients expect an empty list after deleting a topic
		return err
	}
	var loads []api.TopicLoad
	if t := c.backend().KnownTopic(topic); t != nil {
		loads, err = c.topicLoads(ctx, topic, []*api.Topic{t})
		if err != nil {
			return err
		}
	}
	c.envelope(nil)
	c.number("totalCount", int64(total))
	for _, s := range jsonArray(c, "subscriptionList", subscriptions) {
		c.out = appendString(append(c.out, `{"subscriptionId":`...), s.ID.String())
		c.text("subscriptionName", s.Name)
		c.text("protocol", string(s.Protocol))
		c.text("endpoint", s.Endpoint)
		if loads != nil && loads[0].Subscriptions[s.ID] != nil {
			load := loads[0].Subscriptions[s.ID]
			c.backlog(load, loads[0].Problems[s.ID])
			c.flagIfSet("failing", slices.ContainsFunc(loads[0].Problems[s.ID], api.Problem.IsFailure))
			if load.FilteredTotal > 0 {
				c.number("filteredMsgNum", load.FilteredTotal)
			}
			if load.Discarded > 0 {
				c.number("discardedTotal", load.Discarded)
			}
		}
		c.out = append(c.out, '}')
	}
	return nil
}
