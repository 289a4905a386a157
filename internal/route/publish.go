package route

import (
	"context"

	"github.com/opencmq/cmq/internal/cmq"
)

// publish stores the messages in the topic as of now. One that has no subscription may be gone, with a namesake that this node's table
// did not know.
func (c *call) publish(ctx context.Context, publish *cmq.Publish) (*cmq.Reply, error) {
	t, err := c.r.findTopicFresh(ctx, c.owner, c.name)
	if err == nil {
		err = unpublishable(t, publish)
	}
	switch {
	case err != nil:
		return nil, err
	case t.ID == c.topic:
		return nil, cmq.ErrNoSubscription
	}
	return refused(c.r.Do(ctx, t.Set, cmq.Request{Shard: t.ID.Shard(), Call: publish, By: c.req.By}))
}

// unpublishable says what is wrong with messages for this topic.
func unpublishable(t *cmq.Topic, publish *cmq.Publish) error {
	if t.Filter == cmq.FilterKeys && publish.Publication.RoutingKey == "" {
		return cmq.ErrRoutingKey
	}
	for _, body := range publish.Bodies {
		if len(body) > t.MaxMsgSize {
			return cmq.ErrMsgSize
		}
	}
	return nil
}
