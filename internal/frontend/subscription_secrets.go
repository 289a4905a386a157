package frontend

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"math"
	"uuid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/notification"
)

// A subscription that an SNS client creates has two secrets. Its token confirms it, and the UUID in its ARN unsubscribes it (but see
// NeedsSignedUnsubscribe). A request that has one of them needs no signature and no permission. Therefore no response contains the token,
// and only callers with the permission Unsubscribe get the secret UUID; see redactSubscription. Other callers get a public UUID, which works
// only in signed requests.

// NewSubscriptionUUID returns a value for api.SNSIdentity.UUID.
func NewSubscriptionUUID() string { return uuid.NewV4().String() }

// NewConfirmation returns a confirmation with a new token.
func NewConfirmation(state api.ConfirmationState) *api.Confirmation {
	return &api.Confirmation{State: state, Token: hex.EncodeToString(randomBytes(32))}
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b) // never fails
	return b
}

// isSecret compares in constant time. An empty secret matches nothing.
func isSecret(secret, given string) bool {
	return secret != "" && subtle.ConstantTimeCompare([]byte(secret), []byte(given)) == 1
}

// findSubscription returns the first subscription of the topic that matches. It fails with ErrSubscriptionNotExist also if the topic
// does not exist.
func findSubscription(ctx context.Context, in Topics, owner, topic, search string, matches func(*api.Subscription) bool) (*api.Subscription, error) {
	_, all, err := in.ListSubscriptions(ctx, owner, topic, search, 0, math.MaxInt)
	if err != nil && !errors.Is(err, api.ErrTopicNotExist) {
		return nil, err
	}
	for _, s := range all {
		if matches(s) {
			return s, nil
		}
	}
	return nil, api.ErrSubscriptionNotExist
}

// NameOfSubscription returns the name and the id of the subscription with this secret or public UUID, so that a request can be authorized.
// If there is no such subscription, it returns a name that no subscription can have. The result of authorization then does not reveal
// whether the topic exists.
func (g *Guard) NameOfSubscription(ctx context.Context, caller *Caller, topic, uuid string) (string, api.SubscriptionID, error) {
	owner := caller.Principal.Account()
	if shared := g.unguarded.Shared(owner, true, topic); shared != nil {
		owner, topic = shared.Owner, shared.Name
	}
	hasUUID := func(s *api.Subscription) bool {
		return isSecret(s.SNS.UUID, uuid) || notification.PublicUUID(s) == uuid
	}
	s, err := findSubscription(ctx, g.unguarded, owner, topic, "", hasUUID)
	switch {
	case errors.Is(err, api.ErrSubscriptionNotExist):
		return "(unknown)", 0, nil
	case err != nil:
		return "", 0, err
	}
	return s.Name, s.ID, nil
}

func (b *Backend) subscriptionOf(ctx context.Context, t *Target) (*api.Subscription, error) {
	named := func(s *api.Subscription) bool {
		return api.FoldName(s.Name) == api.FoldName(t.subscription) && !t.isHidden(s)
	}
	return findSubscription(ctx, b.unguardedFor(t), t.owner, t.name, t.subscription, named)
}

// FindSubscription returns the subscription's current settings. Like FindTopic, it accepts a target of any action.
func (b *Backend) FindSubscription(ctx context.Context, t Target) (*api.Subscription, error) {
	s, err := b.subscriptionOf(ctx, &t)
	return b.redactSubscription(&t, s), err
}
