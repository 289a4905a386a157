package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/meter"
	"github.com/opencmq/cmq/internal/core/queue"
)

// Delivery is one delivery of a message.
type Delivery = queue.Delivery

// Stored identifies a message that a send has stored.
type Stored = queue.Stored

// Result is the result of one operation. The operation's call determines which fields are set.
type Result struct {
	Kind       byte // number of the operation's kind in the log
	Shard      api.ShardID
	Err        *api.Error     // the operation as a whole was refused and changed nothing
	Set        api.SetID      // Send: the set whose log has the entry Index; 0: this set
	Index      uint64         // Send: for a duplicate, the entry that has the original messages; 0: this entry
	FirstSlot  uint16         // Send, Prepare, Transfer, Publish: slot of the first message stored
	N          int            // Send, Prepare, Transfer, Publish: how many were stored, in consecutive slots; Move, Fold: how many were moved
	Stored     []Stored       // Send, Publish: nil, or one for each message; a duplicate has that of its original
	Duplicates int            // Send, Publish: how many of the N messages were duplicates, and got no position
	Deliveries []Delivery     // Receive
	Estimate   meter.Estimate // Receive: the estimated size with which the messages were metered; see command.CorrectUsage
	Errors     []*api.Error   // Delete, Release, ChangeVisibility, GiveUp, Decide, Spread: one per handle, decision or share; nil: success
	Queries    []api.Query    // RecordQueries: the queries that were due
	Number     uint64         // Transfer: next expected number; Move: first number not moved; OpenSession: the epoch; Raise: the level in force
	Numbers    []uint64       // Spread: the next expected number for each share

	// Restored is the number of messages that a Rewind brought back. It is not in N, which is part of the state hash that
	// replicas of earlier releases compare.
	Restored int64

	Discarded bool // Publish: see api.Reply.Discarded

	Next *command.LaneSeq // ChangeFailed: where to continue after its N messages; nil at the end

	Shipped       api.ShardID // the placement unit whose copy or mirror must also apply the operation; 0: none
	ShippedShares []int       // Spread: indexes of the shares that copies or mirrors must also apply
}

// Placed says that N messages in consecutive slots of one entry have received the positions from Seq on. The entry is the current
// batch, except for messages that are committed, moved or folded. The positions of a lane only grow, but those of a delayed lane
// need not begin at 0. A published message is placed in several shards.
type Placed struct {
	Shard api.ShardID
	Lane  int64
	Seq   uint64
	Index uint64 // 0: this batch
	Slot  uint16
	N     int
	Bytes uint32 // total size of the messages, if they are in another batch
	Time  int64  // their send time; 0: now
	Now   int64  // the current time on the shard's clock

	id  api.MsgID // of a prepared or requeued message
	due int64     // when the delay of a sent message ends; 0: it has none
}

// Output is the outcome of applying one batch. It is reused: its contents are valid until the next Apply with the same Output.
type Output struct {
	Results []Result // one for each operation, in order
	Placed  []Placed

	// Touched lists the shards that the batch's operations used, each once.
	Touched []api.ShardID
	// Cleared lists the shards that the batch emptied. Broker.Lanes then tells what remains: lanes that it does not visit are gone,
	// and so are positions below Low. The batch may have sent messages after the clear, so the caller must still process Placed.
	Cleared []api.ShardID
	// Dropped lists the shards that were removed.
	Dropped []api.ShardID
	// DroppedMirrored lists the shards and topics that were deleted while they had a mirror. It may contain duplicates.
	DroppedMirrored []api.ShardID
	// Departed lists the shards that this set stopped serving because of a relocation, switchover or failover, and Arrived those
	// that it began to serve. Sealed lists the shards that learned of a new layout of their queue.
	Departed, Arrived, Sealed []api.ShardID
	// Mirrors lists the placement units whose mirror state may have changed. It may contain duplicates.
	Mirrors []api.ShardID
	// Diverged lists the placement units whose copy or mirror on this set could not apply a change, and was wiped.
	Diverged []api.ShardID
	// Collected lists the copies and mirrors that have received all bytes of a large state; see Broker.DecodeAhead.
	Collected []api.ShardID
	// Pushes lists the delivery attempts whose results the batch recorded.
	Pushes []Push
	// Removed lists all messages that left a shard. Rewound lists the deleted messages that came back, and Filtered, by topic, the
	// published messages that filters did not accept, once for each such subscription; see Broker.TakeFiltered.
	Removed           []Removed
	Rewound, Filtered []Counted
	// MovedIn lists the messages in Placed that arrived as dead letters or by jobs.
	MovedIn []Counted
	// FailedTransfers lists the messages of outboxes that became failed messages.
	FailedTransfers []Counted
	// Shrunk is set if messages left a queue or subscription. Unlike Removed, it includes copies and mirrors.
	Shrunk bool

	events     event.List
	deliveries []Delivery   // backs Results[i].Deliveries
	stored     []Stored     // backs Results[i].Stored
	errors     []*api.Error // backs Results[i].Errors
	queries    []api.Query  // backs Results[i].Queries
	numbers    []uint64     // backs Results[i].Numbers
}

// Push is the result of an attempt to deliver a message of a subscription.
type Push struct {
	Shard api.ShardID
	api.PushResult
}

func (o *Output) reset() {
	o.Shrunk, o.DroppedMirrored = false, o.DroppedMirrored[:0]
	o.Results, o.Placed, o.events.Events = o.Results[:0], o.Placed[:0], o.events.Events[:0]
	o.Touched, o.Cleared, o.Dropped = o.Touched[:0], o.Cleared[:0], o.Dropped[:0]
	o.Departed, o.Arrived, o.Sealed, o.Diverged = o.Departed[:0], o.Arrived[:0], o.Sealed[:0], o.Diverged[:0]
	o.Removed, o.Rewound, o.Filtered, o.MovedIn = o.Removed[:0], o.Rewound[:0], o.Filtered[:0], o.MovedIn[:0]
	o.FailedTransfers = o.FailedTransfers[:0]
	o.Collected = o.Collected[:0]
	o.Mirrors, o.Pushes, o.stored = o.Mirrors[:0], o.Pushes[:0], o.stored[:0]
	o.deliveries, o.errors, o.queries, o.numbers = o.deliveries[:0], o.errors[:0], o.queries[:0], o.numbers[:0]
}

// Events returns what happened to messages, in order. There are none before featureTracing.
func (o *Output) Events() []event.Event { return o.events.Events }
