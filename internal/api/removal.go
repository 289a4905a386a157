package api

import (
	"slices"
	"time"
)

// Removal is a way in which messages leave a queue or a subscription. Package broker assigns one to every message that leaves a
// shard. The counters, log lines and alarms of discards are all derived from that, so they need no code for each way.
type Removal uint8

// The removals. Their numbers are stored and sent between nodes, so new ones must be added at the end.
const (
	RemovalDeleted      Removal = iota // a consumer deleted the message
	RemovalPushed                      // the subscription's endpoint accepted it
	RemovalForwarded                   // it arrived in the subscription's queue
	RemovalDeadLettered                // it arrived in the dead-letter queue
	RemovalMoved                       // a job moved it, or it was resent as a copy

	DiscardExpired       // its retention ended
	DiscardUndeliverable // the last attempt to push it failed
	DiscardQueueMissing  // the subscription's queue does not exist
	DiscardRejected      // the subscription's queue cannot store it, for example because it is too large
	DiscardDamaged       // no replica can read it
	DiscardUnexplained   // an operation removed it that is not known to remove messages
	DiscardPurged        // a user emptied the queue
	DiscardRemoved       // a job or an operator selected and removed it
	DiscardOwnerDeleted  // its queue, subscription or topic was deleted

	RemovalEnd // one more than the last removal
)

// FirstDiscard is the first Removal by which a message reaches no consumer, endpoint or queue. All later ones are discards too.
const FirstDiscard = DiscardExpired

var removals = [RemovalEnd]struct {
	name string
	loss bool
}{
	RemovalDeleted:       {"deleted", false},
	RemovalPushed:        {"pushed", false},
	RemovalForwarded:     {"forwarded", false},
	RemovalDeadLettered:  {"dead-lettered", false},
	RemovalMoved:         {"moved", false},
	DiscardExpired:       {"expired", true},
	DiscardUndeliverable: {"undeliverable", true},
	DiscardQueueMissing:  {"queue-missing", true},
	DiscardRejected:      {"rejected", true},
	DiscardDamaged:       {"damaged", true},
	DiscardUnexplained:   {"unexplained", true},
	DiscardPurged:        {"purged", false},
	DiscardRemoved:       {"removed", false},
	DiscardOwnerDeleted:  {"owner-deleted", false},
}

// String returns the name that metrics, log lines, traces and responses use.
func (r Removal) String() string { return removals[r].name }

// IsDiscard reports whether the message reached no consumer, endpoint or queue.
func (r Removal) IsDiscard() bool { return r >= FirstDiscard }

// IsLoss reports whether the removal is a discard that no user has asked for.
func (r Removal) IsLoss() bool { return removals[r].loss }

// RemovalCounts counts messages by the way in which they left.
type RemovalCounts [RemovalEnd]int64

// Add adds other counts.
func (c *RemovalCounts) Add(other *RemovalCounts) {
	for r, n := range other {
		c[r] += n
	}
}

// Sum adds up the counts of the removals for which is returns true.
func (c *RemovalCounts) Sum(is func(Removal) bool) (sum int64) {
	for r := range RemovalEnd {
		if is(r) {
			sum += c[r]
		}
	}
	return sum
}

// Tally counts what happened to the messages of a queue or subscription, beyond Flow. Over any period,
//
//	Flow.Arrived + Rewound = sum of Removed + growth of Load.Messages and Load.FailedMessages
//
// A prepared message counts as arrived when it is committed or discarded.
type Tally struct {
	Rewound  int64 // deleted messages that a rewind restored
	Filtered int64 // published messages that the subscription's filter did not accept
	Failed   int64 // failed attempts to deliver to the subscription's endpoint or queue
	Removed  RemovalCounts
}

// Add adds the counts of another tally.
func (t *Tally) Add(other *Tally) {
	t.Rewound += other.Rewound
	t.Filtered += other.Filtered
	t.Failed += other.Failed
	t.Removed.Add(&other.Removed)
}

// Since is like Flow.Since.
func (t *Tally) Since(before *Tally) Tally {
	since := Tally{t.Rewound - before.Rewound, t.Filtered - before.Filtered, t.Failed - before.Failed, t.Removed}
	for r, n := range before.Removed {
		since.Removed[r] -= n
	}
	if min(since.Rewound, since.Filtered, since.Failed, slices.Min(since.Removed[:])) < 0 {
		return *t
	}
	return since
}

// LossMemory is how long a queue or subscription has MetricLost after its last loss.
const LossMemory = time.Hour

// Discards counts the messages that a queue or subscription has discarded. The counts are replicated
// state of a set. They move with a shard to another set, and its mirror has them too.
type Discards struct {
	Counts   RemovalCounts `json:"counts"`            // only discards are counted
	LastLoss time.Time     `json:"lastLoss,omitzero"` // see Removal.IsLoss
}

// Add adds the discards of another shard.
func (d *Discards) Add(other *Discards) {
	d.Counts.Add(&other.Counts)
	if other.LastLoss.After(d.LastLoss) {
		d.LastLoss = other.LastLoss
	}
}

// Total returns the number of discarded messages.
func (d Discards) Total() int64 { return d.Counts.Sum(Removal.IsDiscard) }

// Lost returns the number of discarded messages that no user has asked to discard.
func (d Discards) Lost() int64 { return d.Counts.Sum(Removal.IsLoss) }

// ByReason returns the counts that are not zero, by the names of their removals.
func (d Discards) ByReason() map[string]int64 {
	counts := map[string]int64{}
	for r := FirstDiscard; r < RemovalEnd; r++ {
		if d.Counts[r] > 0 {
			counts[r.String()] = d.Counts[r]
		}
	}
	return counts
}
