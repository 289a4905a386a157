package api

import (
	"cmp"
	"time"
)

// SNSTopic has the attributes of a topic that only SNS clients can set.
type SNSTopic struct {
	Tags TextMap
	// Stored has the attributes that cmq returns as they were given, such as Policy. The effects of these texts are in the other fields.
	Stored TextMap
	// RequireTLS refuses publishing on connections without TLS, in every protocol.
	RequireTLS bool
	// SignWithSHA256 selects signature version 2 for envelopes. Otherwise they have version 1, which uses SHA-1.
	SignWithSHA256 bool
	Delivery       TopicDeliveryPolicy
}

// SNSTopicSettings changes an SNSTopic. A nil field was not given.
type SNSTopicSettings struct {
	Tags           *MapChange
	Stored         *MapChange
	RequireTLS     *bool
	SignWithSHA256 *bool
	Delivery       *TopicDeliveryPolicy
}

// Apply changes the attributes. It fails with ErrTopicTags, ErrTopicChanged or ErrParameters.
func (s *SNSTopicSettings) Apply(a *SNSTopic) *Error {
	set(&a.RequireTLS, s.RequireTLS)
	set(&a.SignWithSHA256, s.SignWithSHA256)
	set(&a.Delivery, s.Delivery)
	switch {
	case cmp.Or(s.Tags.applyTo(&a.Tags), s.Stored.applyTo(&a.Stored)) != nil:
		return ErrTopicChanged
	case len(a.Tags.Map()) > MaxQueueTags || len(a.Tags) > MaxTextMap:
		return ErrTopicTags
	case len(a.Stored) > MaxTextMap:
		return ErrParameters
	}
	return nil
}

// SNSSubscription has the attributes of a subscription that an SNS client has created. Other subscriptions have the zero value.
type SNSSubscription struct {
	SNSIdentity
	Confirmation Confirmation
	Delivery     DeliveryPolicy
	Stored       TextMap // as for a topic
}

// SNSIdentity has the values that name a subscription in envelopes. They are fixed when the subscription is created, except
// that BaseURL can be changed.
type SNSIdentity struct {
	// UUID ends the subscription's ARN. It is random and secret, because an unsigned request with the ARN can unsubscribe.
	UUID      string
	TopicARN  string
	BaseURL   string // the scheme and host with which the URLs in envelopes begin, unless the node has a public URL
	Principal string // the ARN of the user who subscribed
}

// ARN returns the subscription's ARN.
func (i *SNSIdentity) ARN() string { return i.TopicARN + ":" + i.UUID }

// SNSSubscriptionSettings changes an SNSSubscription. A nil field was not given.
type SNSSubscriptionSettings struct {
	Identity     *SNSIdentity // after the creation, only its BaseURL may differ
	Confirmation *Confirmation
	Delivery     *DeliveryPolicy
	Stored       *MapChange
}

// Apply changes the attributes at the time now. It fails with ErrTopicChanged or ErrParameters.
func (s *SNSSubscriptionSettings) Apply(a *SNSSubscription, now time.Time) *Error {
	set(&a.SNSIdentity, s.Identity)
	set(&a.Delivery, s.Delivery)
	if s.Confirmation != nil {
		a.Confirmation = *s.Confirmation
		a.Confirmation.Since = now.UnixMilli()
	}
	switch {
	case s.Stored.applyTo(&a.Stored) != nil:
		return ErrTopicChanged
	case len(a.Stored) > MaxTextMap:
		return ErrParameters
	}
	return nil
}

// Confirmation says whether the owner of an endpoint has agreed to get a topic's messages. The zero value means that the subscription
// needs no confirmation.
type Confirmation struct {
	State ConfirmationState
	Token string // random and secret; confirms the subscription
	// Authenticated is set if a signed request with AuthenticateOnUnsubscribe has confirmed. Then only a signed request can unsubscribe.
	Authenticated bool
	// Since is when the Confirmation was last set, in Unix milliseconds. Its value in settings is ignored.
	Since int64
}

// SubscriptionCondition makes a change or a deletion depend on what the caller has read before.
type SubscriptionCondition struct {
	ID           SubscriptionID // another subscription may have taken the name
	Confirmation *Confirmation  // nil: any. Since is not compared
}

// Check fails with ErrSubscriptionNotExist if s is another subscription, and with ErrTopicChanged if s has another confirmation. A nil
// condition always holds.
func (c *SubscriptionCondition) Check(s *Subscription) *Error {
	switch {
	case c == nil:
		return nil
	case c.ID != s.ID:
		return ErrSubscriptionNotExist
	case c.Confirmation == nil:
		return nil
	}
	want, has := c.Confirmation, &s.SNS.Confirmation
	if want.State != has.State || want.Token != has.Token || want.Authenticated != has.Authenticated {
		return ErrTopicChanged
	}
	return nil
}

// ConfirmationState is the state of a Confirmation. The numbers are stored and must not change.
type ConfirmationState uint8

// The states. A subscription that stays in any state but Confirmed for ConfirmationTimeout is deleted.
const (
	Confirmed           ConfirmationState = iota
	PendingConfirmation                   // the subscription gets no messages yet
	Unsubscribed                          // the endpoint's owner has unsubscribed with the link in a message, and can undo that with Token
)

// ConfirmationTimeout is how long a Confirmation's token is valid.
const ConfirmationTimeout = 48 * time.Hour

// DeliveryPolicy controls the deliveries to an HTTP endpoint that an SNS client has subscribed. A zero field was not given.
type DeliveryPolicy struct {
	Retry       RetryPolicy
	Rate        int // maximum deliveries per second
	ContentType string
}

// TopicDeliveryPolicy is the DeliveryPolicy for the subscriptions of a topic.
type TopicDeliveryPolicy struct {
	Default          DeliveryPolicy
	DisableOverrides bool // the subscriptions' own policies are ignored
}

// RetryPolicy is a schedule of retries in four phases: without delay, after MinDelay, after delays that rise along Curve, and after
// MaxDelay. A policy that was given has a MinDelay of at least a second.
type RetryPolicy struct {
	Retries                                          int // in all phases
	NoDelayRetries, MinDelayRetries, MaxDelayRetries int
	MinDelay, MaxDelay                               time.Duration
	Curve                                            BackoffCurve
}

// BackoffCurve says how the delays of a RetryPolicy rise. The numbers are stored and must not change.
type BackoffCurve uint8

// The backoff functions of SNS.
const (
	LinearBackoff BackoffCurve = iota
	ArithmeticBackoff
	GeometricBackoff
	ExponentialBackoff
)

// EffectiveDeliveryPolicy combines the DeliveryPolicy of the subscription with that of its topic t. It returns the zero value
// unless an SNS client has subscribed an HTTP endpoint.
func (s *Subscription) EffectiveDeliveryPolicy(t *Topic) DeliveryPolicy {
	if s.Protocol != ProtocolHTTP || !s.Format.OfSNS() {
		return DeliveryPolicy{}
	}
	policy, own := t.SNS.Delivery.Default, s.SNS.Delivery
	if t.SNS.Delivery.DisableOverrides {
		return policy
	}
	return DeliveryPolicy{
		Retry: cmp.Or(own.Retry, policy.Retry), Rate: cmp.Or(own.Rate, policy.Rate), ContentType: cmp.Or(own.ContentType, policy.ContentType),
	}
}

// FilterPolicy is a filter on the attributes or the JSON body of a message, in the language of SNS. Package filterpolicy implements
// it. The zero value matches every message.
type FilterPolicy struct {
	Text   string // JSON
	OnBody bool   // the policy applies to the body instead of the attributes
}

// Limits of filter policies.
const (
	MaxFilterPolicyBytes        = 256 << 10
	MaxFilterPoliciesPerTopic   = 200
	MaxFilterPoliciesPerAccount = 10_000
)

// TopicGroups says how a topic treats the keys of messages.
type TopicGroups struct {
	// FIFO topics keep the order within each message group, need deduplication ids, and deliver only to queues.
	// It is fixed at creation.
	FIFO           bool
	DedupByContent bool // a message without a deduplication id gets the hash of its body
	DedupPerGroup  bool // equal deduplication ids in different groups are not duplicates
}

// TopicGroupSettings changes TopicGroups. A nil field was not given.
type TopicGroupSettings struct {
	FIFO           *bool // at creation only
	DedupByContent *bool
	DedupPerGroup  *bool
}

// SigningKey is the RSA key with which the cluster signs SNS envelopes.
type SigningKey struct {
	PrivateKey  string // PKCS #8 in Base64; stored like the other secrets of the metadata
	Certificate string // PEM; it is public
}

// HasFixedFormat reports whether the format is part of the subscription's SNS protocol, which is so for email, email-json and sms.
func (s *Subscription) HasFixedFormat() bool {
	return s.Format.OfSNS() && (s.Protocol == ProtocolMail || s.Protocol == ProtocolSMS)
}

// OfSNS reports whether the format is FormatSNS or FormatSNSRaw.
func (f Format) OfSNS() bool { return f == FormatSNS || f == FormatSNSRaw }
