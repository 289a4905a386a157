package cmqhttp

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
)

// getSubscriptionAttributes returns some fields under two names, because the published clients spell them differently.
func (c *call) getSubscriptionAttributes(ctx context.Context) error {
	subscription, err := c.subscription()
	if err != nil {
		return err
	}
	s, messages, err := c.subscriptionAndCount(ctx, subscription)
	if err != nil {
		return err
	}
	topic := subscription.Name()
	if known := c.backend().KnownTopic(subscription); known != nil {
		topic = known.Name
	}
	aws, err := c.awsNames(subscription, topic)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.text("topicOwner", subscription.Account())
	if messages != nil {
		c.number("msgCount", *messages)
	}
	c.text("protocol", string(s.Protocol))
	c.text("protocal", string(s.Protocol))
	c.text("endpoint", s.Endpoint)
	table := c.writeNamed(api.SubscriptionTable(new(api.SubscriptionSettings), s, new(api.Limits)), "notifyStrategy", "notifyContentFormat")
	c.unix("createTime", s.Created)
	c.unix("lastModifyTime", s.Modified)
	c.texts("filterTag", s.Tags)
	c.texts("filterTags", s.Tags)
	c.texts("bindingKey", s.Keys)
	c.texts("bindindKey", s.Keys)
	if len(s.Headers) > 0 {
		c.texts("filterHeader", s.Headers)
	}
	c.writeSettings(table.In(api.GeneralSection, api.FilterSection))
	if scope := table.Find("filterPolicyScope"); s.Policy.Text != "" && scope.IsZero() {
		c.text(scope.Name, scope.Text())
	}
	c.writeSettings(table.In(api.MetadataSection))
	c.pushWriter()(s.Push)
	c.pushStatus(&s.Push.Status)
	if aws != nil {
		c.text("arn", aws.SubscriptionARN(s))
	}
	return nil
}

// pushStatus writes what is known about the latest deliveries to an endpoint.
func (c *call) pushStatus(s *api.PushStatus) {
	if !s.LastSuccess.IsZero() {
		c.unix("lastSuccessTime", s.LastSuccess)
	}
	if !s.LastFailure.IsZero() {
		c.unix("lastErrorTime", s.LastFailure)
		c.text("lastError", s.LastError)
	}
	if s.Failures > 0 {
		c.number("consecutiveFailures", s.Failures)
		c.unix("failingSince", s.FailingSince)
	}
	c.flagIfSet("circuitOpen", s.CircuitOpen)
	c.flagIfSet("blocked", s.Blocked)
	if s.Concurrency > 0 {
		c.number("currentConcurrency", int64(s.Concurrency))
	}
	if !s.ThrottledUntil.IsZero() {
		c.unix("throttleEndTime", s.ThrottledUntil)
	}
	if s.Slowdown != "" {
		c.text("slowdown", s.Slowdown)
	}
	if !s.Oldest.IsZero() {
		c.unix("oldestMsgTime", s.Oldest)
	}
	if s.FailedMessages > 0 {
		c.number("failedMsgNum", s.FailedMessages)
	}
	c.discards(s.Discards)
	if s.Filtered > 0 {
		c.number("filteredMsgNum", s.Filtered)
	}
	c.replayStatus(s.Replay)
}

// pushWriter returns a function that writes the delivery settings of a subscription. A list shares one, because the table is costly to build.
func (c *call) pushWriter() func(api.PushAttributes) {
	current := new(api.Subscription)
	table := api.SubscriptionTable(new(api.SubscriptionSettings), current, new(api.Limits)).In(api.DeliverySection)
	deadLetterName := table.Find("deadLetterQueueName").Value.(*string) // this row has its own copy of the value
	return func(p api.PushAttributes) {
		current.Push, *deadLetterName = p, p.DeadLetterName
		c.flagIfSet("pushSigned", p.Secret != "")
		c.writeSettings(table)
		if p.DeadLetter != 0 && p.DeadLetterName == "" { // the topic belongs to another account
			c.text("deadLetterQueueName", "")
		}
		if p.Agent != "" && p.Agents >= 0 {
			c.number("agents", int64(p.Agents))
		}
	}
}
