package api

import (
	"cmp"
	"time"
)

// The defaults of new queues and topics, in every protocol. Tencent's published defaults can lose messages: a queue is
// too small for a notification of SNS, and a topic's retention is shorter than a weekend.
//
// The metadata applies the published defaults to a command that omits a setting, and must keep doing so for old logs.
// So the front ends write these values into the command, with SetDefaults.
const (
	SafeQueueMsgSize   = 1 << 20            // as in SQS
	SafeTopicMsgSize   = 256 << 10          // as in SNS
	SafeTopicRetention = 4 * 24 * time.Hour // as for a queue
)

// SafeQueueAttributes returns the attributes of a new queue that is given no settings.
func SafeQueueAttributes() QueueAttributes {
	a := DefaultQueueAttributes()
	a.MaxMsgSize = SafeQueueMsgSize
	a.MaxMsgHeapNum = DefaultLimits().MaxMsgHeapNum.Max
	return a
}

// SetDefaults completes the settings of a new queue.
func (s *QueueSettings) SetDefaults(name string) {
	s.MaxMsgSize = cmp.Or(s.MaxMsgSize, new(int64(SafeQueueMsgSize)))
	s.MaxMsgHeapNum = cmp.Or(s.MaxMsgHeapNum, new(SafeQueueAttributes().MaxMsgHeapNum))
	s.KeepDeduplication(name, true)
}

// SetDefaults completes the settings of a new topic.
func (s *TopicSettings) SetDefaults() {
	s.MaxMsgSize = cmp.Or(s.MaxMsgSize, new(int64(SafeTopicMsgSize)))
	s.MsgRetentionSeconds = cmp.Or(s.MsgRetentionSeconds, new(int64(SafeTopicRetention/time.Second)))
}

// SetDefaults completes the settings of a new subscription. The formats of SNS use the queue's delay without a setting.
func (s *SubscriptionSettings) SetDefaults() {
	toQueue := s.Protocol != nil && *s.Protocol == ProtocolQueue
	ofSNS := s.Format != nil && s.Format.OfSNS()
	if toQueue && !ofSNS {
		s.QueueDelay = cmp.Or(s.QueueDelay, new(true))
	}
}

// DefaultSubscription returns a subscription with the defaults that help texts and forms show.
func DefaultSubscription() Subscription {
	return Subscription{Strategy: ExponentialRetry, Format: FormatJSON, Push: PushAttributes{QueueDelay: true}}
}
