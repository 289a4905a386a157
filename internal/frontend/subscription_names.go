package frontend

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"

	"github.com/opencmq/cmq/internal/api"
)

// An SNS client gives no name to a subscription, so the name is a hash of the endpoint. Names are unique within a topic, so concurrent
// requests cannot subscribe an endpoint twice.
//
// Users who may not see the endpoint see the name. The hash is therefore keyed, or they could test guesses of a password, a phone number
// or a queue name against it. The key is the cluster's signing key, which all nodes of both sites have. Existing subscriptions are found
// by their endpoint, because release 0.3.0 named them by a hash without a key, and because a link to another site
// replaces the key.

// Endpoint is the endpoint that an SNS client wants to subscribe.
type Endpoint struct {
	Text string                       // the protocol and the endpoint, in a form that is equal for equal endpoints
	IsOf func(*api.Subscription) bool // reports whether a subscription has this endpoint
}

// NameForEndpoint returns the name of the SNS subscription that the caller's topic has for the endpoint. If there is none, it returns the
// name for a new one. The name may be shown only after the request is authorized, because it confirms a guess of the endpoint.
func (g *Guard) NameForEndpoint(ctx context.Context, caller *Caller, topic string, e Endpoint) (name string, exists bool, err error) {
	account := caller.Principal.Account()
	owner := account
	if shared := g.unguarded.Shared(account, true, topic); shared != nil {
		owner, topic = shared.Owner, shared.Name
	}
	matches := func(s *api.Subscription) bool { return s.SNS.UUID != "" && s.Account() == account && e.IsOf(s) }
	s, err := findSubscription(ctx, g.unguarded, owner, topic, "", matches)
	if err == nil {
		return s.Name, true, nil
	}
	if !errors.Is(err, api.ErrSubscriptionNotExist) {
		return "", false, err
	}
	key, err := g.unguarded.SigningKey(ctx)
	if err != nil {
		return "", false, err
	}
	hash := hmac.New(sha256.New, []byte(key.PrivateKey))
	hash.Write([]byte(owner + "/" + api.FoldName(topic) + " ")) // or a user could compute the names with a topic of their own
	if owner != account {
		hash.Write([]byte(account + " "))
	}
	hash.Write([]byte(e.Text))
	return "sns-" + hex.EncodeToString(hash.Sum(nil)[:12]), false, nil
}
