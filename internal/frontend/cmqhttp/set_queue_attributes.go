package cmqhttp

import (
	"cmp"
	"context"

	"github.com/opencmq/cmq/internal/api"
)

func (c *call) setQueueAttributes(ctx context.Context) error {
	queue, settings, err := c.queueSettings()
	if err != nil {
		return err
	}
	if settings.Shards != 0 {
		return api.ErrUnsupported("the number of shards is chosen when a queue is created, and cannot be set later; create a new queue")
	}
	changed, err := c.backend().SetQueueAttributes(ctx, queue, settings)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.writeSettings(c.writeNamed(shownSettings(changed), "maxMsgHeapNum", "pollingWaitSeconds", "visibilityTimeout", "maxMsgSize",
		"msgRetentionSeconds", "rewindSeconds"))
	c.deadLetterPolicy(changed)
	c.sitePolicy(changed.Attributes.Site)
	return nil
}

// shownSettings returns the table of a queue, without the settings that say nothing about it.
func shownSettings(queue *api.Queue) api.SettingTable {
	a := &queue.Attributes
	table, shards := a.Table(), int(a.Assignment.Created)
	if a.Keyed() {
		shards = len(queue.ActiveShards())
	}
	table.Find("shards").Value = &shards
	if a.Transaction == api.DefaultQueueAttributes().Transaction {
		return except(table, "firstQueryInterval", "maxQueryCount")
	}
	return table
}

// deadLetterPolicy writes the policy, if the queue has one, as a string that holds JSON. An awaited policy has a member of its own,
// because clients conclude from deadLetterPolicy that a dead-letter queue exists.
func (c *call) deadLetterPolicy(queue *api.Queue) {
	if p := queue.Attributes.DeadLetter; p.Queue != 0 {
		c.text("deadLetterPolicy", formatDeadLetterPolicy(cmp.Or(queue.DeadLetterName, p.Queue.String()), p))
	}
	if awaited := queue.Attributes.SQS.Awaited; awaited.Queue != "" {
		c.text("awaitedDeadLetterPolicy", formatDeadLetterPolicy(awaited.Queue, api.DeadLetterPolicy{MaxReceiveCount: awaited.MaxReceiveCount}))
	}
}
