// Package event describes what applying a log entry does to messages. Packages queue and broker add each Event to a List, and
// package trace stores them. Events are not part of the replicated state, but every replica gets the same events from the same
// entry.
//
// The core knows positions, not ids. So only the event that gives messages their positions has an id, and all later events name the
// position.
package event

import "github.com/opencmq/cmq/internal/api"

// Kind says what happened. The numbers are stored in files and never reused.
type Kind uint8

// The kinds of events. Each comment begins with the fields that are set in addition to the position.
const (
	Sent      Kind = iota + 1 // ID; Until if delayed
	Published                 // ID: published to a push subscription
	Forwarded                 // ID: published to a subscription that delivers to a queue
	Prepared                  // ID
	Committed                 // ID
	Arrived                   // ID, Other; Until and Count (see SetSlot) if delayed
	Folded                    // ID, made of the entry and slot that store the message: deleted messages got new positions

	Queried // Count
	RolledBack
	Received    // Count, Until
	LockChanged // Until
	LockEnded   // Until: when the lock ended
	Released
	Deleted
	Discarded // deleted by a job; with Count as for Failed, a failed message was evicted
	Exhausted // Other: dead, because it was received too often
	Outdated  // Other: dead, because it is too old
	GivenUp   // Other, Text: dead, because its consumer gave it up
	Picked    // Other: a job moves it
	Kept      // taken off the transfer list, and receivable again
	Left      // it got another position, in this shard or another
	Rewound   // the deleted messages among these positions can be received again
	Expired
	Cleared // all messages of the shard were removed; the event has no position

	Relocated // ID: stored in a copy of its shard, at the same position as at the owner; the copy may never take over

	Requeued    // as Arrived, without Other: a delayed message got a new position, because it joined its group or got another delay
	Rescheduled // Until: a delayed message got another delay, and kept its position

	Failed   // Count, Text: its subscription gave it up, and keeps it; Count is the reason, an api.Removal
	Redriven // a failed message is delivered again

	HandlerFailed // Count, Text: its consumer or endpoint has reported an error; its state does not change

	// The Shard of these two is a topic, and Seq is the message's slot. A Filtered names a range of subscriptions, so
	// that the size of a trace grows with the subscriptions that get a message, and not with those that do not.
	Filtered  // ID: the subscriptions with the shards from Lane up to and including Other did not accept it
	Unmatched // ID: no subscription got it; Other is the history that has kept it, if any

	KindEnd // one more than the last kind
)

// ExceptLeaving is the Count of a Cleared event that does not apply to the messages on their way to another queue.
const ExceptLeaving = 1

// Places reports whether events of the kind give messages their positions, and so have an ID.
func (k Kind) Places() bool { return k <= Folded || k == Relocated || k == Requeued || k.OfTopic() }

// OfTopic reports whether events of the kind happen in a topic. No later event names their positions.
func (k Kind) OfTopic() bool { return k == Filtered || k == Unmatched }

// Event says that the same thing happened to N messages in consecutive positions.
type Event struct {
	Kind   Kind
	Count  uint32
	Shard  api.ShardID
	Lane   int64
	Seq, N uint64
	ID     api.MsgID   // of the first message; the others have consecutive ids
	Other  api.ShardID // their source shard, or a shard of their target queue
	Until  int64       // cluster time
	By     api.Caller
	Text   string
	Epoch  uint64 // orders the sets that have had the shard: each has a higher value than the previous set
}

// SetSlot records the slot in which the event's entry stores a delayed message that keeps its original id. A Folded event
// knows the message only by that entry and slot. A Count of 0 means that no slot was recorded.
func (e *Event) SetSlot(slot uint16) { e.Count = uint32(slot) + 1 }

// Slot returns what SetSlot has recorded.
func (e *Event) Slot() (slot uint16, ok bool) {
	return uint16(e.Count - 1), e.Count > 0 && (e.Kind == Arrived || e.Kind == Requeued)
}

// List collects the events of one entry. A nil List ignores them.
type List struct {
	Events []Event

	Shard api.ShardID // Add copies these three fields into each event.
	Epoch uint64      // likewise
	By    api.Caller  // likewise
}

// lookBack is the number of recent events that Add tries to extend. One is not enough, because the sends, receives and deletes of a
// busy queue alternate.
const lookBack = 4

// Add appends an event, or merges it into a recent event. The events of each message keep their order.
func (l *List) Add(e Event) {
	if l == nil || e.N == 0 && e.Kind != Cleared {
		return
	}
	e.Shard, e.Epoch, e.By = l.Shard, l.Epoch, l.By
	for i := len(l.Events) - 1; i >= max(len(l.Events)-lookBack, 0); i-- {
		if old := &l.Events[i]; old.extendedBy(&e) {
			old.N += e.N
			return
		} else if !old.disjoint(&e) {
			break
		}
	}
	l.Events = append(l.Events, e)
}

// disjoint reports whether two events certainly concern different messages. Events in different lanes or shards may concern the same
// message, because a message gets a new position when it moves.
func (e *Event) disjoint(o *Event) bool {
	return e.Shard == o.Shard && e.Lane == o.Lane && e.Kind != Cleared && o.Kind != Cleared && (e.Seq+e.N <= o.Seq || o.Seq+o.N <= e.Seq)
}

func (e *Event) extendedBy(next *Event) bool {
	return e.Kind == next.Kind && e.Seq+e.N == next.Seq && e.Shard == next.Shard && e.Lane == next.Lane &&
		(!e.Kind.Places() || e.ID+api.MsgID(e.N) == next.ID && e.ID.Index() == next.ID.Index()) &&
		e.Count == next.Count && e.Until == next.Until && e.Other == next.Other && e.By == next.By && e.Text == next.Text && e.Epoch == next.Epoch
}

// Timed is an event with its time as displayed to users, in Unix milliseconds.
type Timed struct {
	Kind Kind      `json:"kind"`
	Lane int64     `json:"lane,omitempty"`
	Seq  uint64    `json:"seq"`
	N    uint64    `json:"n"`
	ID   api.MsgID `json:"id,omitempty"`
	Time int64     `json:"time"`
}
