package cmqhttp

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
)

func (c *call) getQueueAttributes(ctx context.Context) error {
	target, err := c.queue("queueName")
	if err != nil {
		return err
	}
	queue, status, err := c.backend().QueueAttributes(ctx, target)
	if err != nil {
		return err
	}
	c.envelope(nil)
	settings := api.NumericSettingsOf(&queue.Attributes)
	c.numbers(settings[:5], false)
	c.unix("createTime", queue.Created)
	c.unix("lastModifyTime", queue.Modified)
	c.number("activeMsgNum", status.Active)
	c.number("inactiveMsgNum", status.Inactive)
	c.number("delayMsgNum", status.Delayed)
	c.numbers(settings[5:6], false)
	c.number("rewindMsgNum", status.Rewindable) // two published clients need this spelling
	c.number("rewindmsgNum", status.Rewindable) // the other clients and the documentation use this spelling
	c.unix("minMsgTime", status.MinMsgTime)
	c.numbers(settings[6:], false)
	c.groupPolicy(queue)
	c.transactionPolicy(queue)
	if queue.Attributes.Transaction.On || status.Prepared > 0 {
		c.number("preparedMsgNum", status.Prepared)
		c.number("undecidedMsgNum", status.Undecided)
	}
	c.deadLetterPolicy(queue)
	c.sitePolicy(queue.Attributes.Site)
	return nil
}
