package cmqhttp

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
)

func (c *call) setQueueAttributes(ctx context.Context) error {
	queue, err := c.queue("queueName")
	if err != nil {
		return err
	}
	settings, err := c.settings()
	if err != nil {
		return err
	}
	shards, err := c.find("shards")
	if err != nil {
		return err
	}
	if shards != nil {
		return api.ErrUnsupported("the number of shards is chosen when a queue is created, and cannot be set later; create a new queue")
	}
	changed, err := c.backend().SetQueueAttributes(ctx, queue, settings)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.numbers(api.NumericSettingsOf(&changed.Attributes), false)
	c.groupPolicy(changed)
	c.transactionPolicy(changed)
	c.deadLetterPolicy(changed)
	c.sitePolicy(changed.Attributes.Site)
	return nil
}

// transactionPolicy writes the transaction settings if the queue is transactional.
func (c *call) transactionPolicy(queue *api.Queue) {
	if queue.Attributes.Transaction.On {
		c.number("transaction", 1)
		c.numbers(api.NumericSettingsOf(&queue.Attributes), true)
	}
}

// numbers writes either the numeric settings that concern transactions, or all other numeric settings. It omits added settings
// that are 0.
func (c *call) numbers(list []api.NumericSetting, transactional bool) {
	for _, n := range list {
		if n.Transactional == transactional && (n.AddedIn == 0 || n.APIValue() != 0) {
			c.number(n.Name, n.APIValue())
		}
	}
}

// deadLetterPolicy writes the policy, if the queue has one, as a string that holds JSON.
func (c *call) deadLetterPolicy(queue *api.Queue) {
	if queue.Attributes.DeadLetter.Queue != 0 {
		c.text("deadLetterPolicy", string(appendDeadLetterPolicy(nil, queue)))
	}
}
