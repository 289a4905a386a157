package route

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/route/layout"
)

// publish stores the messages in the topic, wherever that is now. One that has no subscription may be gone, with a namesake that this node's
// table did not know.
func (c *call) publish(ctx context.Context, publish *cmq.Publish) (*cmq.Reply, error) {
	if layout.Outdated(c.refusal) {
		c.queue = layout.OfTopic(c.topic)
		if reply, err := c.publishAt(ctx, c.topic); !errors.Is(err, cmq.ErrTopicNotExist) {
			return reply, err
		}
	}
	t, err := c.r.findTopicFresh(ctx, c.owner, c.name)
	if err == nil {
		err = unpublishable(t, publish)
	}
	switch {
	case err != nil:
		return nil, err
	case c.topic != nil && t.ID == c.topic.ID && t.Placed.Epoch() == c.topic.Placed.Epoch():
		return nil, cmq.ErrNoSubscription
	}
	return c.publishAt(ctx, t)
}

func (c *call) publishAt(ctx context.Context, topic *cmq.Topic) (*cmq.Reply, error) {
	reply, err := c.travel(ctx, c.r.tour(layout.OfTopic(topic)), func(ctx context.Context, t *tour) (*cmq.Reply, error) {
		return t.atTopic(ctx, cmq.Request{Shard: topic.ID.Shard(), Call: c.req.Call, By: c.req.By})
	})
	if errors.Is(err, cmq.ErrQueueNotExist) {
		return nil, cmq.ErrTopicNotExist
	}
	return reply, err
}

// unpublishable says what is wrong with messages for this topic.
func unpublishable(t *cmq.Topic, publish *cmq.Publish) error {
	if t.Filter == cmq.FilterKeys && publish.Publication.RoutingKey == "" {
		return cmq.ErrRoutingKey
	}
	for _, body := range publish.Bodies {
		if len(body) > t.MaxMsgSize {
			return &cmq.SizeError{Size: len(body), Limit: t.MaxMsgSize, Destination: "topic " + t.Name}
		}
	}
	return nil
}
