package api

import (
	"slices"
	"time"
)

// MaxAttempts returns the maximum number of delivery attempts: the first attempt and the strategy's retries (docs/guides/push.md).
// The 176 retries with exponential backoff take a day.
func (s Strategy) MaxAttempts() int {
	if s == BackoffRetry {
		return 1 + 3
	}
	return 1 + 176
}

// InOrder reports whether messages are delivered one at a time, so that a failing delivery blocks later ones. The published service
// documents this for BACKOFF_RETRY, and PushAttributes.Ordered requests it. A FIFO subscription keeps the order only within each
// group, with either strategy. A subscription with a format of SNS has only the timing of BACKOFF_RETRY.
func (s *Subscription) InOrder() bool {
	return s.Push.Ordered || s.Strategy == BackoffRetry && !s.Push.FIFO && !s.Format.OfSNS()
}

// MaxAttempts returns the maximum number of delivery attempts. t is the subscription's topic.
func (s *Subscription) MaxAttempts(t *Topic) int {
	if retry := s.EffectiveDeliveryPolicy(t).Retry; retry != (RetryPolicy{}) {
		return 1 + retry.Retries
	}
	return s.Strategy.MaxAttempts()
}

// UsesQueueDelay reports whether messages get the delay of the subscribed queue, counted from their arrival there.
func (s *Subscription) UsesQueueDelay() bool { return s.Push.QueueDelay || s.Format.OfSNS() }

// GroupPolicy returns how the subscription's shard delivers messages that have a group id.
func (a *PushAttributes) GroupPolicy() GroupPolicy {
	return GroupPolicy{FIFO: a.FIFO, MaxInFlight: a.MaxInFlightPerGroup}
}

// CheckGroups refuses the combinations of FIFO and MaxInFlightPerGroup with other attributes that are not supported.
func (s *Subscription) CheckGroups() *Error {
	switch p := &s.Push; {
	case p.GroupPolicy() == GroupPolicy{}:
	case s.Protocol == ProtocolQueue:
		return ErrUnsupported("a subscription that forwards to a queue cannot be FIFO or have maxInFlightPerGroup; use these settings of the queue")
	case p.FIFO && p.MaxInFlightPerGroup > 0:
		return ErrUnsupported("a FIFO subscription cannot have maxInFlightPerGroup, because it delivers one message of each group at a time")
	case p.FIFO && p.Ordered:
		return ErrUnsupported("a subscription cannot be both FIFO (order within each group) and ordered (one order for all messages)")
	case s.InOrder():
		return ErrUnsupported("a subscription that is ordered or uses BACKOFF_RETRY cannot have maxInFlightPerGroup, because it delivers one message at a time")
	}
	return nil
}

// subscriptionLock is the default visibility timeout of a push. A delivery takes at most 15 s, and recording its outcome may take as
// long again.
const subscriptionLock = 30 * time.Second

// deadLetterTime is how long a message is kept after it is due for the dead-letter queue, because that queue's set may be
// unreachable.
const deadLetterTime = 24 * time.Hour

// ShardAttributes returns the queue attributes of the subscription's shard. t is the subscription's topic.
//
// A message that is forwarded to a queue is never received, so the limit on attempts does not apply to it: forwarding is retried
// until it succeeds or the topic's retention ends. A message that reaches either limit goes to the dead-letter queue, if there is
// one.
func (s *Subscription) ShardAttributes(t *Topic) ShardAttributes {
	a := ShardAttributes{
		MaxMsgHeapNum:     DefaultLimits().MaxMsgHeapNum.Max, // one full subscription must not make a publish fail
		VisibilityTimeout: subscriptionLock,
		MsgRetention:      t.MsgRetention,
		MaxInFlight:       DefaultMaxInFlight,
		Site:              t.Site,
		Groups:            s.Push.GroupPolicy(),
	}
	if s.InOrder() {
		a.MaxInFlight = 1
	}
	if s.Push.DeadLetter != 0 {
		a.DeadLetter = DeadLetterPolicy{
			Queue: s.Push.DeadLetter, Policy: PolicyEither, MaxReceiveCount: s.MaxAttempts(t), MaxTimeToLive: t.MsgRetention,
		}
		a.MsgRetention += deadLetterTime
	}
	return a
}

// Subscriber returns the filter and delivery settings that the subscription's shard needs. t is the subscription's topic.
func (s *Subscription) Subscriber(t *Topic) *Subscriber {
	return &Subscriber{
		Topic: t.ID.Shard(), Filter: t.Filter, Tags: s.Tags, Keys: s.Keys, Headers: s.Headers, Policy: s.Policy,
		Inactive: s.SNS.Confirmation.State != Confirmed, Forward: s.Protocol == ProtocolQueue, DuplicateOf: s.DuplicateOf,
	}
}

// Equal reports whether both have the same settings. Either may be nil.
func (s *Subscriber) Equal(o *Subscriber) bool {
	if s == nil || o == nil {
		return s == o
	}
	return s.Topic == o.Topic && s.Filter == o.Filter && s.Forward == o.Forward && slices.Equal(s.Tags, o.Tags) && slices.Equal(s.Keys, o.Keys) &&
		slices.Equal(s.Headers, o.Headers) && s.Policy == o.Policy && s.Inactive == o.Inactive && s.DuplicateOf == o.DuplicateOf
}

// DefaultFormat returns the default format of deliveries: the published service's JSON for HTTP, and the plain body for all other
// protocols.
func (p Protocol) DefaultFormat() Format {
	if p == ProtocolHTTP {
		return FormatJSON
	}
	return FormatSimplified
}
