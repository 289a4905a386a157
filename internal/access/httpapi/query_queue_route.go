package httpapi

import "context"

func (c *call) queryQueueRoute(ctx context.Context) error {
	queue, err := c.queue("queueName")
	if err != nil {
		return err
	}
	addresses, err := c.backend().QueueRoute(ctx, queue)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.texts("addr", addresses)
	return nil
}

func (c *call) queryTopicRoute(ctx context.Context) error {
	topic, err := c.topic()
	if err != nil {
		return err
	}
	addresses, err := c.backend().TopicRoute(ctx, topic)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.texts("addr", addresses)
	return nil
}
