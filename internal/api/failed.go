package api

// A subscription without a dead-letter queue keeps the messages that it gives up. Such a
// failed message has StateFailed, and stays at its position until a ChangeFailed takes it, or it expires.

// IsFailure reports whether r is a reason for which a subscription gives a message up.
func (r Removal) IsFailure() bool { return r >= DiscardUndeliverable && r <= DiscardRejected }

// OfFailedMessage reports whether c is the name of such a reason. In a DeadLetterFilter, it selects failed messages.
func (c Cause) OfFailedMessage() bool {
	for r := range RemovalEnd {
		if r.IsFailure() && r.String() == string(c) {
			return true
		}
	}
	return false
}

// FailedAction is what a ChangeFailed does. The numbers are stored in the log.
type FailedAction uint8

// The actions.
const (
	RedriveFailed    FailedAction = iota + 1 // the subscription delivers the messages again, and counts their attempts anew
	DeleteFailed                             // a user deletes them
	EvictFailed                              // they count as lost; only releases up to 0.9.0 have logged this
	DeadLetterFailed                         // they move to the dead-letter queue that the subscription has got

	// DeleteWaiting deletes the messages of Spans that the subscription has yet to deliver, and no failed message.
	DeleteWaiting

	// HurryRetries makes the messages that wait for a retry due now, and takes back their last attempts. So an attempt
	// that begins early does not count if it fails. It leaves running attempts and failed messages alone.
	HurryRetries
)

// MaxFailedPerChange limits the messages of one ChangeFailed, so that it does not stall its set.
const MaxFailedPerChange = 8192

// ChangeFailed redrives or removes up to MaxFailedPerChange failed messages of a subscription. Except for DeleteWaiting
// and HurryRetries, it ignores messages in other states. Reply: Payload is a FailedChanged.
type ChangeFailed struct {
	Action FailedAction
	Spans  []Span        // the positions; if there are none, the call takes the messages from From on
	From   ShardPosition // see Spans
	Leave  uint64        // the call stops when only this many are left; only EvictFailed has set it

	// RetriesUpTo is set for HurryRetries, which takes only the deliveries up to this number. The first call of a
	// series has AllRetries, and each further call has the Seq of FailedChanged.Next. So the series ends, even if its
	// messages fail again meanwhile.
	RetriesUpTo uint64 `json:",omitempty"`
}

// AllRetries is the first ChangeFailed.RetriesUpTo of a series.
const AllRetries = 1<<64 - 1

// Kind implements Call.
func (*ChangeFailed) Kind() Kind { return KindChangeFailed }

// FailedChanged is the result of a ChangeFailed.
type FailedChanged struct {
	Messages int64     `json:"messages"`
	Next     *Position `json:"next,omitempty"` // where to continue; nil at the end
	Hurried  int64     `json:"-"`              // the waiting retries that a redrive has made due; the front end sets it
}

// FailedBacklog describes the subscription that has the most failed messages of an account. It is zero if none has any.
type FailedBacklog struct {
	Topic, Subscription string // as the account names them
	Failed              int64  // of this subscription
	Stored              int64  // all messages of the account
}
