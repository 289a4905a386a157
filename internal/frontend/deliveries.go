package frontend

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// ListAttempts returns a page of the attempts of the target's subscription; see Topics.
func (b *Backend) ListAttempts(
	ctx context.Context, t Target, outcome api.AttemptOutcome, from api.AttemptPosition, limit int,
) (api.AttemptPage, error) {
	if _, err := b.subscriptionOf(ctx, &t); err != nil { // it may be hidden from the caller
		return api.AttemptPage{}, err
	}
	page, err := b.unguardedFor(&t).ListAttempts(ctx, t.owner, t.name, t.subscription, outcome, from, limit)
	if !b.canSeeResponses(ctx, &t) {
		for i := range page.Attempts {
			page.Attempts[i].Response = ""
		}
	}
	return page, err
}

// canSeeResponses reports whether the caller may read what the endpoint of the target's subscription has answered. That
// may quote a message, or the path of the URL. On a shared topic, the subscription must be of the caller's account.
func (b *Backend) canSeeResponses(ctx context.Context, t *Target) bool {
	if !b.isAllowed(t.caller, Subscribe, t.localName, t.subscription) {
		return false
	}
	s, err := b.subscriptionOf(ctx, t)
	return err == nil && s.Account() == t.caller.Principal.Account()
}

// KeepsResponses reports whether traces may store the responses of endpoints. Nodes of the previous level would show
// them to callers who may not subscribe.
func (b *Backend) KeepsResponses() bool { return b.unguarded.SharedLevel() >= api.FeatureDeliveryTools }

// HurryForAgent makes the waiting retries of an agent's subscription due now. The change of a URL has done that
// already, but before the agent knew the new URL.
func (b *Backend) HurryForAgent(t Target) error {
	ctx, cancel := clock.WithTimeout(context.Background(), b.clock, lookupTimeout)
	defer cancel()
	for _, known := range b.unguarded.KnownSubscription(t.owner, t.id.Shard()) {
		s := known.Subscription
		if s.Account() == t.owner && api.FoldName(s.Push.Agent) == api.FoldName(t.name) {
			_, err := b.unguarded.HurryRetries(ctx, t.caller.traceCaller(), t.id.Shard())
			return err
		}
	}
	return api.ErrSubscriptionNotExist
}

// ResendToSubscription gives the target's subscription one message of the topic's history again. Like
// RewindSubscription, it accepts a target of any action, and it needs the same permissions.
func (b *Backend) ResendToSubscription(ctx context.Context, t Target, id api.MsgID) error {
	audited, err := b.checkReplayAccess(&t)
	if err != nil {
		return err
	}
	err = b.unguardedFor(&t).ResendToSubscription(ctx, t.caller.traceCaller(), t.owner, t.name, t.subscription, id)
	t.caller.Audit.recordResendToSubscription(&audited, id, err)
	return err
}

// CheckResend returns the refusal that ResendToSubscription would return now. It changes nothing.
func (b *Backend) CheckResend(ctx context.Context, t Target, id api.MsgID) error {
	if _, err := b.checkReplayAccess(&t); err != nil {
		return err
	}
	return b.unguardedFor(&t).CheckResend(ctx, t.owner, t.name, t.subscription, id)
}
