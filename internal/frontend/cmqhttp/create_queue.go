package cmqhttp

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
)

func (c *call) createQueue(ctx context.Context) error {
	queue, err := c.queue("queueName")
	if err != nil {
		return err
	}
	settings, err := c.settings()
	// A FIFO queue may have the name that SQS clients expect.
	fifoName := err == nil && settings.Groups.FIFO != nil && *settings.Groups.FIFO && api.HasFIFOSuffix(queue.Name())
	if !api.ValidName(queue.Name()) && !fifoName {
		return api.ErrQueueName
	}
	if err != nil {
		return err
	}
	// The defaults of a new queue are known here, so invalid combinations are refused without asking the controller. The dead-letter
	// queue is not looked up for this check: any id other than 0 stands for it.
	attributes, refusal := settings.Apply(api.DefaultQueueAttributes(), 1)
	if refusal != nil {
		return refusal
	}
	settings.Shards, err = c.shards(&attributes)
	if err != nil {
		return err
	}
	id, err := c.backend().CreateQueue(ctx, queue, settings)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.text("queueId", id.String())
	return nil
}

// settings reads the attributes that CreateQueue and SetQueueAttributes have in common.
func (c *call) settings() (s api.QueueSettings, err error) {
	l := &c.server.config.Limits
	shortRetention, err := c.boolean("shortRetention")
	if err != nil {
		return s, err
	}
	for _, n := range api.NumericSettings(&s, new(api.QueueAttributes), l) {
		if n.Given == &s.MsgRetentionSeconds && shortRetention != nil && *shortRetention {
			n.Range.Min = min(n.Range.Min, api.MinShortRetention)
		}
		*n.Given, err = c.integer(n.Name, n.Range)
		if err != nil {
			return s, err
		}
	}
	policy, err := c.find("deadLetterPolicy")
	if err != nil {
		return s, err
	}
	if len(policy) > 0 {
		s.DeadLetter, err = parseDeadLetterPolicy(policy, l)
		if err != nil {
			return s, err
		}
	}
	s.Transaction, err = c.transaction()
	if err != nil {
		return s, err
	}
	s.SiteMode, err = c.siteMode()
	if err != nil {
		return s, err
	}
	s.Groups, err = c.groupSettings()
	if err != nil {
		return s, err
	}
	s.Trace, err = c.boolean("trace")
	return s, err
}

// transaction reads whether the queue is transactional (0 or 1). It returns nil if the parameter is missing.
func (c *call) transaction() (*bool, error) {
	given, err := c.integer("transaction", api.Range{Min: 0, Max: 1})
	if err != nil || given == nil {
		return nil, err
	}
	on := *given == 1
	return &on, nil
}
