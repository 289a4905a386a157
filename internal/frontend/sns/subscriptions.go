package sns

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
)

type subscribeInput struct {
	topicInput
	Protocol   string
	Endpoint   string
	Attributes map[string]string `query:"Attributes.entry,key,value"`
	ReturnARN  bool              `query:"ReturnSubscriptionArn"`
}

// subscriptionInput is the input of an action that takes only a subscription.
type subscriptionInput struct {
	SubscriptionARN string `query:"SubscriptionArn"`
}

// subscribe succeeds for an existing subscription if the given attributes equal its current attributes.
func (c call) subscribe(in *subscribeInput) error {
	// Generating the key cannot be interrupted, and takes seconds on a busy machine, so it precedes the timeout.
	if err := c.Backend().PrepareSigningKey(); err != nil {
		return err
	}
	return c.withTimeout(func(ctx context.Context) error {
		return frontend.RetryAfterConflict(func() error { return c.subscribeOnce(ctx, in) })
	})
}

func (c call) subscribeOnce(ctx context.Context, in *subscribeInput) error {
	a, err := parseTopicARN("TopicArn", in.TopicARN)
	if err != nil {
		return err
	}
	in.Protocol = lowerWord(in.Protocol)
	name, exists, err := c.Backend().NameForEndpoint(ctx, &c.Caller, a.name, endpointOfRequest(in.Protocol, in.Endpoint))
	if err != nil {
		return err
	}
	t, err := c.findTopic(ctx, a, name)
	if denied, is := errors.AsType[*frontend.Denied](err); is {
		denied.Name = a.name // see NameForEndpoint
	}
	if err != nil {
		return err
	}
	wanted, err := c.readEndpoint(in.Protocol, in.Endpoint, exists)
	if err != nil {
		return err
	}
	change, err := c.readSubscriptionAttributes(in.Attributes, wanted)
	if err != nil {
		return err
	}
	s, created, err := c.findOrCreate(ctx, t, exists, c.creationSettings(t, in, wanted, change))
	if err == nil && !created {
		err = c.subscribeAgain(ctx, t, s, change)
	}
	if errors.Is(err, api.ErrSubscriptionNotExist) {
		return api.ErrTopicChanged // the subscription has been deleted, and the next one may get another name
	}
	if err != nil {
		return err
	}
	result := &subscriptionInput{c.subscriptionARN(a, s)}
	if needsConfirmation := protocols[in.Protocol].confirmed && (created || s.SNS.Confirmation.State != api.Confirmed); needsConfirmation && !in.ReturnARN {
		result.SubscriptionARN = "pending confirmation"
	}
	c.Result = result
	return nil
}

// creationSettings returns the settings of a new subscription. wanted is the result of readEndpoint.
func (c call) creationSettings(t *topic, in *subscribeInput, wanted *api.Subscription, change *subscriptionChange) api.SubscriptionSettings {
	settings, stored := change.SubscriptionSettings, maps.Clone(change.stored)
	settings.Protocol, settings.Endpoint, settings.Strategy = &wanted.Protocol, &wanted.Endpoint, &wanted.Strategy
	if settings.Format == nil {
		settings.Format = &wanted.Format
	}
	if wanted.Endpoint != in.Endpoint {
		stored[endpointAttribute] = in.Endpoint
	}
	settings.SNS.Stored = awscall.ChangeOfAttributes(stored)
	settings.SNS.Identity = c.NewIdentity(c.arn(t.address))
	if protocols[in.Protocol].confirmed {
		settings.SNS.Confirmation = frontend.NewConfirmation(api.PendingConfirmation)
	}
	return settings
}

// findOrCreate returns the subscription that is the target of t. It creates the subscription unless it was seen to exist. Many clients
// subscribe at each start, and a refused change would be written to the log.
func (c call) findOrCreate(ctx context.Context, t *topic, exists bool, settings api.SubscriptionSettings) (s *api.Subscription, created bool, err error) {
	if exists {
		s, err = c.Backend().FindSubscription(ctx, t.target)
		if err == nil && s.SNS.Confirmation.State == api.Unsubscribed {
			err = c.deleteEnded(ctx, t, s)
		}
		return s, false, err
	}
	id, err := c.Backend().Subscribe(ctx, t.target, settings)
	if err != nil && !errors.Is(err, api.ErrSubscriptionExists) {
		return nil, false, err
	}
	s, err = c.Backend().FindSubscription(ctx, t.target)
	return s, err == nil && s.ID == id, err
}

// deleteEnded deletes a subscription that its endpoint has ended with the link, and returns api.ErrSubscriptionNotExist. SNS clients see
// such a subscription as deleted, so its attributes must not conflict with those of a new Subscribe. If the caller may not unsubscribe,
// deleteEnded returns nil, and the subscription is used again.
func (c call) deleteEnded(ctx context.Context, t *topic, s *api.Subscription) error {
	target, denied := c.Backend().Authorize(&c.Caller, frontend.Unsubscribe, t.address.name, t.target.Subscription())
	if denied != nil {
		return nil
	}
	return cmp.Or(c.Backend().UnsubscribeIfUnchanged(ctx, target, s), error(api.ErrSubscriptionNotExist))
}

// subscribeAgain handles a Subscribe for the existing subscription s. MassTransit searches the message of the error for the word "exists".
func (c call) subscribeAgain(ctx context.Context, t *topic, s *api.Subscription, change *subscriptionChange) error {
	if !s.Format.OfSNS() {
		return invalid("Endpoint", "The topic has a subscription %s that a CMQ client has created. cmq needs this name for the endpoint.", s.Name)
	}
	if len(change.values) > 0 { // the result of the comparison reveals the subscription's attributes
		if _, denied := c.Backend().Authorize(&c.Caller, frontend.GetSubscriptionAttributes, t.address.name, s.Name); denied != nil {
			return denied
		}
	}
	current := c.subscriptionAttributes(t, s)
	current[scopeAttribute] = scopeOf(s)
	current[deliveryAttribute] = WithSubscriptionDefaults(current[deliveryAttribute])
	if sameStart(change.ReplayFrom, storedReplayStart(s)) {
		current[replayAttribute] = change.values[replayAttribute]
	}
	// Up to release 0.4.0, a subscription lost its dead-letter queue when that was deleted, but kept the text. The same
	// Subscribe restores the policy of such a subscription.
	redrive := change.values[redriveAttribute]
	restore := redrive != "" && s.Push.DeadLetter == 0 && awscall.SameValue(redrive, s.SNS.Stored.Map()[redriveAttribute])
	if restore {
		current[redriveAttribute] = redrive
	}
	for _, name := range slices.Sorted(maps.Keys(change.values)) {
		if a, b := change.values[name], current[name]; a != b && !c.Reserve(awscall.MemoryPerJSONByte*(len(a)+len(b))) {
			return frontend.ErrNoRequestMemory
		}
		if !awscall.SameValue(change.values[name], current[name]) {
			return invalid("Attributes", "Subscription already exists with different attributes: %s differs.", name)
		}
	}
	if restore {
		target, denied := c.Backend().Authorize(&c.Caller, frontend.SetSubscriptionAttributes, t.address.name, s.Name)
		if denied != nil {
			return denied
		}
		settings := api.SubscriptionSettings{DeadLetter: change.DeadLetter, If: &api.SubscriptionCondition{ID: s.ID}}
		if err := c.Backend().SetSubscriptionAttributes(ctx, target, settings); err != nil {
			return err
		}
	}
	return c.Backend().SubscribeAgain(ctx, t.target, s)
}

type confirmInput struct {
	topicInput
	Token                     string
	AuthenticateOnUnsubscribe string
}

// confirmSubscription needs no permission, because the token proves that the caller owns the endpoint.
func (c call) confirmSubscription(ctx context.Context, in *confirmInput) error {
	a, err := parseTopicARN("TopicArn", in.TopicARN)
	if err != nil {
		return err
	}
	authenticated := strings.EqualFold(in.AuthenticateOnUnsubscribe, "true")
	if authenticated && c.Caller.Principal == nil {
		return authorizationError.With("A request with AuthenticateOnUnsubscribe must be signed.")
	}
	var arn string
	err = c.withLinkOwner(a, func(owner string) (err error) {
		arn, err = c.Backend().ConfirmSubscription(ctx, &c.Caller, owner, a.name, in.Token, authenticated)
		return err
	})
	if isNotFound(err) {
		return invalid("Token", "The token belongs to no subscription of this topic. A token that is not used expires after %.0f hours.", api.ConfirmationTimeout.Hours())
	}
	c.Result = &subscriptionInput{arn}
	return err
}

// unsubscribe succeeds if the subscription does not exist.
func (c call) unsubscribe(ctx context.Context, in *subscriptionInput) error {
	if c.Caller.Principal == nil {
		a, uuid, err := parseSubscriptionARN(in.SubscriptionARN)
		if err == nil {
			err = c.withLinkOwner(a, func(owner string) error { return c.Backend().UnsubscribeByLink(ctx, &c.Caller, owner, a.name, uuid) })
		}
		return ignoreNotFound(err)
	}
	t, s, err := c.subscriptionAt(ctx, in.SubscriptionARN)
	if err == nil {
		err = c.Backend().UnsubscribeByID(ctx, t.target, s.ID)
	}
	return ignoreNotFound(err)
}
