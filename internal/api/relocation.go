package api

import (
	"cmp"
	"slices"
)

// Relocation changes which sets hold a queue or a topic: a move, a split, a merge, or the retirement of a sealed shard. The metadata
// stores it from start to end, and package relocate carries it out. A queue has at most one relocation at a time. Values are
// immutable once published.
type Relocation struct {
	QueueID QueueID // or the topic's id
	Topic   bool
	Owner   string
	Name    string
	Epoch   uint64 // the queue's epoch after the relocation, whatever its outcome
	Method  RelocationMethod
	Stage   RelocationStage

	// The meaning of From and To depends on the method:
	//   - Sealing: the active shards before and after, by ordinal. A newly created shard has the relocation's Epoch.
	//   - Copying: the one shard on its old set and on its new set.
	//   - Retiring: From is the one shard, and To is empty.
	From, To []Shard

	Version      uint64 // version of the queue's attributes when the relocation began
	Reason       string // shown to operators
	Began, Ended int64  // Unix milliseconds
}

// RelocationMethod is how a relocation is carried out.
type RelocationMethod uint8

// The methods. Their numbers are stored and must not change.
const (
	Sealing  RelocationMethod = iota + 1 // other shards accept the new messages; no message moves
	Copying                              // a shard, or a topic with its subscriptions, is copied to another set with all its messages
	Retiring                             // a sealed shard that has run empty is dropped
)

func (w RelocationMethod) String() string { return enumName(w, "sealing", "copying", "retiring") }

// RelocationStage is the progress of a relocation as recorded in the metadata. Only the relocation's first shard knows whether it
// can still be aborted.
type RelocationStage uint8

// The stages. Their numbers are stored and must not change. "given up" is the released name of Aborted.
const (
	Begun      RelocationStage = iota + 1
	Cancelling                 // it will be aborted, unless it has passed the point of no return
	Switched                   // the metadata names the new set; the old set still has its copy
	Finished
	Aborted
)

// AbortedByDeletion is the reason of a relocation that was aborted because its queue or topic was deleted. It is stored, and the command line
// compares it, so it must not change.
const AbortedByDeletion = "it was deleted"

func (s RelocationStage) String() string {
	return enumName(s, "begun", "cancelling", "switched", "finished", "given up")
}

// enumName returns the name of a constant whose values start at 1.
func enumName[T ~uint8](v T, words ...string) string {
	if v == 0 || int(v) > len(words) {
		return "unknown"
	}
	return words[v-1]
}

// MoveOntoShard is the reason of a move whose destination has an active shard of the queue already, so that the queue
// loses a shard as in a merge. It is stored, so it must not change.
const MoveOntoShard = "an operator asked for a move to a set that already has a shard"

// Verb returns the name under which operators see the relocation.
func (r *Relocation) Verb() string {
	switch {
	case r.Method == Retiring:
		return "retire"
	case len(r.To) > len(r.From):
		return "split"
	case len(r.To) < len(r.From) && r.Reason != MoveOntoShard:
		return "merge"
	}
	return "move"
}

// Creates reports whether the relocation creates this shard of To, which then does not exist on its set beforehand.
func (r *Relocation) Creates(s Shard) bool { return s.Epoch == r.Epoch }

// MaxActiveShards is the maximum number of shards of a queue that accept new messages at the same time.
const MaxActiveShards = 32

// Placement is the state that relocations keep with a queue or topic. It is zero until the first relocation.
type Placement struct {
	Relocations uint64 // number of relocations that have ended
	// CounterFloor is the initial value of a new shard's counters. It is above every counter of the retired shards, so a shard that
	// reuses the ordinal of a retired shard repeats no receipt handle and no transfer number.
	CounterFloor uint64
	Since        int64 // when the last move, split or merge finished or was aborted; Unix milliseconds
	Pinned       bool  // the controller does not relocate it automatically
	// Discards is the sum over the retired shards, or nil. Only snapshots of the metadata have it. It is never modified.
	Discards *Discards `json:"-"`
}

// Epoch numbers the layouts of a queue, from 1.
func (p Placement) Epoch() uint64 { return p.Relocations + 1 }

// Ordered reports whether the queue delivers its messages in order. Such a queue has one shard, and moves by copying.
func (q *Queue) Ordered() bool { return q.Attributes.MaxInFlight == 1 }

// Linked reports whether the queue has a mirror at another site. Such a queue is split by an Assignment.
func (q *Queue) Linked() bool { return q.Attributes.Site.Home != 0 }

// ActiveShards lists the shards that accept new messages, by ordinal. The caller must not modify the list.
func (q *Queue) ActiveShards() []Shard {
	sealed := func(s Shard) bool { return s.Sealed }
	if !slices.ContainsFunc(q.Shards, sealed) {
		return q.Shards
	}
	return slices.DeleteFunc(slices.Clone(q.Shards), sealed)
}

// ShardForKey returns the active shard whose hash range contains the key.
func (q *Queue) ShardForKey(key DedupKey) Shard {
	active := q.ActiveShards()
	return active[uint64(key)%uint64(len(active))]
}

// FindShard returns the shard with this ordinal.
func (q *Queue) FindShard(ordinal uint8) (Shard, bool) {
	for _, s := range q.Shards {
		if s.ID.Ordinal() == ordinal {
			return s, true
		}
	}
	return Shard{}, false
}

// AfterRelocation returns the queue as it will be once r has passed the point of no return.
func (q *Queue) AfterRelocation(r *Relocation) *Queue {
	after := *q
	after.Placement.Relocations = r.Epoch - 1
	after.Shards = slices.DeleteFunc(slices.Clone(q.Shards), func(s Shard) bool {
		same := func(other Shard) bool { return other.ID == s.ID }
		return slices.ContainsFunc(r.To, same) || r.Method == Retiring && same(r.From[0])
	})
	for i := range after.Shards {
		after.Shards[i].Sealed = after.Shards[i].Sealed || r.Method == Sealing
	}
	after.Shards = append(after.Shards, r.To...)
	slices.SortFunc(after.Shards, func(a, b Shard) int { return cmp.Compare(a.ID, b.ID) })
	return &after
}

// DedupKey identifies a source of messages whose retries must be stored only once: a producer session (the key is its id), or a
// shard that transfers messages to this queue. One active shard of the queue holds the deduplication state for each key.
type DedupKey uint64

// DedupKey returns the key for messages that are transferred from this shard.
func (s ShardID) DedupKey() DedupKey { return DedupKey(s.Queue()) + DedupKey(s.Ordinal()) }

// HashRange is the set of deduplication keys that belong to the active shard number Index of Count: the keys with key % Count ==
// Index. The zero value contains all keys.
type HashRange struct{ Index, Count uint8 }

// Contains reports whether the key is in the range.
func (p HashRange) Contains(key DedupKey) bool {
	return p.Count <= 1 || uint64(key)%uint64(p.Count) == uint64(p.Index)
}
