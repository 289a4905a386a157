package command

import "github.com/opencmq/cmq/internal/api"

// Op is one operation in the log: a call that changes a shard or, if Shard is 0, the whole replica set. Most calls are requests,
// which package api defines. This package defines those that exist only in the log.
type Op struct {
	Shard api.ShardID
	// A decoded Call has no messages and no per-message data, except the headers that filters read. It is valid until the next
	// operation is decoded.
	Call api.Call
	By   api.Caller // not written before featureTracing

	First uint16 // slot of the operation's first message
	N     int    // number of its messages, which are in consecutive slots unless they are borrowed

	// Borrowed is empty, or has the slot of each message. The operation then owns no slots: they are those of earlier
	// operations or, in a change for a mirror, of a SharedBatch. Only the slots of a Spread need not be consecutive. It
	// is valid until the next operation is decoded.
	Borrowed []uint16

	// Keys is empty, or has one item for each message. Builder.Add derives it from the headers of the call, because applying an
	// operation must not depend on the stored messages. It is valid until the next operation is decoded.
	Keys []api.KeyHashes
}

// KeysAt returns the keys of the operation's i-th message.
func (op *Op) KeysAt(i int) api.KeyHashes {
	if len(op.Keys) == 0 {
		return api.KeyHashes{}
	}
	return op.Keys[i]
}

// Rewind makes the deleted messages from these positions on receivable again.
type Rewind struct {
	To       []LaneSeq
	InFlight bool // a FIFO queue also restores the messages that are in flight, when their consumers delete them
}

// Expire raises the watermarks of lanes. Without watermarks, it only processes expired locks.
type Expire struct {
	Watermarks []LaneWatermarks

	// RecordAges makes the shard record its pauses, replays and failures from now on. It exists from level 10 on.
	RecordAges bool
	// FailedBefore is set for a subscription that records ages. Its failed and redriven messages then expire only if
	// they failed or were redriven at or before this time. While it is delivering, its other messages fail instead
	// of expiring.
	FailedBefore int64
}

// RecordQueries counts one query to the producer for each of these prepared messages that is due for a query.
type RecordQueries struct{ IDs []api.MsgID }

// SetClock records how far the machines' clocks are ahead of cluster time, in milliseconds.
type SetClock struct{ Ahead int64 }

// SetWallOffset records the leader's wall clock minus cluster time, in milliseconds. It exists from level 4 on.
type SetWallOffset struct{ Offset int64 }

// Fold merges many delayed lanes whose messages are all deleted into one lane. It exists from level 2 on.
type Fold struct {
	Folded []Folded // ascending
	Runs   []Run    // the messages of all these lanes, in the order in which they were stored
}

// StartJob begins a job. It exists from level 2 on, as do SetJobState, Pick and Reclaim.
type StartJob struct {
	ID   uint64
	Spec []byte // the job's request, which only leaders interpret
}

// SetJobState pauses, resumes or ends a job.
type SetJobState struct {
	ID    uint64
	State api.JobState
	Spec  string // if not empty, it replaces the specification of a job that ends or has ended; see api.JobSpec.Redact
}

// Pick moves or deletes the messages that the leader has selected for a job, and advances the job.
type Pick struct {
	ID      uint64   // of the job
	From    LaneSeq  // the job must be at this position, or the operation is refused
	Next    LaneSeq  // the job's new position
	Scanned uint64   // number of messages between From and Next
	Picked  []Picked // the scanned messages that leave the queue
	Retries bool     // messages that wait for their retries leave too
}

// Reclaim makes the messages that a job is moving, and whose transfer numbers are below Number, receivable again. The leader
// proposes it when their target queue no longer exists.
type Reclaim struct {
	Number uint64
	State  api.JobState // the job's new state; 0: unchanged
}

// CorrectUsage corrects the metered size of delivered messages. The state does not know the size of each message, so it counts with
// averages. The leader reads the bodies and reports the differences.
type CorrectUsage struct {
	Out   int64 // difference in bytes for all delivered messages
	First int64 // difference for those that were delivered for the first time
}

// LaneSeq is a message position: sequence number Seq in lane Lane. For the numbers of lanes, see api.FirstGroupLane.
type LaneSeq struct {
	Lane int64
	Seq  uint64
}

// Folded is a delayed lane whose messages are all deleted. A rewind can restore the positions [Floor, Tail).
type Folded struct {
	Lane        int64
	Floor, Tail uint64
}

// Run locates N messages in consecutive slots of one log entry, and gives their send time.
type Run struct {
	Index uint64
	Slot  uint16
	N     uint16
	Bytes uint32 // total size
	Time  int64
}

// Picked is N messages in consecutive positions that leave a shard. They move to the queue To, or are deleted if To is 0.
type Picked struct {
	To api.QueueID
	LaneSeq
	N uint64
}

// LaneWatermarks holds new watermarks for one lane. The leader computes the positions from the messages' send times.
type LaneWatermarks struct {
	Lane  int64
	Low   uint64 // messages below it are past their retention and expire, whatever their state
	Floor uint64 // deleted positions below it can no longer be rewound
	Age   uint64 // positions below it are older than the dead-letter policy's MaxTimeToLive
}
