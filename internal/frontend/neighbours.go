package frontend

import (
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// SubscriptionsInto lists the subscriptions that deliver to the target, which is a queue, or have it as their dead-letter queue. It
// omits those whose attributes the caller may not read. It uses this node's copy of the metadata.
func (b *Backend) SubscriptionsInto(t Target) (list []api.AgentSubscription) {
	q := b.KnownQueue(t)
	if q == nil || t.isForeign() {
		return nil
	}
	quiet := *t.caller // the caller has not asked for the subscriptions, so a refusal is not audited
	quiet.Audit = nil
	for _, known := range b.unguarded.KnownSubscriptions(t.owner) {
		s := known.Subscription
		delivers := s.Protocol == api.ProtocolQueue && strings.EqualFold(s.Endpoint, q.Name)
		if !delivers && s.Push.DeadLetter != q.ID {
			continue
		}
		to, denied := b.Authorize(&quiet, GetSubscriptionAttributes, known.Topic.Name, s.Name)
		if denied != nil {
			continue
		}
		stored := *s
		stored.Endpoint = *to.storedEndpoint(&s.Endpoint) // KnownSubscriptions removes the subscriber's account
		list = append(list, api.AgentSubscription{Topic: b.redactTopic(&to, known.Topic), Subscription: b.redactSubscription(&to, &stored)})
	}
	return list
}
