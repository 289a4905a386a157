package frontend

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"

	"github.com/opencmq/cmq/internal/api"
)

// A subscription that an SNS client creates has two secrets. Its token confirms it, and the UUID in its ARN unsubscribes it. A request
// that has one of them needs no signature and no permission. Therefore no response contains the token, and only callers with the
// permission Unsubscribe get the secret UUID; see redactSubscription. Other callers get a public UUID, which works only in signed requests.

// NewSubscriptionUUID returns a value for api.SNSIdentity.UUID.
func NewSubscriptionUUID() string { return formatUUID(randomBytes(16)) }

// NewConfirmation returns a confirmation with a new token.
func NewConfirmation(state api.ConfirmationState) *api.Confirmation {
	return &api.Confirmation{State: state, Token: hex.EncodeToString(randomBytes(32))}
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b) // never fails
	return b
}

func formatUUID(b []byte) string {
	return api.FormatUUID(binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:]))
}

// PublicUUID returns the UUID in the ARN of a subscription that has no secret UUID, or whose secret UUID the caller may not see.
func PublicUUID(s *api.Subscription) string {
	hash := sha256.Sum256(fmt.Appendf(nil, "%d/%s", uint64(s.ID), s.Name))
	return formatUUID(hash[:])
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

// NameOfSubscription returns the name of the subscription with this secret or public UUID, so that a request can be authorized. If there
// is no such subscription, it returns a name that no subscription can have. The result of authorization then does not reveal whether
// the topic exists.
func (g *Guard) NameOfSubscription(ctx context.Context, caller *Caller, topic, uuid string) (string, error) {
	owner := caller.Principal.Account()
	if shared := g.unguarded.Shared(owner, true, topic); shared != nil {
		owner, topic = shared.Owner, shared.Name
	}
	hasUUID := func(s *api.Subscription) bool { return isSecret(s.SNS.UUID, uuid) || PublicUUID(s) == uuid }
	s, err := findSubscription(ctx, g.unguarded, owner, topic, "", hasUUID)
	switch {
	case errors.Is(err, api.ErrSubscriptionNotExist):
		return "(unknown)", nil
	case err != nil:
		return "", err
	}
	return s.Name, nil
}

func (b *Backend) subscriptionOf(ctx context.Context, t *Target) (*api.Subscription, error) {
	named := func(s *api.Subscription) bool { return api.FoldName(s.Name) == api.FoldName(t.subscription) }
	return findSubscription(ctx, b.unguardedFor(t), t.owner, t.name, t.subscription, named)
}

// FindSubscription returns the subscription's current settings. Like FindTopic, it accepts a target of any action.
func (b *Backend) FindSubscription(ctx context.Context, t Target) (*api.Subscription, error) {
	s, err := b.subscriptionOf(ctx, &t)
	return b.redactSubscription(&t, s), err
}

// RequestConfirmation sends the request for confirmation again, unless the subscription is confirmed. The token stays the same, because
// the endpoint may be about to use it.
func (b *Backend) RequestConfirmation(ctx context.Context, t Target) error {
	s, err := b.subscriptionOf(ctx, &t)
	if err != nil || s.SNS.Confirmation.State == api.Confirmed {
		return err
	}
	return b.setConfirmation(ctx, t.caller, t.name, s, &api.Confirmation{State: api.PendingConfirmation, Token: s.SNS.Confirmation.Token})
}

// setConfirmation includes the identity, so that the change fails if another subscription has taken the name meanwhile.
func (b *Backend) setConfirmation(ctx context.Context, caller *Caller, topic string, s *api.Subscription, to *api.Confirmation) error {
	settings := api.SubscriptionSettings{SNS: api.SNSSubscriptionSettings{Identity: &s.SNS.SNSIdentity, Confirmation: to}}
	return b.unguarded.SetSubscriptionAttributes(caller.withActor(ctx), s.Owner, topic, s.Name, settings)
}

// findBySecret is findSubscription for a request whose secret replaces a signature. It records a wrong secret for the audit log.
func (b *Backend) findBySecret(ctx context.Context, caller *Caller, owner, topic string, matches func(*api.Subscription) bool) (*api.Subscription, error) {
	s, err := findSubscription(ctx, b.unguarded, owner, topic, "", matches)
	if errors.Is(err, api.ErrSubscriptionNotExist) {
		caller.Audit.RecordAuthFailure(caller.RemoteAddr, "", api.ErrSubscriptionNotExist)
	}
	return s, err
}

// ConfirmSubscription confirms the subscription that has this token, and returns its ARN. The caller needs no Principal. With
// authenticated, only signed requests can unsubscribe afterwards. It fails with ErrSubscriptionNotExist if the token is wrong.
func (b *Backend) ConfirmSubscription(ctx context.Context, caller *Caller, owner, topic, token string, authenticated bool) (arn string, err error) {
	s, err := b.findBySecret(ctx, caller, owner, topic, func(s *api.Subscription) bool { return isSecret(s.SNS.Confirmation.Token, token) })
	if err != nil {
		return "", err
	}
	if current := s.SNS.Confirmation; current.State != api.Confirmed || authenticated && !current.Authenticated {
		err = b.setConfirmation(ctx, caller, topic, s, &api.Confirmation{State: api.Confirmed, Token: token, Authenticated: authenticated})
	}
	return s.SNS.ARN(), err
}

// UnsubscribeByLink ends the subscription that has this secret UUID. The caller needs no Principal. An endpoint that has confirmed the
// subscription gets a new token, with which it can undo this. It fails with ErrSubscriptionNotExist if the UUID is wrong.
func (b *Backend) UnsubscribeByLink(ctx context.Context, caller *Caller, owner, topic, uuid string) error {
	s, err := b.findBySecret(ctx, caller, owner, topic, func(s *api.Subscription) bool { return isSecret(s.SNS.UUID, uuid) })
	if err != nil {
		return err
	}
	switch current := s.SNS.Confirmation; {
	case current.Authenticated:
		return api.ErrDenied("the subscription was confirmed with AuthenticateOnUnsubscribe, so only a signed request can unsubscribe")
	case current.Token == "": // its protocol has no confirmations
		return b.unguarded.Unsubscribe(caller.withActor(ctx), owner, topic, s.Name)
	case current.State != api.Confirmed:
		return nil
	}
	return b.setConfirmation(ctx, caller, topic, s, NewConfirmation(api.Unsubscribed))
}
