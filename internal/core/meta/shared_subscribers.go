package meta

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// This file has the rules for the subscriptions that another account makes to a shared topic; see api.Subscription.Queue.

// subscriberShare is the part of a topic's limit on subscriptions that one other account may use: a tenth.
const subscriberShare = 10

// maySubscribe reports whether the account owns the topic, or has a share that allows subscribing.
func (t *tables) maySubscribe(account string, topic *api.Topic) bool {
	return account == topic.Owner || t.shareForSubscribing(account, topic) != nil
}

// shareForSubscribing returns the first share that lets the account subscribe to the topic, or nil.
func (t *tables) shareForSubscribing(account string, topic *api.Topic) *api.Sharing {
	for _, x := range t.SharedWith(account) {
		if x.Owner == topic.Owner && api.FoldName(x.Name) == api.FoldName(topic.Name) && x.AllowsSubscribing() {
			return x
		}
	}
	return nil
}

// SubscriberOf returns the account to which a subscription's alarms and metrics belong, and its name for the topic.
func (t *Table) SubscriberOf(sub *api.Subscription) (account, topicName string) {
	topic := t.TopicByID(sub.Topic)
	if sub.Account() != sub.Owner {
		if x := t.shareForSubscribing(sub.Account(), topic); x != nil {
			return x.With, x.As
		}
	}
	return sub.Owner, topic.Name
}

// QueueOf returns the queue to which a subscription delivers. It is nil if the queue does not exist, or its account may not subscribe. The
// subscription outlives its share only if two sites have made conflicting changes.
func (t *Table) QueueOf(sub *api.Subscription) *api.Queue {
	if topic := t.TopicByID(sub.Topic); sub.Account() != sub.Owner && (topic == nil || !t.maySubscribe(sub.Account(), topic)) {
		return nil
	}
	return t.Queue(sub.Queue())
}

// subscriptionsOf returns the subscriptions that an account has made to a topic.
func (s *State) subscriptionsOf(account string, topic *api.Topic) []*api.Subscription {
	others := func(sub *api.Subscription) bool { return sub.Account() != account }
	return slices.DeleteFunc(valuesByKey(s.subscribed, topic.ID, s.subscriptions), others)
}

// checkSubscriber checks a new subscription that may be of another account than the topic's.
func (s *State) checkSubscriber(topic *api.Topic, sub *api.Subscription) *api.Error {
	switch account, limit := sub.Account(), max(1, s.maxSubscriptions/subscriberShare); {
	case account == topic.Owner:
	case s.SharedLevel() < featureSharedSubscribers:
		return api.ErrUpgradePending
	case !s.maySubscribe(account, topic):
		return api.ErrTopicNotExist
	case len(s.subscriptionsOf(account, topic)) >= limit:
		return api.ErrUnsupported("an account can have at most %d subscriptions of a topic that is shared with it; delete one first", limit)
	}
	return nil
}

// endSubscriptions deletes the subscriptions that have lost their permission, after the share x was removed or replaced.
func (s *State) endSubscriptions(x *api.Sharing) {
	if x == nil || !x.AllowsSubscribing() {
		return
	}
	topic := s.findTopic(x.Owner, x.Name)
	if topic == nil || s.maySubscribe(x.With, topic) {
		return
	}
	for _, sub := range s.subscriptionsOf(x.With, topic) {
		s.dropSubscription(topic, sub)
	}
}
