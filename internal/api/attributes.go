package api

import (
	"cmp"
	"time"

	"github.com/opencmq/cmq/internal/base/codec"
)

// DeadLetterPolicy says when a message of a queue moves to the dead-letter queue.
type DeadLetterPolicy struct {
	Queue           QueueID // the dead-letter queue; 0: no policy
	Policy          int     // PolicyReceives, PolicyAge or PolicyEither
	MaxReceiveCount int     // 1..1000 for PolicyReceives
	MaxTimeToLive   time.Duration
}

// The dead-letter policies. The API has the first two; subscriptions use PolicyEither.
const (
	PolicyReceives = 0 // received MaxReceiveCount times without delete
	PolicyAge      = 1 // not consumed within MaxTimeToLive of the send
	PolicyEither   = 2 // whichever comes first
)

// LimitsReceives reports whether a message is dead-lettered after MaxReceiveCount receives.
func (p *DeadLetterPolicy) LimitsReceives() bool { return p.Queue != 0 && p.Policy != PolicyAge }

// LimitsAge reports whether a message is dead-lettered after MaxTimeToLive.
func (p *DeadLetterPolicy) LimitsAge() bool { return p.Queue != 0 && p.Policy != PolicyReceives }

// Cause returns why a message with this receive count and age was dead-lettered. If it reached neither limit, a consumer must have
// requested it.
func (p *DeadLetterPolicy) Cause(receives int, age time.Duration) Cause {
	switch {
	case p.LimitsReceives() && receives >= p.MaxReceiveCount:
		return CauseReceives
	case p.LimitsAge() && age >= p.MaxTimeToLive:
		return CauseAge
	}
	return CauseConsumer
}

// TransactionPolicy says how a queue treats prepared messages, which the producer commits or rolls back later.
type TransactionPolicy struct {
	On                 bool          // prepared messages are accepted; existing ones stay when this is turned off
	FirstQueryInterval time.Duration // between the send, or a query, and the next query
	MaxQueryCount      int           // the producer is no longer asked after this many unanswered queries
}

// QueueAttributes are the settings of one queue. Durations are whole seconds in the API.
type QueueAttributes struct {
	ShardAttributes
	PollingWait time.Duration
	MaxMsgSize  int
	Trace       bool
	Delay       time.Duration // of a message that is sent without a delay of its own
	SQS         SQSAttributes

	DedupIDOptional bool // a FIFO queue with a window accepts messages without a deduplication id in every protocol

	// ShortNumbers exempts a FIFO queue from Sites.LongNumbers, because it was created after level 4. It never changes.
	ShortNumbers bool

	// SQSExtensions lets SQS clients use long delays, priorities, and deduplication ids in a standard queue. It is not
	// in SQS, because those clients can neither see nor change it. Only their front end reads it.
	SQSExtensions bool `json:",omitzero"`
}

// ShardAttributes are the attributes of a queue that the replicated state of its shards needs.
type ShardAttributes struct {
	MaxMsgHeapNum     int64
	VisibilityTimeout time.Duration
	MsgRetention      time.Duration
	Rewind            time.Duration // 0: deleted messages cannot be rewound
	DeadLetter        DeadLetterPolicy
	Transaction       TransactionPolicy
	MaxInFlight       int // messages locked at a time, in each shard; DefaultMaxInFlight if 0
	Site              SitePolicy
	Groups            GroupPolicy
	Dedup             DedupPolicy
	Backoff           Backoff
	Paused            bool // no receive gets a message, and no message ages

	// PurgedBefore is the time of a purge that release 0.5.0 has deferred, in Unix milliseconds. It deletes nothing: it
	// is a time of set 0, so it cannot tell which messages of another set were sent earlier.
	PurgedBefore int64
	// SpareFloor is Placement.CounterFloor for spare shards. Each retirement of one raises it.
	SpareFloor uint64

	Assignment Assignment `json:",omitzero"`
}

// Tagged lists the attributes from level 4 on, with tags below 64. A line here puts an attribute into the log, the snapshots, the
// requests between nodes and sites, and the metadata.
func (a *ShardAttributes) Tagged(t *Tags) {
	t.Flag(1, TagOnly, &a.Paused)
	if Tag(t, 10, TagOnly, &a.PurgedBefore) {
		codec.Int(t.Form, &a.PurgedBefore)
	}
	if Tag(t, 11, TagOnly, &a.SpareFloor) {
		codec.Uint(t.Form, &a.SpareFloor)
	}
	if Tag(t, 16, TagOnly, &a.Assignment) {
		a.Assignment.fields(t.Form)
	}
}

// Tagged lists the attributes from level 4 on. Those that shards do not need have tags from 64.
func (a *QueueAttributes) Tagged(t *Tags) {
	a.ShardAttributes.Tagged(t)
	t.Flag(64, TagOnly, &a.DedupIDOptional)
	t.Flag(65, TagOnly, &a.ShortNumbers)
	if Tag(t, 80, TagOnly, &a.SQS.Awaited) {
		t.Form.Text(&a.SQS.Awaited.Queue)
		codec.Int(t.Form, &a.SQS.Awaited.MaxReceiveCount)
	}
	t.Flag(81, TagOnly, &a.SQSExtensions)
}

// TaggedLevel returns the level that the tagged attributes need, or 0 if all of them are zero.
func (a *ShardAttributes) TaggedLevel() SharedLevel {
	var t Tags
	a.Tagged(&t)
	return t.Level
}

// DefaultMaxInFlight is the default limit on the locked messages of one shard. Each takes about 100 bytes of memory.
const DefaultMaxInFlight = 120_000

// DefaultQueueAttributes returns the defaults of the published API, which documents none for transactions. The
// metadata applies them, so they must not change; see SafeQueueAttributes.
func DefaultQueueAttributes() QueueAttributes {
	return QueueAttributes{
		MaxMsgSize:        65536,
		MaxMsgHeapNum:     100_000_000,
		VisibilityTimeout: 30 * time.Second,
		MsgRetention:      345600 * time.Second,
		Transaction:       TransactionPolicy{FirstQueryInterval: 5 * time.Second, MaxQueryCount: 15},
		MaxInFlight:       DefaultMaxInFlight,
	}
}

// MaxLifetime returns the longest time for which a message is stored. That is its retention or, if it is dead-lettered by age, the
// time that it may need to reach the dead-letter queue, whichever is longer.
func (a *ShardAttributes) MaxLifetime() time.Duration {
	if !a.DeadLetter.LimitsAge() {
		return a.MsgRetention
	}
	return max(a.MsgRetention, a.DeadLetter.MaxTimeToLive+deadLetterTime)
}

// QueueSettings are the attributes that a client passes when it creates or changes a queue. A nil field was not given: it gets the
// default at creation, and is unchanged later. The front end has checked every range. Apply checks the rules that involve other
// attributes, at the point where the queue is changed.
type QueueSettings struct {
	MaxMsgHeapNum       *int64 // messages
	PollingWaitSeconds  *int64
	VisibilityTimeout   *int64 // seconds
	MaxMsgSize          *int64 // bytes
	MsgRetentionSeconds *int64
	RewindSeconds       *int64
	Transaction         *bool
	FirstQueryInterval  *int64 // seconds
	MaxQueryCount       *int64
	Trace               *bool
	MaxInFlight         *int64 // messages locked at a time, in each shard
	DelaySeconds        *int64
	DeadLetter          *DeadLetterSettings
	SiteMode            *SiteMode // has an effect only while the cluster is linked
	SQS                 SQSSettings

	Groups               GroupSettings
	MaxInFlightPerGroup  *int64
	MaxGroups            *int64
	DedupWindowSeconds   *int64
	DedupIDOptional      *bool
	MaxDedupIDs          *int64
	RetryDelaySeconds    *int64
	MaxRetryDelaySeconds *int64
	Paused               *bool
	SQSExtensions        *bool

	// Shards is the number of shards of a new queue, up to MaxActiveShards; 0 means 1. It is not an attribute: the controller passes it
	// beside the settings, and ignores it when a queue is changed.
	Shards int
}

// DeadLetterSettings is a dead-letter policy as a client passes it, with the queue's name instead of its id.
type DeadLetterSettings struct {
	Queue           string
	Policy          int   // PolicyReceives or PolicyAge
	MaxReceiveCount int64 // used with PolicyReceives
	MaxTimeToLive   int64 // seconds; used with PolicyAge
}

// The capacities of QueueTable and AddedQueueSettings. Every replica builds these tables several times for each new queue, and a
// constant capacity lets them stay on the caller's stack.
const queueTableCapacity, addedTableCapacity = 32, 12

// QueueTable returns the settings of a queue, for the change s and the attributes a.
func QueueTable(s *QueueSettings, a *QueueAttributes, l *Limits) SettingTable {
	return appendQueueSettings(make(SettingTable, 0, queueTableCapacity), s, a, l)
}

func appendQueueSettings(t SettingTable, s *QueueSettings, a *QueueAttributes, l *Limits) SettingTable {
	t = append(t, SettingTable{
		{
			Name: "visibilityTimeout", Flag: "visibility-timeout", Type: SecondsSetting, Given: &s.VisibilityTimeout, Value: &a.VisibilityTimeout,
			Range: l.VisibilityTimeout, Published: true,
			Usage: "how long a received message stays in flight, hidden from other consumers, 1s to 12h",
		},
		{
			Name: "pollingWaitSeconds", Flag: "polling-wait", Type: SecondsSetting, Given: &s.PollingWaitSeconds, Value: &a.PollingWait,
			Range: l.PollingWaitSeconds, Published: true,
			Usage: "default time that a receive waits for a message (long polling), 0s to 30s",
		},
		{
			Name: "msgRetentionSeconds", Flag: "retention", Type: SecondsSetting, Given: &s.MsgRetentionSeconds, Value: &a.MsgRetention,
			Range: l.MsgRetentionSeconds, Published: true,
			Usage: "how long a message is kept, received or not, 30s to 360h",
		},
		{
			Name: "rewindSeconds", Flag: "rewind", Type: SecondsSetting, Given: &s.RewindSeconds, Value: &a.Rewind, Range: l.RewindSeconds, Published: true,
			Usage: "how long deleted messages are kept for a rewind, up to the retention; 0s turns rewind off",
		},
		{
			Name: "maxMsgHeapNum", Flag: "max-messages", Given: &s.MaxMsgHeapNum, Value: &a.MaxMsgHeapNum, Range: l.MaxMsgHeapNum, Published: true,
			Usage: "maximum number of messages in the queue, 1000000 to 1000000000",
		},
		{
			Name: "maxMsgSize", Flag: "max-size", Type: BytesSetting, Given: &s.MaxMsgSize, Value: &a.MaxMsgSize, Range: l.MaxMsgSize, Published: true,
			Usage: "maximum message size, in bytes or with a unit as in 64K, 1K to 1M",
		},
		{
			Name: "maxInFlight", Flag: "max-in-flight", Given: &s.MaxInFlight, Value: &a.MaxInFlight, Range: l.MaxInFlight,
			Usage: "maximum number of messages in flight, 1 to 10000000",
		},
	}...)
	t = appendAddedSettings(t, s, a, l)
	t = append(t, SettingTable{
		{
			Name: "fifo", Flag: "fifo", Type: SwitchSetting, Given: &s.Groups.FIFO, Value: &a.Groups.FIFO,
			Section: GroupSection, Fixed: true,
			Usage: "deliver the messages of each group in order, one at a time; cannot be changed later",
		},
		{
			Name: "dedupByContent", Flag: "dedup-by-content", Type: SwitchSetting, Given: &s.Groups.DedupByContent, Value: &a.Dedup.ByContent,
			Section: GroupSection,
			Usage:   "use the SHA-256 of the body for messages without a deduplication id; needs --dedup-window",
		},
		{
			Name: "dedupPerGroup", Flag: "dedup-per-group", Type: SwitchSetting, Given: &s.Groups.DedupPerGroup, Value: &a.Dedup.PerGroup,
			Section: GroupSection,
			Usage:   "treat equal deduplication ids in different groups as different messages; needs --dedup-window",
		},
		{
			Name: "shards", Flag: "shards", Given: new(*int64), Value: new(1), Range: Range{1, MaxActiveShards}, Section: GroupSection, Fixed: true,
			Usage: "number of shards, 1 to 32, of a linked queue or one with --fifo, --dedup-window or --max-in-flight-per-group; cannot be changed later",
		},
		{
			Name: "deadLetterPolicy", Flag: "dead-letter", Type: CompoundSetting,
			Usage: "dead-letter queue, for messages that reach --max-receives or --max-ttl without being deleted",
		},
		{
			Name: "awaitedDeadLetterPolicy", Flag: "awaited-dead-letter", Type: CompoundSetting, Section: MetadataSection, Confirmed: true,
			Usage: "like --dead-letter with --max-receives, for a queue that need not exist; the policy has no effect until that queue is created",
		},
		{
			Name: "transaction", Flag: "transactional", Type: SwitchSetting, Given: &s.Transaction, Value: &a.Transaction.On, Range: Range{0, 1},
			Section: TransactionSection, Published: true,
			Usage: "accept prepared messages, which cannot be received until their producer commits them",
		},
		{
			Name: "firstQueryInterval", Flag: "first-query", Type: SecondsSetting, Given: &s.FirstQueryInterval, Value: &a.Transaction.FirstQueryInterval,
			Range: l.FirstQueryInterval, Section: TransactionSection, Published: true,
			Usage: "time after which the producer of a prepared message is asked whether to commit or roll it back, and the interval between queries, 1s to 1h",
		},
		{
			Name: "maxQueryCount", Flag: "max-queries", Given: &s.MaxQueryCount, Value: &a.Transaction.MaxQueryCount,
			Range: l.MaxQueryCount, Section: TransactionSection, Published: true,
			Usage: "maximum number of times that the producer of a prepared message is asked whether to commit or roll it back, 1 to 100",
		},
	}...)
	return appendSharedSettings(t, &s.Trace, &a.Trace, &s.SQS.Tags, &s.SQS.Stored, &a.SQS.Tags, &a.SQS.Stored)
}

// AddedQueueSettings returns the numbers and switches of QueueTable that the metadata encodes by their position in this list. So a new
// row must be added at the end. Its default must be 0, because older data has no value for it.
func AddedQueueSettings(s *QueueSettings, a *QueueAttributes, l *Limits) SettingTable {
	return appendAddedSettings(make(SettingTable, 0, addedTableCapacity), s, a, l)
}

func appendAddedSettings(t SettingTable, s *QueueSettings, a *QueueAttributes, l *Limits) SettingTable {
	return append(t, SettingTable{
		{
			Name: "delaySeconds", Flag: "delay", Type: SecondsSetting, Given: &s.DelaySeconds, Value: &a.Delay, Range: l.DelaySeconds,
			Usage: "delay of messages that are sent without a delay of their own, up to 87600h",
		},
		{
			Name: "maxInFlightPerGroup", Flag: "max-in-flight-per-group", Given: &s.MaxInFlightPerGroup, Value: &a.Groups.MaxInFlight,
			Range: l.MaxInFlightPerGroup, Section: GroupSection,
			Usage: "maximum number of messages in flight for each group of a queue that is not FIFO, up to 10000000; 0: no limit",
		},
		{
			Name: "maxGroups", Flag: "max-groups", Given: &s.MaxGroups, Value: &a.Groups.MaxGroups,
			Range: l.MaxGroups, Section: GroupSection,
			Usage: "number of groups that each shard schedules separately, up to 2097152; further groups are combined; 0: 1048576",
		},
		{
			Name: "dedupWindowSeconds", Flag: "dedup-window", Type: SecondsSetting, Given: &s.DedupWindowSeconds, Value: &a.Dedup.Window,
			Range: l.DedupWindowSeconds, Section: GroupSection,
			Usage: "time after a send in which a message with the same deduplication id is not stored again, up to 24h; 0s turns deduplication off, " +
				"unless the name ends with .fifo; a new FIFO queue has 5m by default",
		},
		{
			Name: "maxDedupIds", Flag: "max-dedup-ids", Given: &s.MaxDedupIDs, Value: &a.Dedup.MaxIDs,
			Range: l.MaxDedupIDs, Section: GroupSection,
			Usage: "maximum number of deduplication ids that each shard remembers, up to 16777216; 0: 2097152",
		},
		{
			Name: "retryDelaySeconds", Flag: "retry-delay", Type: SecondsSetting, Given: &s.RetryDelaySeconds, Value: &a.Backoff.Delay,
			Range: l.RetryDelaySeconds,
			Usage: "pause before a message that was received and not deleted is delivered again, doubled with each delivery, up to 12h; 0s: no pause",
		},
		{
			Name: "maxRetryDelaySeconds", Flag: "max-retry-delay", Type: SecondsSetting, Given: &s.MaxRetryDelaySeconds, Value: &a.Backoff.MaxDelay,
			Range: l.RetryDelaySeconds,
			Usage: "longest pause of --retry-delay, up to 12h; 0s: 15m, or --retry-delay if that is longer",
		},
		{
			Name: "dedupIdOptional", Flag: "dedup-id-optional", Type: SwitchSetting, Given: &s.DedupIDOptional, Value: &a.DedupIDOptional,
			Section: GroupSection, Confirmed: true,
			Usage: "let SQS clients omit the deduplication id in a FIFO queue with --dedup-window; " +
				"it is turned on with the default window",
		},
		{
			Name: "paused", Flag: "paused", Type: SwitchSetting, Given: &s.Paused, Value: &a.Paused, Confirmed: true,
			Usage: "deliver nothing until the queue is resumed; sends are accepted, and the retention stops",
		},
		{
			Name: "sqsExtensions", Flag: "sqs-extensions", Type: SwitchSetting, Given: &s.SQSExtensions,
			Value: &a.SQSExtensions, Confirmed: true,
			Usage: "let SQS clients use what AWS does not have: delays above 15m, deduplication ids in a standard " +
				"queue with --dedup-window, and a priority in the message attribute cmq.priority",
		},
	}...)
}

// Table returns the table of the change, without attributes and ranges.
func (s *QueueSettings) Table() SettingTable { return QueueTable(s, new(QueueAttributes), new(Limits)) }

// Table returns the table of the attributes, without a change and ranges.
func (a *QueueAttributes) Table() SettingTable { return QueueTable(new(QueueSettings), a, new(Limits)) }

// RequiredLevel returns the lowest feature level that has the given settings, or 0 if FloorLevel has them.
func (s *QueueSettings) RequiredLevel() SharedLevel { return s.Table().RequiredLevel() }

// Apply returns the attributes that a queue has after the change. deadLetter is the id of the queue that s.DeadLetter names, or 0 if
// that queue is awaited. It is ignored if s.DeadLetter is nil. Apply fails with ErrRewindRetention if messages would be rewindable for longer
// than they are retained, and with ErrDeadLetterParams if they would expire before they are dead-lettered. For s.SQS, it can also fail with
// ErrQueueTags and ErrQueueChanged. A combination that groups, deduplication or backoff do not support gets ErrUnsupported.
func (s *QueueSettings) Apply(a QueueAttributes, deadLetter QueueID) (QueueAttributes, *Error) {
	QueueTable(s, &a, new(Limits)).Apply()
	set(&a.Site.Mode, s.SiteMode)
	switch d := s.DeadLetter; {
	case d == nil:
	case s.SQS.AwaitDeadLetter && deadLetter == 0:
		a.DeadLetter, a.SQS.Awaited = DeadLetterPolicy{}, AwaitedDeadLetter{Queue: d.Queue, MaxReceiveCount: int(d.MaxReceiveCount)}
	default:
		a.DeadLetter, a.SQS.Awaited = d.policy(deadLetter), AwaitedDeadLetter{}
	}
	switch {
	case a.Rewind > a.MsgRetention:
		return a, ErrRewindRetention
	case a.DeadLetter.Queue != 0 && a.DeadLetter.Policy == PolicyAge && a.DeadLetter.MaxTimeToLive >= a.MsgRetention:
		return a, ErrDeadLetterParams
	}
	err := cmp.Or(a.checkGroups(), s.SQS.apply(&a.SQS))
	return a, err
}

func (d *DeadLetterSettings) policy(queue QueueID) DeadLetterPolicy {
	p := DeadLetterPolicy{Queue: queue, Policy: d.Policy}
	if d.Policy == PolicyAge {
		p.MaxTimeToLive = time.Duration(d.MaxTimeToLive) * time.Second
	} else {
		p.MaxReceiveCount = int(d.MaxReceiveCount)
	}
	return p
}

func set[T any](to, from *T) {
	if from != nil {
		*to = *from
	}
}
