package cmqhttp

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

func (c *call) createQueue(ctx context.Context) error {
	queue, settings, err := c.queueSettings()
	if err != nil {
		return err
	}
	// The defaults of a new queue are known here, so invalid combinations are refused without asking the controller. The dead-letter
	// queue is not looked up for this check: any id other than 0 stands for it.
	settings.KeepDeduplication(queue.Name(), true)
	attributes, refusal := settings.Apply(api.DefaultQueueAttributes(), 1)
	if refusal != nil {
		return refusal
	}
	linked := c.otherSite().Number != 0
	if settings.Shards > 1 && !attributes.Keyed() && attributes.MaxInFlight == 1 {
		return api.ErrUnsupported("a queue that keeps the order of its messages (maxInFlight is 1) must have a single shard")
	}
	if settings.Shards > 1 && !attributes.Keyed() && !linked {
		return api.ErrUnsupported("only a queue that is FIFO, deduplicates or has maxInFlightPerGroup can be created with several shards; " +
			"other queues are split when their load requires it")
	}
	id, err := c.backend().CreateQueue(ctx, queue, settings)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.text("queueId", id.String())
	return nil
}

// queueSettings authorizes a request that creates or changes a queue, and reads its settings.
func (c *call) queueSettings() (queue frontend.Target, s api.QueueSettings, err error) {
	limits := &c.server.config.Limits
	table := api.QueueTable(&s, new(api.QueueAttributes), limits)
	if err := c.readTags(table); err != nil {
		return queue, s, err
	}
	queue, err = c.queue("queueName")
	if err != nil {
		return queue, s, err
	}
	awsRules, err := c.widenRanges(table)
	if err != nil {
		return queue, s, err
	}
	err = c.readSettings(except(table, "tags"))
	// A FIFO queue may have the name that SQS clients expect.
	fifoName := api.HasFIFOSuffix(queue.Name()) && (err != nil || table.Find("fifo").IsOn())
	if c.Action == frontend.CreateQueue && c.api3 == nil && !api.ValidName(queue.Name()) && !fifoName && !awsRules {
		return queue, s, api.ErrQueueName
	}
	if err != nil {
		return queue, s, err
	}
	if shards := table.Find("shards"); shards.IsGiven() {
		s.Shards = int(shards.GivenNumber())
	}
	policy, err := c.find("deadLetterPolicy")
	if err == nil && len(policy) > 0 {
		s.DeadLetter, err = parseDeadLetterPolicy(policy, limits)
		s.SQS.UnrestrictedDeadLetter = awsRules
	}
	if err == nil {
		err = c.readAwaitedPolicy(&s, table.Find("awaitedDeadLetterPolicy"))
	}
	if err != nil {
		return queue, s, err
	}
	s.SiteMode, err = c.siteMode()
	if err != nil {
		return queue, s, err
	}
	err = c.backend().CompleteQueue(&s)
	return queue, s, err
}

// readAwaitedPolicy reads a dead-letter policy whose queue need not exist.
func (c *call) readAwaitedPolicy(s *api.QueueSettings, row *api.Setting) error {
	text, err := c.find(row.Name)
	switch {
	case err != nil || len(text) == 0:
		return err
	case s.DeadLetter != nil:
		return row.Refusal("a queue has only one dead-letter policy; omit this parameter or deadLetterPolicy")
	}
	policy, err := parseDeadLetterPolicy(text, &c.server.config.Limits)
	if err != nil {
		return err
	}
	if policy.Policy != api.PolicyReceives {
		return row.Refusal("its policy must be 0, by receive count")
	}
	s.DeadLetter, s.SQS.AwaitDeadLetter = policy, true
	c.accepted = append(c.accepted, row.Name)
	return nil
}

// widenRanges reads the parameters that allow values which the published API refuses.
func (c *call) widenRanges(table api.SettingTable) (awsRules bool, err error) {
	short, err := c.boolean("shortRetention")
	if err != nil {
		return false, err
	}
	if retention := &table.Find("msgRetentionSeconds").Range; short != nil && *short {
		retention.Min = min(retention.Min, api.MinShortRetention)
	}
	rules := table.Find("awsRules")
	err = c.readSettings(api.SettingTable{*rules})
	if rules.IsOn() {
		table.Find("visibilityTimeout").Range.Min = 0
	}
	return rules.IsOn(), err
}
