package frontend

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/api"
)

// This file changes the api.Confirmation of a subscription. Each method reads the subscription, and then makes its change on the
// condition that the subscription and its confirmation are still the same.

// maxConflicts limits how often a request starts again because other requests have changed its subscription.
const maxConflicts = 5

// RetryAfterConflict calls attempt until it returns anything but api.ErrTopicChanged, or has been repeated maxConflicts times.
func RetryAfterConflict(attempt func() error) error {
	err := attempt()
	for n := 0; n < maxConflicts && errors.Is(err, api.ErrTopicChanged); n++ {
		err = attempt()
	}
	return err
}

// unchanged returns the condition that s is still as it was read.
func unchanged(s *api.Subscription) api.SubscriptionCondition {
	return api.SubscriptionCondition{ID: s.ID, Confirmation: &s.SNS.Confirmation}
}

func (b *Backend) setConfirmation(ctx context.Context, caller *Caller, topic string, s *api.Subscription, to *api.Confirmation) error {
	settings := api.SubscriptionSettings{SNS: api.SNSSubscriptionSettings{Confirmation: to}, If: new(unchanged(s))}
	return b.unguarded.SetSubscriptionAttributes(caller.withActor(ctx), s.Owner, topic, s.Name, settings)
}

// reread returns the secrets of seen, which is a result of FindSubscription for the target. It fails with api.ErrTopicChanged if the
// subscription has been replaced, or the state of its confirmation has changed.
func (b *Backend) reread(ctx context.Context, t *Target, seen *api.Subscription) (*api.Subscription, error) {
	s, err := b.subscriptionOf(ctx, t)
	if err == nil && (s.ID != seen.ID || s.SNS.Confirmation.State != seen.SNS.Confirmation.State) {
		return nil, api.ErrTopicChanged
	}
	return s, err
}

// SubscribeAgain repeats the effects of Subscribe for seen, which is a result of FindSubscription. A confirmed subscription gets the
// messages that are published after it returns. Any other subscription gets the request for confirmation again, with the same token,
// because the endpoint may be about to use that. It can fail like api.SubscriptionCondition.Check.
func (b *Backend) SubscribeAgain(ctx context.Context, t Target, seen *api.Subscription) error {
	if seen.SNS.Confirmation.State == api.Confirmed {
		return b.unguardedFor(&t).UpdateSubscriptionShard(ctx, t.owner, t.name, t.subscription)
	}
	s, err := b.reread(ctx, &t, seen)
	if err != nil {
		return err
	}
	return b.setConfirmation(ctx, t.caller, t.name, s, &api.Confirmation{State: api.PendingConfirmation, Token: s.SNS.Confirmation.Token})
}

// UnsubscribeIfUnchanged deletes seen, which is a result of FindSubscription, unless the state of its confirmation has changed. It can
// fail like api.SubscriptionCondition.Check.
func (b *Backend) UnsubscribeIfUnchanged(ctx context.Context, t Target, seen *api.Subscription) error {
	s, err := b.reread(ctx, &t, seen)
	if err != nil {
		return err
	}
	return b.unguardedFor(&t).UnsubscribeIf(t.caller.withActor(ctx), t.owner, t.name, t.subscription, unchanged(s))
}

// ConfirmSubscription confirms the subscription that has this token, and returns its ARN. The caller needs no Principal. With
// authenticated, only signed requests can unsubscribe afterwards. It fails with ErrSubscriptionNotExist if the token is wrong.
func (b *Backend) ConfirmSubscription(ctx context.Context, caller *Caller, owner, topic, token string, authenticated bool) (arn string, err error) {
	err = RetryAfterConflict(func() error {
		s, err := findSubscription(ctx, b.unguarded, owner, topic, "", func(s *api.Subscription) bool { return isSecret(s.SNS.Confirmation.Token, token) })
		if err != nil {
			return err
		}
		arn = s.SNS.ARN()
		if current := s.SNS.Confirmation; current.State == api.Confirmed && (current.Authenticated || !authenticated) {
			return b.unguarded.UpdateSubscriptionShard(ctx, owner, topic, s.Name)
		}
		return b.setConfirmation(ctx, caller, topic, s, &api.Confirmation{State: api.Confirmed, Token: token, Authenticated: authenticated})
	})
	if errors.Is(err, api.ErrSubscriptionNotExist) {
		b.recordRefusedLink(caller, "ConfirmSubscription", owner, topic, "no subscription has this token")
	}
	return arn, err
}

var errLinkDisabled = api.ErrDenied("only a signed request can unsubscribe a queue, a phone number, or an endpoint that was confirmed with " +
	"AuthenticateOnUnsubscribe")

// NeedsSignedUnsubscribe reports whether the link in the messages of s is refused. The link is for the owner of an endpoint who has
// confirmed the subscription. A queue has no such owner: whichever account may read it would get the link.
func NeedsSignedUnsubscribe(s *api.Subscription) bool {
	return s.SNS.Confirmation.Authenticated || s.SNS.Confirmation.Token == ""
}

// UnsubscribeByLink ends the subscription that has this secret UUID. The caller needs no Principal. The endpoint gets a new token, with
// which it can undo this. It fails with ErrSubscriptionNotExist if the UUID is wrong.
func (b *Backend) UnsubscribeByLink(ctx context.Context, caller *Caller, owner, topic, uuid string) error {
	err := RetryAfterConflict(func() error {
		s, err := findSubscription(ctx, b.unguarded, owner, topic, "", func(s *api.Subscription) bool { return isSecret(s.SNS.UUID, uuid) })
		if err != nil {
			return err
		}
		switch {
		case NeedsSignedUnsubscribe(s):
			b.recordRefusedLink(caller, Unsubscribe.String(), owner, topic, "the subscription needs a signed request")
			return errLinkDisabled
		case s.SNS.Confirmation.State != api.Confirmed:
			return b.unguarded.UpdateSubscriptionShard(ctx, owner, topic, s.Name)
		}
		return b.setConfirmation(ctx, caller, topic, s, NewConfirmation(api.Unsubscribed))
	})
	if errors.Is(err, api.ErrSubscriptionNotExist) {
		b.recordRefusedLink(caller, Unsubscribe.String(), owner, topic, "no subscription has this ARN")
	}
	return err
}

// recordRefusedLink records the refusal of a request whose secret replaces a permission. The record names only a topic that exists,
// because anybody can choose the names in such a request.
func (b *Backend) recordRefusedLink(caller *Caller, action, owner, topic, why string) {
	record := api.AuditCount{Address: host(caller.RemoteAddr), Action: action, Refusal: why}
	if caller.Principal != nil {
		record.Actor = caller.actor()
	}
	if t := b.unguarded.KnownTopic(owner, topic); t != nil {
		record.On = "topic " + t.Owner + "/" + t.Name
	}
	caller.Audit.RecordRefusal(record)
}
