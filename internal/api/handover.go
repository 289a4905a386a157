package api

import "time"

// This file has the calls with which one set hands a placement unit over to another. A placement unit is relocated as a whole. It is
// a shard of a queue, or a topic with the shards of its subscriptions. Request.Shard names the unit. Package relocate sends these
// calls and defines their order.

// Handover runs one step of a relocation. Every step is idempotent, and a step that arrives late changes nothing.
//
// Reply: Progress. The comment of each step lists any other fields.
type Handover struct {
	Step  HandoverStep
	Epoch uint64 // of the relocation
	Topic bool

	// For StepOpen:
	Version      uint64
	Attributes   ShardAttributes
	CounterFloor uint64 // see Placement

	// For StepPrepareCopy: the lane with which the reply's page of LaneEnds begins. Zero: the first page.
	FromShard ShardID
	FromLane  int64

	// For StepInherit:
	ChildRange  HashRange // hash range of the child shard
	ParentRange HashRange // hash range of the sealed shard that DedupState comes from
	DedupState  []byte    // as StepSeal returned it
}

// HandoverStep selects the action of a Handover.
type HandoverStep uint8

// The steps. Their numbers are stored in the log and must not change.
const (
	// StepOpen creates a child shard, which is empty and accepts no messages yet. An existing shard is left unchanged.
	StepOpen HandoverStep = iota + 1
	// StepSeal makes a shard reject new messages, irreversibly. Reply: Payload is the shard's deduplication state.
	StepSeal
	// StepInherit gives a child shard the deduplication state of one sealed shard. The child becomes active when it has all of them.
	StepInherit
	// StepRetire drops a sealed shard if it is empty. Reply: Floor, and its Discards in Payload if it has any.
	StepRetire
	// StepPrepareCopy prepares the destination set to receive a copy. Reply: Copy; LaneEnds describes what the
	// copy already has, as shard, lane and end of each lane. It is one page of that
	// list, and an empty page ends the list.
	StepPrepareCopy
	// StepAllowExport allows Export calls at the set that owns the unit.
	StepAllowExport
	// StepHandOver gives up ownership, irreversibly. The copy becomes the owner when it has applied this change.
	StepHandOver
	// StepAbort aborts the relocation, unless the unit has been sealed or handed over.
	StepAbort
	// StepCleanUp drops a unit that has been handed over, or that was created for an aborted relocation.
	StepCleanUp
	StepEnd // one more than the last step
)

func (s HandoverStep) String() string {
	return enumName(s, "open", "seal", "inherit", "retire", "host", "ship", "yield", "stay", "leave")
}

// Progress is the state of a relocation at one placement unit.
type Progress uint64

// The values of Progress.
const (
	ProgressObsolete   Progress = iota // the relocation was aborted, or a later one has begun
	ProgressReversible                 // everything that has happened to this unit can be undone
	ProgressCommitted                  // the unit was sealed, handed over or retired, or has become the owner
)

// Export asks the leader of a placement unit for the next changes of a feed, after StepAllowExport. A feed has the unit's messages,
// then its state, and then its operations as they are applied. It returns each change once, and ends when the leader changes.
//
// Reply: Payload has the changes, to be passed on in a Follow; Feed; CaughtUp.
// If the unit cannot be copied, ErrRelocation gives the reason.
type Export struct {
	Epoch uint64
	Feed  Feed // zero: start a new feed

	// For a new feed: the Copy and the LaneEnds that StepPrepareCopy returned. An
	// Export with LaneEnds returns no changes, so that the next Export can bring a further page.
	Copy     uint64
	LaneEnds []uint64
}

// Feed identifies one stream of changes. A later feed has a higher raft term, or the same term and a higher number.
type Feed struct{ Term, Number uint64 }

// Before reports whether f began earlier than other.
func (f Feed) Before(other Feed) bool {
	return f.Term < other.Term || f.Term == other.Term && f.Number < other.Number
}

// Follow delivers changes of a feed to the copy of a placement unit. The copy skips changes that it already has, and rejects a gap
// with ErrParameters. Reply: Progress.
type Follow struct{ Changes []byte }

// Watch waits until a shard has messages that no receive is waiting for. It locks no messages. Reply: Ready.
type Watch struct{ Wait time.Duration }

// Kind implements Call.
func (*Handover) Kind() Kind { return KindHandover }
func (*Export) Kind() Kind   { return KindExport }
func (*Follow) Kind() Kind   { return KindFollow }
func (*Watch) Kind() Kind    { return KindWatch }
