package api

import (
	"cmp"
	"time"
)

// GroupPolicy says how a queue delivers messages that have a group id. The zero value is a fair queue: its groups share the
// consumers, and have no order and no limit.
type GroupPolicy struct {
	// FIFO delivers each group in send order, and locks no further message of a group while an earlier message is locked. Messages
	// without a group id form one group. FIFO is chosen when the queue is created.
	FIFO bool
	// MaxInFlight limits the locked messages of each group of a fair queue; 0: no limit.
	MaxInFlight int
	// MaxGroups is the number of groups that a shard keeps apart; DefaultMaxGroups if 0. Further groups share lanes.
	MaxGroups int
}

// DedupPolicy says how a queue recognizes a repeated send.
type DedupPolicy struct {
	Window    time.Duration // for how long a deduplication id is remembered after its first send; 0: no deduplication
	ByContent bool          // a message without a deduplication id gets the SHA-256 of its body as its id
	PerGroup  bool          // equal ids in different groups are different messages
	MaxIDs    int           // ids that a shard remembers; DefaultMaxDedupIDs if 0. A send that needs more gets ErrDedupFull.
}

// Backoff is the pause between the end of a message's lock and its next delivery.
type Backoff struct {
	Delay    time.Duration // after the first delivery; it doubles with each further delivery. 0: no pause
	MaxDelay time.Duration // 0: DefaultMaxRetryDelay, or Delay if that is longer
}

// Limit returns the longest pause.
func (b Backoff) Limit() time.Duration { return max(cmp.Or(b.MaxDelay, DefaultMaxRetryDelay), b.Delay) }

// The defaults of the policies. Replicas apply them, so they must not change.
const (
	DefaultMaxGroups     = 1 << 20
	DefaultMaxDedupIDs   = 1 << 21
	DefaultMaxRetryDelay = 15 * time.Minute
)

// FIFODedupWindow is the default deduplication window of a FIFO queue. SQS clients rely on it.
const FIFODedupWindow = 5 * time.Minute

// KeepDeduplication gives the default window to a new FIFO queue whose settings have none. A queue whose name ends with
// FIFOSuffix also gets it in place of 0, even in a change. The owner has not asked for a window, so the producers need
// not send ids.
func (s *QueueSettings) KeepDeduplication(name string, isNew bool) {
	window, hasSuffix := s.DedupWindowSeconds, HasFIFOSuffix(name)
	isFIFO := hasSuffix || (s.Groups.FIFO != nil && *s.Groups.FIFO)
	needsDefault := isNew && isFIFO && window == nil
	replacesZero := hasSuffix && window != nil && *window <= 0
	if !needsDefault && !replacesZero {
		return
	}
	s.DedupWindowSeconds = new(int64(FIFODedupWindow / time.Second))
	if s.DedupIDOptional == nil {
		s.DedupIDOptional = new(true)
	}
	// The group decides the shard, so no shard can compare the ids of different groups.
	if s.Shards > 1 && (hasSuffix || s.Groups.DedupPerGroup == nil) {
		s.Groups.DedupPerGroup = new(true)
	}
}

// GroupSettings are the switches among the settings for groups and deduplication. A nil field was not given.
type GroupSettings struct {
	FIFO           *bool
	DedupByContent *bool
	DedupPerGroup  *bool
}

// Keyed reports whether the queue must store all messages with the same key in the same shard. Such a queue keeps the number of
// shards with which it was created, and its shards move only by copying.
func (a *ShardAttributes) Keyed() bool {
	return a.Groups.FIFO || a.Groups.MaxInFlight > 0 || a.Dedup.Window > 0
}

// ShardedByKey reports whether the queue has several shards, and the keys of a message decide which of them stores it.
func (q *Queue) ShardedByKey() bool { return len(q.Shards) > 1 && q.Attributes.Keyed() }

// ShardForGroup returns the shard that stores a group in a queue that is ShardedByKey.
func (q *Queue) ShardForGroup(key GroupKey) Shard { return q.Shards[key.Hash()%uint64(len(q.Shards))] }

// SpansGroups reports whether equal deduplication ids in different groups are duplicates. In a queue with several shards, the
// deduplication id must then decide the shard, and the group cannot.
func (p *DedupPolicy) SpansGroups() bool { return p.Window > 0 && !p.PerGroup }

// checkGroups refuses the combinations of attributes that are not supported.
func (a *QueueAttributes) checkGroups() *Error {
	switch {
	case a.Keyed() && a.Transaction.On:
		return ErrUnsupported("a transactional queue cannot be FIFO, deduplicate or have maxInFlightPerGroup")
	case a.Groups.FIFO && a.Groups.MaxInFlight > 0:
		return ErrUnsupported("a FIFO queue cannot have maxInFlightPerGroup, because it delivers each group to one consumer at a time")
	case a.Groups.FIFO && a.Delay >= a.MsgRetention:
		return ErrUnsupported("delaySeconds of a FIFO queue must be less than msgRetentionSeconds, or the message would expire before its delivery")
	case a.Dedup.Window == 0 && (a.Dedup.ByContent || a.Dedup.PerGroup):
		return ErrUnsupported("deduplication by content or per group needs a window; set dedupWindowSeconds")
	case a.Backoff.MaxDelay > 0 && a.Backoff.MaxDelay < a.Backoff.Delay:
		return ErrUnsupported("maxRetryDelaySeconds must be at least retryDelaySeconds")
	}
	return nil
}

// CheckMessage refuses a message whose keys and delay the queue does not support.
func (a *QueueAttributes) CheckMessage(keys MessageKeys, delay time.Duration) *Error {
	switch prioritized := keys.Priority != PriorityNormal; {
	case keys.DedupID != "" && a.Dedup.Window == 0:
		return ErrUnsupported("the message has a deduplication id, but the queue does not deduplicate; set dedupWindowSeconds of the queue")
	case prioritized && (a.Groups.FIFO || a.MaxInFlight == 1):
		return ErrUnsupported("a queue that delivers in order (FIFO, or maxInFlight 1) does not accept a message with a priority")
	case delay <= 0:
		return nil
	case a.Groups.FIFO && delay >= a.MsgRetention:
		return ErrUnsupported("the delay of a message in a FIFO queue must be less than msgRetentionSeconds, or the message would expire before its delivery")
	}
	return a.CheckDelayAgainstAge(delay)
}

// CheckDelayAgainstAge refuses a delay during which a message would be dead-lettered. Only in a FIFO queue does the age of a message count
// from its send; elsewhere it counts from the end of the delay.
func (a *QueueAttributes) CheckDelayAgainstAge(delay time.Duration) *Error {
	if limit := a.DeadLetter.MaxTimeToLive; a.Groups.FIFO && a.DeadLetter.LimitsAge() && delay >= limit {
		return ErrUnsupported("a delay of %v is not less than maxTimeToLive (%v), so the FIFO queue would dead-letter the message "+
			"before its delivery; shorten the delay, or raise maxTimeToLive", delay, limit)
	}
	return nil
}

// ListGroups describes groups of a shard (a linearizable read). Reply: Payload is a GroupList.
type ListGroups struct {
	Max     int     `json:"max,omitempty"`     // at most MaxListedGroups
	Blocked bool    `json:"blocked,omitempty"` // only groups that have a message to deliver and may not deliver it now
	GroupID *string `json:"groupId,omitempty"` // only this group, once for each priority that it has
}

// Kind implements Call.
func (*ListGroups) Kind() Kind { return KindListGroups }

// MaxListedGroups limits ListGroups.Max. The state has no group ids, so the leader reads one message of each listed group.
const MaxListedGroups = 16

// GroupList is the reply to ListGroups.
type GroupList struct {
	Total   int64         `json:"total"`   // groups in the shard
	Blocked int64         `json:"blocked"` // those that are blocked
	Groups  []GroupStatus `json:"groups"`  // the largest first
}

// GroupStatus describes one group.
type GroupStatus struct {
	GroupID  string   `json:"groupId"`
	Priority Priority `json:"priority,omitempty"`
	Shared   bool     `json:"shared,omitempty"` // the counts include other groups, because the shard had reached MaxGroups
	Messages int64    `json:"messages"`         // not deleted, including those in flight
	InFlight int64    `json:"inFlight"`

	First        MsgID       `json:"first,omitempty"`        // the oldest message that is not deleted
	FirstUUID    string      `json:"firstUuid,omitempty"`    // the id that its sender got, if that is not First
	ReceiveCount int         `json:"receiveCount,omitempty"` // of that message
	Blocked      BlockReason `json:"blocked,omitempty"`
	Until        time.Time   `json:"until,omitzero"` // when the lock, the pause or the delay ends
}

// BlockReason says why a group delivers none of its waiting messages.
type BlockReason string

// The reasons.
const (
	NotBlocked     BlockReason = ""
	BlockedByLock  BlockReason = "locked"  // a consumer has locked an earlier message of the FIFO group
	BlockedByRetry BlockReason = "backoff" // an earlier message of the FIFO group waits for its retry
	BlockedByDelay BlockReason = "delayed" // the next message of the FIFO group is not due
	BlockedAtLimit BlockReason = "limit"   // the group has GroupPolicy.MaxInFlight messages in flight
)
