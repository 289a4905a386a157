package frontend

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/api"
)

// An account can subscribe its own queues to a topic that is shared with it; see api.Subscription.Queue. Only that account changes such a
// subscription. The topic's account sees it and can delete it. No third account sees it.

var (
	errOnlyOwnQueues      = api.ErrDenied("the topic belongs to another account, so a subscription can deliver only to a queue of your account")
	errOthersSubscription = api.ErrDenied("another account has created the subscription, and only that account can change it")
)

// isHidden reports whether a subscription of the target's topic is one of a third account.
func (t *Target) isHidden(s *api.Subscription) bool {
	return t.isForeign() && s.Account() != s.Owner && s.Account() != t.caller.Principal.Account()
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
