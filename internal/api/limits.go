package api

// Range is a closed range of whole numbers, as the API documents its parameters.
type Range struct{ Min, Max int64 }

// Contains reports whether Min <= v <= Max.
func (r Range) Contains(v int64) bool { return r.Min <= v && v <= r.Max }

// Limits are the limits of the API (docs/reference/limits.md). A running server has one value, which all front ends and the
// controller use. Times are in seconds and sizes in bytes, as in the API.
type Limits struct {
	QueuesPerOwner            int // exceeding it gives ErrQueueLimit
	SourcesPerDeadLetterQueue int // queues that may share one dead-letter queue; exceeding it gives ErrDeadLetterBinds

	TopicsPerOwner        int // exceeding it gives ErrTopicLimit
	SubscriptionsPerTopic int // exceeding it gives ErrSubscriptionLimit
	Tags                  int // of a message or subscription
	TagLength             int // characters
	BindingKeys           int // of a subscription
	KeyLength             int // bytes of a routing or binding key
	KeyDots               int // in a routing or binding key
	EndpointLength        int // bytes
	CALength              int // bytes of certificates of a subscription

	BatchEntries   int // messages or handles in one batch call
	ReceiveEntries int // messages or handles in one call, for a protocol that has no limit of its own
	BatchBytes     int // sum of the bodies of one batch
	RequestBytes   int // one HTTP request's body or query, still url-encoded
	Parameters     int // in one HTTP request

	MaxMsgHeapNum       Range
	PollingWaitSeconds  Range
	VisibilityTimeout   Range // of a queue or a receive; a lock may also be changed to end at once
	MaxMsgSize          Range
	MsgRetentionSeconds Range
	RewindSeconds       Range
	DelaySeconds        Range
	MaxReceiveCount     Range
	MaxTimeToLive       Range
	FirstQueryInterval  Range
	MaxQueryCount       Range
	MaxInFlight         Range
	MaxInFlightPerGroup Range
	MaxGroups           Range
	DedupWindowSeconds  Range
	MaxDedupIDs         Range
	RetryDelaySeconds   Range // also of the longest retry delay
	TopicRetention      Range // seconds
	ListLimit           Range
	SubscriptionList    Range // limit of ListSubscriptionByTopic
	SubscriptionOffset  Range // its offset
	DefaultListLimit    int64

	PushSecret      Range // bytes of a secret that signs deliveries
	PushRate        Range // deliveries per second to one endpoint
	PushConcurrency Range // concurrent deliveries to one endpoint
}

// DefaultLimits returns the limits of the published API. Where its pages disagree, the larger limit applies: bodies up to 1 MiB, a
// batch up to 1 MiB, rewind up to the longest retention. A delay may be ten years instead of the published 70 days, because
// reminders are often scheduled further ahead. A request may be 4 MiB, because url-encoding can triple a body of 1 MiB.
func DefaultLimits() Limits {
	return Limits{
		QueuesPerOwner:            1000,
		SourcesPerDeadLetterQueue: 6,
		TopicsPerOwner:            1000,
		SubscriptionsPerTopic:     500,
		Tags:                      5,
		TagLength:                 16,
		BindingKeys:               5,
		KeyLength:                 64,
		KeyDots:                   15,
		EndpointLength:            500,
		CALength:                  16 << 10,
		BatchEntries:              16,
		ReceiveEntries:            256,
		BatchBytes:                1 << 20,
		RequestBytes:              4 << 20,
		Parameters:                256,
		MaxMsgHeapNum:             Range{1_000_000, 1_000_000_000},
		PollingWaitSeconds:        Range{0, 30},
		VisibilityTimeout:         Range{1, 43200},
		MaxMsgSize:                Range{1024, 1 << 20},
		MsgRetentionSeconds:       Range{60, 1_296_000},
		RewindSeconds:             Range{0, 1_296_000},
		DelaySeconds:              Range{0, 315_360_000},
		MaxReceiveCount:           Range{1, 1000},
		MaxTimeToLive:             Range{300, 43200},
		FirstQueryInterval:        Range{1, 3600},
		MaxQueryCount:             Range{1, 100},
		MaxInFlight:               Range{1, 10_000_000},
		MaxInFlightPerGroup:       Range{0, 10_000_000},
		MaxGroups:                 Range{0, 1 << 21}, // a rewind lists all groups in one log entry
		DedupWindowSeconds:        Range{0, 86400},
		MaxDedupIDs:               Range{0, 1 << 24},
		RetryDelaySeconds:         Range{0, 43200},
		TopicRetention:            Range{60, 1_296_000},
		ListLimit:                 Range{0, 50},
		SubscriptionList:          Range{0, 100},
		SubscriptionOffset:        Range{0, 1000},
		DefaultListLimit:          20,
		PushSecret:                Range{16, 256},
		PushRate:                  Range{0, 100_000},
		PushConcurrency:           Range{0, 1000},
	}
}

// MinShortRetention is the shortest retention of a queue that TDMQ documents, in seconds. API 2.0 accepts it only with shortRetention.
const MinShortRetention = 30

// RelaxedLimits are for tests that want a full heap, an expired message or a full dead-letter queue without
// sending a million messages or waiting for minutes. Only lower bounds and the number of queues differ.
func RelaxedLimits() Limits {
	l := DefaultLimits()
	l.QueuesPerOwner = 1_000_000
	l.MaxMsgHeapNum.Min = 1
	l.MaxMsgSize.Min = 1
	l.MsgRetentionSeconds.Min = 1
	l.TopicRetention.Min = 1
	l.MaxTimeToLive.Min = 1
	return l
}
