package frontend

import (
	"context"
	"errors"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// An account can subscribe its own queues to a topic that is shared with it; see api.Subscription.Queue. Only that account changes such a
// subscription. The topic's account sees it and can delete it. Every other account sees only its own subscriptions.

var (
	errOnlyOwnQueues      = api.ErrDenied("the topic belongs to another account, so a subscription can deliver only to a queue of your account")
	errOthersSubscription = api.ErrDenied("another account has created the subscription, and only that account can change it")
	errOthersName         = api.ErrDenied("another account has a subscription with this name; choose another name")
)

// isHidden reports whether a subscription of the target's topic does not exist for the caller.
func (t *Target) isHidden(s *api.Subscription) bool {
	return t.isForeign() && s.Account() != t.caller.Principal.Account()
}

// checkSharedSubscribe checks a new subscription to a topic of another account. A name that a hidden subscription has
// is not refused with ErrSubscriptionExists, because clients conclude from that error that they are subscribed.
func (b *Backend) checkSharedSubscribe(ctx context.Context, t *Target, s *api.SubscriptionSettings) error {
	if s.Protocol == nil || *s.Protocol != api.ProtocolQueue {
		return errOnlyOwnQueues
	}
	hasName := func(other *api.Subscription) bool {
		return api.FoldName(other.Name) == api.FoldName(t.subscription) && t.isHidden(other)
	}
	_, err := findSubscription(ctx, b.unguardedFor(t), t.owner, t.name, t.subscription, hasName)
	switch {
	case err == nil:
		return errOthersName
	case errors.Is(err, api.ErrSubscriptionNotExist):
		return nil
	}
	return err
}

// hideOthersLoads removes the subscriptions of other accounts from the load of a shared topic. The topic's totals stay.
func (b *Backend) hideOthersLoads(account string, load *api.TopicLoad) {
	load.FailingSubscriptions = 0
	for id := range load.Subscriptions {
		if len(b.unguarded.KnownSubscription(account, id.Shard())) == 0 {
			delete(load.Subscriptions, id)
			delete(load.Problems, id)
		} else if slices.ContainsFunc(load.Problems[id], api.Problem.IsFailure) {
			load.FailingSubscriptions++
		}
	}
}

// storedEndpoint returns the stored form of an endpoint that the caller has given for a subscription of the target's topic.
func (t *Target) storedEndpoint(endpoint *string) *string {
	if endpoint == nil || !t.isForeign() {
		return endpoint
	}
	return new(api.EndpointInAccount(t.caller.Principal.Account(), *endpoint))
}

// ownSubscription checks that the caller's account has created the target, which is a subscription. For a subscription to a shared topic,
// it returns the condition that the name still means that subscription. Otherwise the condition is nil.
func (b *Backend) ownSubscription(ctx context.Context, t *Target) (*api.SubscriptionCondition, error) {
	s, err := b.subscriptionOf(ctx, t)
	switch {
	case errors.Is(err, api.ErrSubscriptionNotExist) && !t.isForeign(): // the action reports whether the topic or the subscription is missing
		return nil, nil
	case err != nil:
		return nil, err
	case s.Account() != t.caller.Principal.Account():
		return nil, errOthersSubscription
	case t.isForeign():
		return &api.SubscriptionCondition{ID: s.ID}, nil
	}
	return nil, nil
}
