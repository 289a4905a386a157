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
	s, messages, err := c.backend().SubscriptionAttributes(ctx, subscription)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.text("topicOwner", s.Owner)
	c.number("msgCount", messages)
	c.text("protocol", string(s.Protocol))
	c.text("protocal", string(s.Protocol))
	c.text("endpoint", s.Endpoint)
	c.text("notifyStrategy", string(s.Strategy))
	c.text("notifyContentFormat", string(s.Format))
	c.unix("createTime", s.Created)
	c.unix("lastModifyTime", s.Modified)
	c.texts("filterTag", s.Tags)
	c.texts("filterTags", s.Tags)
	c.texts("bindingKey", s.Keys)
	c.texts("bindindKey", s.Keys)
	if len(s.Headers) > 0 {
		c.texts("filterHeader", s.Headers)
	}
	c.filterPolicy(s.Policy)
	if s.Format.OfSNS() { // the subscription's ARN and its token are secret
		c.text("confirmation", confirmationName(s.SNS.Confirmation.State))
	}
	c.pushAttributes(&s.Push)
	c.pushStatus(&s.Push.Status)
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
	c.discards(s.Discards)
}

func confirmationName(state api.ConfirmationState) string {
	switch state {
	case api.PendingConfirmation:
		return "pending"
	case api.Unsubscribed:
		return "unsubscribed"
	}
	return "confirmed"
}
