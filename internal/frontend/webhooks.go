package frontend

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// This file has the rules for the URL, the push headers and the signature of a subscription. They depend on values that
// are stored encrypted, so the metadata cannot check them; see api.SubscriptionSettings.IfVersion.

// maxChangeAttempts limits how often a change is checked again because the subscription has changed since the check.
const maxChangeAttempts = 3

// checkNewWebhook checks the settings of a new subscription, and makes the names of its headers canonical.
func (b *Backend) checkNewWebhook(s *api.SubscriptionSettings) error {
	if s.NewEndpoint != nil {
		return api.ErrUnsupported("newEndpoint changes an existing subscription; a new subscription has only endpoint")
	}
	if !s.Added().AnyGiven() {
		return nil
	}
	_, err := applyToWebhook(new(api.Subscription), s)
	return err
}

// checkWebhookChange is checkNewWebhook for an existing subscription. It sets s.IfVersion if the result depends on it.
func (b *Backend) checkWebhookChange(ctx context.Context, t *Target, s *api.SubscriptionSettings) error {
	if s.NewEndpoint != nil {
		if denied := b.deniedOnNamed(t.caller, Subscribe, t.localName, t.subscription); denied != nil {
			return denied
		}
		if refusal := checkURL(*s.NewEndpoint); refusal != nil {
			return refusal
		}
	}
	isAdded := s.Added().AnyGiven()
	if !isAdded && s.Secret == nil {
		return nil
	}
	old, err := b.subscriptionOf(ctx, t)
	_, isDryRun := b.unguarded.(dryRun)
	switch isMissing := errors.Is(err, api.ErrSubscriptionNotExist); {
	case isMissing && isDryRun: // an earlier step of the client may create it
		return nil
	case isMissing && b.KnownTopic(*t) == nil:
		return api.ErrTopicNotExist
	case err != nil:
		return err
	case !isAdded && !old.Push.StandardWebhooks:
		return nil
	}
	s.IfVersion = &old.Version
	changed, err := applyToWebhook(old, s)
	if err != nil || s.NewEndpoint == nil {
		return err
	}
	return b.checkMove(old, changed, s)
}

// applyToWebhook returns the subscription after the change, or the reason why it could not be delivered.
func applyToWebhook(old *api.Subscription, s *api.SubscriptionSettings) (*api.Subscription, error) {
	if s.PushHeaders != nil {
		checked, refusal := checkPushHeaders(s.PushHeaders, old.Push.Headers)
		if refusal != nil {
			return nil, refusal
		}
		s.PushHeaders = checked
	}
	changed := new(*old)
	s.Apply(changed, 0)
	if refusal := changed.CheckWebhook(); refusal != nil {
		return nil, refusal
	}
	if _, ok := api.StandardWebhooksKey(changed.Push.Secret); changed.Push.StandardWebhooks && !ok {
		return nil, api.ErrStandardWebhooksSecret
	}
	if u, err := url.Parse(changed.Endpoint); err == nil && u.User != nil && changed.Push.Headers.Map()["Authorization"] != "" {
		return nil, api.ErrUnsupported("a subscription cannot have both a user name in its URL and the push header " +
			"Authorization; remove one of them")
	}
	return changed, nil
}

// checkMove checks a change of the URL. Whoever chooses a new server must know the credentials that it gets. That
// includes the push secret: a signature does not cover the URL, so the new server could replay it to the old one.
func (b *Backend) checkMove(old, changed *api.Subscription, s *api.SubscriptionSettings) error {
	if refusal := s.CheckProtocol(old.Protocol); refusal != nil {
		return refusal
	}
	if old.Format.OfSNS() {
		return api.ErrUnsupported("the endpoint of a subscription with the format SNS or SNS_RAW cannot be changed; " +
			"create a new subscription")
	}
	isRepeated := changed.Endpoint == old.Endpoint && !old.ByAgent()
	if b.CheckURL != nil && !changed.ByAgent() && !isRepeated && b.CheckURL(changed.Endpoint) != nil {
		return api.ErrEndpoint // without the reason, which would reveal details of the server's network
	}
	if api.SameOrigin(old.Endpoint, changed.Endpoint) {
		return nil
	}
	var kept []string
	if old.Push.Secret != "" && s.Secret == nil {
		kept = append(kept, "push-secret")
	}
	for name := range old.Push.Headers.All() {
		isGiven := s.PushHeaders != nil && (s.PushHeaders.Set.Map()[name] != "" || slices.Contains(s.PushHeaders.Remove, name))
		if api.IsHiddenHeader(name) && !isGiven {
			kept = append(kept, "push-header "+name)
		}
	}
	if len(kept) > 0 {
		return api.ErrUnsupported("the new URL has another scheme, host or port, so the same change must give "+
			"these credentials again or remove them: %s", strings.Join(kept, ", "))
	}
	return nil
}

// CheckAgentLevel fails with ErrSubscriptionNotExist if an agent of this level would ignore settings of the target. An
// agent keeps its last list of subscriptions while it cannot get a new one.
func (b *Backend) CheckAgentLevel(t Target, level api.SharedLevel) error {
	for _, known := range b.unguardedFor(&t).KnownSubscription(t.owner, t.id.Shard()) {
		if known.Subscription.Push.AgentLevel() > level {
			return api.ErrSubscriptionNotExist
		}
	}
	return nil
}

// TestMessage returns the body for a TestSubscription without one. It is the text, or a JSON object with the text if
// the endpoint would parse the body as JSON, as the libraries of Standard Webhooks do.
func (b *Backend) TestMessage(ctx context.Context, t Target, text string) []byte {
	s, err := b.subscriptionOf(ctx, &t) // TestSubscription reports an error
	if err != nil {
		return []byte(text)
	}
	isJSON := s.Push.StandardWebhooks || strings.Contains(strings.ToLower(s.Push.Headers.Map()["Content-Type"]), "json")
	if !isJSON {
		return []byte(text)
	}
	return api.CompactJSON(map[string]string{"test": text})
}
