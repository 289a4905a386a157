package meta

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// This file has the rules for FIFO topics, and for the subscriptions that SNS clients create.

// checkTopicGroups refuses the combinations of a topic's group settings that are not supported.
func checkTopicGroups(topic *api.Topic, settings *api.TopicGroupSettings) *api.Error {
	switch g := topic.Groups; {
	case settings.FIFO != nil && *settings.FIFO != g.FIFO:
		return api.ErrUnsupported("whether a topic is FIFO is chosen when it is created, and cannot be changed; create a new topic")
	case !g.FIFO && (g.DedupByContent || g.DedupPerGroup):
		return api.ErrUnsupported("only a FIFO topic can deduplicate by content or per group")
	case g.FIFO && topic.DedupWindow() == 0:
		return api.ErrUnsupported("a FIFO topic always deduplicates, so its dedupWindowSeconds must be at least 1")
	}
	return nil
}

// checkDeliveryPolicy refuses values that no front end accepts, and from which no schedule of retries can be computed.
func checkDeliveryPolicy(p *api.DeliveryPolicy) *api.Error {
	r := &p.Retry
	negative := min(r.Retries, r.NoDelayRetries, r.MinDelayRetries, r.MaxDelayRetries, p.Rate) < 0 || r.MinDelay < 0
	if negative || r.Retries >= maxSeconds || r.MaxDelay < r.MinDelay {
		return api.ErrParameterRange("DeliveryPolicy")
	}
	return nil
}

// createdBySNS reports whether an SNS client has created the subscription.
//
// Invariant: a subscription has a format of SNS if and only if it has an SNS identity, and other subscriptions have no SNS attributes.
func createdBySNS(sub *api.Subscription) bool { return sub.SNS.UUID != "" }

// applySNSSettings completes sub, which is old with all settings applied except settings.SNS. It refuses changes that would make a
// subscription of an SNS client inconsistent, whichever protocol has requested them.
func (s *State) applySNSSettings(sub, old *api.Subscription, settings *api.SubscriptionSettings) *api.Error {
	if !createdBySNS(old) {
		if settings.SNS != (api.SNSSubscriptionSettings{}) {
			return api.ErrUnsupported("only a subscription that an SNS client has created can have SNS attributes")
		}
		return nil
	}
	if sub.Protocol == api.ProtocolQueue && !sub.Format.OfSNS() {
		sub.Format = old.Format // CMQ's formats are ignored for every queue; see api.SubscriptionSettings.Apply
	}
	identity, fixed := settings.SNS.Identity, old.SNS.SNSIdentity
	if identity != nil && s.level >= featureMovableLinks {
		fixed.BaseURL = identity.BaseURL
	}
	switch {
	case identity != nil && *identity != fixed:
		return api.ErrUnsupported("the ARN of a subscription is assigned when it is created, and cannot be changed")
	case sub.Endpoint != old.Endpoint: // the owner of the new endpoint has not confirmed the subscription
		return api.ErrUnsupported("the endpoint of a subscription that an SNS client has created cannot be changed; create a new subscription")
	case !sub.Format.OfSNS():
		return api.ErrUnsupported("a subscription that an SNS client has created must have the format SNS or SNS_RAW")
	case sub.ByAgent(): // an agent does not have the signing key
		return api.ErrUnsupported("an agent cannot deliver a subscription that an SNS client has created")
	}
	return cmp.Or(settings.SNS.Apply(&sub.SNS, s.nowTime()), checkDeliveryPolicy(&sub.SNS.Delivery))
}

// checkFIFOSubscription checks that a subscription fits the type of its topic. For a subscription of an SNS client, it also applies
// the rules of SNS for FIFO queues. The queue need not exist, so those rules apply only when the settings name the queues.
func (s *State) checkFIFOSubscription(topic *api.Topic, sub, old *api.Subscription, settings *api.SubscriptionSettings) *api.Error {
	if sub.Protocol != api.ProtocolQueue {
		if topic.Groups.FIFO {
			return api.ErrUnsupported("a FIFO topic delivers only to queues")
		}
		return nil
	}
	target := s.find(sub.Queue())
	if !createdBySNS(sub) || target == nil || !target.Attributes.Groups.FIFO {
		return nil
	}
	movesLinks := sub.SNS.BaseURL != old.SNS.BaseURL
	switch dlq := s.byID(sub.Push.DeadLetter); {
	case settings.SNS.Identity != nil && !movesLinks && !topic.Groups.FIFO:
		return api.ErrUnsupported("an SNS client cannot subscribe a FIFO queue to a standard topic")
	case settings.DeadLetter != nil && dlq != nil && !dlq.Attributes.Groups.FIFO:
		return api.ErrUnsupported("the subscription of a FIFO queue must have a FIFO queue as its dead-letter queue")
	}
	return nil
}

// auditActionOf returns the name under which the audit log shows a change of a subscription.
func auditActionOf(settings *api.SubscriptionSettings) string {
	switch c := settings.SNS.Confirmation; {
	case c == nil:
		return "SetSubscriptionAttributes"
	case c.State == api.Confirmed:
		return "ConfirmSubscription"
	case c.State == api.Unsubscribed:
		return "Unsubscribe"
	}
	return "RequestConfirmation"
}

// confirmationExpired reports whether the subscription has been unconfirmed for api.ConfirmationTimeout at the time now.
func confirmationExpired(sub *api.Subscription, now time.Time) bool {
	c := &sub.SNS.Confirmation
	return c.State != api.Confirmed && now.Sub(time.UnixMilli(c.Since)) >= api.ConfirmationTimeout
}

// ExpiredSubscriptions returns the commands that delete the subscriptions whose confirmation has expired at the time now.
func (t *Table) ExpiredSubscriptions(now time.Time) (list []*Unsubscribe) {
	for _, sub := range valuesOf(sortedmap.Keys(t.unconfirmed), t.subscriptions) {
		if confirmationExpired(sub, now) {
			list = append(list, &Unsubscribe{Owner: sub.Owner, Topic: t.TopicByID(sub.Topic).Name, Name: sub.Name, IfExpired: true})
		}
	}
	return list
}

// SubscribedUnder returns the accounts whose topic with this name has a subscription with this AWS account number in its ARN.
func (t *Table) SubscribedUnder(number, name string) (owners []string) {
	suffix := ":" + number + ":" + name
	hasNumber := func(s *api.Subscription) bool { return strings.HasSuffix(s.SNS.TopicARN, suffix) }
	for _, account := range t.Accounts() {
		if topic := t.Topic(account.Number, name); topic != nil && slices.ContainsFunc(t.Subscriptions(topic.ID), hasNumber) {
			owners = append(owners, account.Number)
		}
	}
	return owners
}
