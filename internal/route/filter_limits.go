package route

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/filterpolicy"
)

// A set serves no other request while it matches each message of a publish against each subscription. So a publish of
// more than 16 messages, which only TCP allows, must not cost more than 16 messages cost at a topic with the default
// maximum of 500 subscriptions.
const (
	maxUsualPublish   = 16
	maxPublishMatches = maxUsualPublish * 500
)

// checkPublishWork refuses a publish that would take too long to apply. The router checks the number of messages,
// because a leader of an earlier release does not.
func checkPublishWork(table Table, t *api.Topic, publish *api.Publish) error {
	if n := len(publish.Bodies); n > maxUsualPublish {
		subscriptions := table.CountSubscriptions(t.ID)
		if n*subscriptions > maxPublishMatches {
			return api.ErrUnsupported("the publish has %d messages; publish at most %d at once to a topic with %d subscriptions",
				n, max(maxUsualPublish, maxPublishMatches/subscriptions), subscriptions)
		}
	}
	return checkFilterLimits(table, t, publish)
}

// checkFilterLimits refuses a publish if the topic's body policies cannot be applied to its messages within the limits. Leaders do that
// themselves, but those of releases before api.FeatureFilterBudget do not. They would treat a body that exceeds a limit as a mismatch.
func checkFilterLimits(table Table, t *api.Topic, publish *api.Publish) error {
	if table.SharedLevel() >= api.FeatureFilterBudget {
		return nil
	}
	budget := filterpolicy.NewBudget()
	var messages []*filterpolicy.Message
	for i, body := range publish.Bodies {
		if len(body) > t.MaxMsgSize || !filterpolicy.MayExceedLimits(body) { // unpublishable refuses a body that is too long
			continue
		}
		var attributes api.PackedAttributes
		if i < len(publish.Attributes) {
			attributes = publish.Attributes[i]
		}
		messages = append(messages, filterpolicy.NewMessage(attributes, body, budget))
	}
	if len(messages) == 0 {
		return nil
	}
	for _, s := range table.Subscriptions(t.ID) {
		if !s.Policy.OnBody || s.SNS.Confirmation.State != api.Confirmed {
			continue
		}
		policy, invalid := filterpolicy.Parse(s.Policy)
		if invalid != nil {
			continue
		}
		for _, message := range messages {
			policy.Match(message)
		}
		if refusal := budget.Err(); refusal != nil {
			return refusal
		}
	}
	return nil
}
