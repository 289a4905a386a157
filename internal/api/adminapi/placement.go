package adminapi

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// Subject is a queue or a topic.
type Subject struct {
	Account string `json:"account"` // name or number; empty: the first account. Responses have the number
	Name    string `json:"name"`
	Topic   bool   `json:"topic,omitempty"`
}

// Kind is "queue" or "topic".
func (s Subject) Kind() string {
	if s.Topic {
		return "topic"
	}
	return "queue"
}

// Layout lists the shards of a queue or topic and their sets.
type Layout struct {
	Subject
	AccountName string `json:"accountName,omitempty"`

	Epoch       uint64      `json:"epoch"` // grows with each relocation
	Ordered     bool        `json:"ordered"`
	MaxInFlight int         `json:"maxInFlight,omitempty"` // of each shard, if it was lowered
	Pinned      bool        `json:"pinned"`
	Shards      []Shard     `json:"shards"`               // by ordinal; a topic has one, which represents the shards of its subscriptions
	Relocation  *Relocation `json:"relocation,omitempty"` // in progress, or the relocation that a dry run would start
	Sets        []api.SetID `json:"sets"`                 // all data sets of the cluster

	// Keyed means that the queue is FIFO, deduplicates or limits its groups, so it cannot be split, merged or sealed.
	Keyed bool `json:"keyed,omitempty"`

	// Remaining lists the shards that the change must still copy after Relocation. Each repetition of the change starts the next
	// one.
	Remaining       []Shard `json:"remaining,omitempty"`
	Subscriptions   int     `json:"subscriptions,omitempty"`   // of a topic
	SeveralAccounts bool    `json:"severalAccounts,omitempty"` // the cluster has several accounts, so the name may be ambiguous

	// SharesBodies means that a move of the topic stores a message once for all its subscriptions and its rewind window.
	// It is set for every topic.
	SharesBodies bool `json:"sharesBodies,omitempty"`

	// SpareOn is the set of the spare shard that a move adds in place of a relocation, because the queue's set is lost.
	SpareOn api.SetID `json:"spareOn,omitempty"`

	Admins []string `json:"admins,omitempty"` // admin addresses for following the relocation if this node fails
}

// OnSets lists the sets that have a shard, ascending.
func (l *Layout) OnSets() (sets []api.SetID) {
	for _, s := range l.Shards {
		sets = append(sets, s.Set)
	}
	slices.Sort(sets)
	return slices.Compact(sets)
}

// Shard is a part of a queue.
type Shard struct {
	Ordinal uint8      `json:"ordinal"`
	Set     api.SetID  `json:"set"`
	Sealed  bool       `json:"sealed"`           // it accepts no new messages, and still serves its stored messages
	Spare   bool       `json:"spare,omitempty"`  // although sealed, it accepts new messages while another shard's set is lost
	Stays   bool       `json:"stays,omitempty"`  // it is not retired when it is sealed and empty, because its queue is or was linked
	Leader  api.NodeID `json:"leader,omitempty"` // the set's leader; 0 if it did not respond or was not asked
	Load    *ShardLoad `json:"load,omitempty"`   // nil if the leader did not respond or was not asked
}

// ShardLoad is the backlog and the traffic of a shard.
type ShardLoad struct {
	Messages int64   `json:"messages"` // ready, locked and delayed messages
	In       float64 `json:"inPerSecond"`
	Out      float64 `json:"outPerSecond"` // deleted
	// Prepared and rewindable messages also prevent the retirement of a sealed shard. They are counted only in the Layout of a
	// queue.
	Prepared   int64 `json:"prepared,omitempty"`
	Rewindable int64 `json:"rewindable,omitempty"`
	// Busy is the fraction of the set's capacity that the shard uses, from 0 to 1, as the controller sees it. It is nil if it is
	// unknown or was not requested.
	Busy *float64 `json:"busy,omitempty"`
}

// Planned is the stage of a relocation that has not begun. The other stages are those of api.RelocationStage.
const Planned = "planned"

// Relocation is a move, a split, a merge, or the retirement of a sealed shard.
type Relocation struct {
	Subject
	AccountName string `json:"accountName,omitempty"`

	ID     api.QueueID `json:"id,string"` // ID and Epoch together identify the relocation
	Epoch  uint64      `json:"epoch"`
	Verb   string      `json:"verb"` // move, split, merge or retire
	Method string      `json:"way"`  // sealing, copying or retiring
	Stage  string      `json:"stage"`
	// From and To are, for sealing, the active shards before and after. For copying, they are the shard on its old set and on its
	// new set.
	From  []Shard   `json:"from"`
	To    []Shard   `json:"to"`
	Why   string    `json:"why"` // why it began, or why it was aborted
	Began time.Time `json:"began,omitzero"`
	Ended time.Time `json:"ended,omitzero"`
	Waits []string  `json:"waits,omitempty"` // what is blocking it

	Copied uint64 `json:"copiedBytes,omitempty"` // while in progress: bytes copied since the old set's current leader began the copy
}

// Over reports whether the relocation has finished or was aborted.
func (r *Relocation) Over() bool { return !r.Ended.IsZero() }

// Copies reports whether messages go to another set.
func (r *Relocation) Copies() bool { return r.Method == api.Copying.String() }

// Relocations lists the relocations of all accounts.
type Relocations struct {
	UnderWay []Relocation `json:"underWay"`
	Over     []Relocation `json:"over"` // recently ended, newest first; without retirements
}

// PlacementChange describes the desired placement of a queue or topic. It is idempotent: no relocation starts if that placement exists or is
// in progress. A move that copies several shards starts with one shard, and the client repeats the request until Layout.Remaining is empty.
type PlacementChange struct {
	Subject
	Do     string      `json:"do"`               // move, split, merge, pin, unpin or cancel
	To     []api.SetID `json:"to,omitempty"`     // move: one set; split and merge choose sets automatically if it is empty
	From   api.SetID   `json:"from,omitempty"`   // move: the source set; 0: all other sets, if only one shard is active
	Shards int         `json:"shards,omitempty"` // split without To: the desired number of active shards; 0: two
	Method string      `json:"way,omitempty"`    // move: sealing or copying; empty: copying for topics and ordered queues, else sealing
	Pin    bool        `json:"pin,omitempty"`    // the controller must not relocate it afterward
	DryRun bool        `json:"try,omitempty"`    // change nothing, and show in Layout.Relocation what would start
}

// EvacuationPlan lists the relocations that would empty some sets.
type EvacuationPlan struct {
	Sets  []api.SetID  `json:"sets"`
	Moves []Relocation `json:"moves"` // a copy for each shard and topic
	Stays []string     `json:"stays"` // the cluster's ledgers that remain on those sets: usage, audit
}

// Plan lists the relocations that the controller will start next, or would start with cluster.spread: on.
type Plan struct {
	Spread bool   `json:"spread"` // the controller relocates by load; otherwise it only follows up on earlier relocations
	Steps  []Step `json:"steps"`
}

// Step is one action of a Plan.
type Step struct {
	Subject
	AccountName string `json:"accountName,omitempty"`

	Verb  string      `json:"verb"` // split, move, merge, retire or cancel; stay, if nothing can be done for a busy set
	From  []api.SetID `json:"from"`
	To    []api.SetID `json:"to"`
	Why   string      `json:"why"`
	Waits string      `json:"waits,omitempty"` // what the step is waiting for; empty if it starts now
}
