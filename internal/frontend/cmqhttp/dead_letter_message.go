package cmqhttp

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// deadLetterMessage moves a received message to the dead-letter queue now. It is an extension.
func (c *call) deadLetterMessage() error {
	queue, err := c.queue("queueName")
	if err != nil {
		return err
	}
	why, err := c.find("deadLetterError")
	if err != nil {
		return err
	}
	return c.onHandle(queue, &api.DeadLetterNow{Reason: api.TruncateReason(string(why))})
}

// batchDeadLetterMessage dead-letters several messages.
func (c *call) batchDeadLetterMessage() error {
	queue, err := c.queue("queueName")
	if err != nil {
		return err
	}
	if c.hasList("deadLetterError") {
		return c.deadLetterEach(queue)
	}
	why, err := c.find("deadLetterError")
	if err != nil {
		return err
	}
	return c.onHandles(queue, &api.DeadLetterNow{Reason: api.TruncateReason(string(why))}, api.ErrDeadLetterNowPart, api.ErrDeadLetterNowBatch)
}

// deadLetterEach handles a wide request that has an error text for each message.
func (c *call) deadLetterEach(queue frontend.Target) error {
	texts, err := c.list("receiptHandle", c.maxEntries())
	if err != nil {
		return err
	}
	reasons, err := c.listOf("deadLetterError", len(texts))
	if err != nil {
		return err
	}
	build := func(handles []api.Handle, indexes []int) api.Call {
		return frontend.NewDeadLetterEach(handles, api.Pick(reasons, indexes))
	}
	return c.startWithHandles(queue, texts, api.ErrDeadLetterNowPart, api.ErrDeadLetterNowBatch, build)
}
