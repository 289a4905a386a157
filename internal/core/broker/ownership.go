package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// Role is a set's role for a placement unit. A placement unit is what is placed, moved and mirrored as a whole: a shard of a queue,
// or a topic with the shards of its subscriptions. A move by copying changes the roles as follows:
//
//	Active ──startShipping──► Shipping ──handOverToCopy──► HandedOver ──leave──► Gone
//	  ▲ ◄───────abort───────────┘                                                 │ host
//	  └─────takeOver───── Following ◄─────install───── Seeding ◄──────────────────┘
//
// A switchover or failover between sites (switch.go, replicate.go) changes them as follows:
//
//	Active ──handOverToMirror──► Standby ──the other site's hand-over, or promote──► Active
//	Active ──demote──► Demoted ──report written, installSeed──► Standby
//	Uninitialized ──installSeed──► Standby ──wipe──► Uninitialized
//	Demoted, Uninitialized ──promote──► Active
type Role uint8

// The roles. The numbers are part of the snapshot format.
const (
	Absent     Role = iota // the set knows nothing of the unit
	Active                 // the set serves the unit
	Shipping               // the set serves the unit, and a copy follows it
	HandedOver             // the set has stopped serving the unit, and keeps its last state
	Seeding                // the set has a copy that is receiving the messages
	Following              // the set has a copy with the state, and applies the owner's changes
	Gone                   // the set had the unit, or was going to receive it

	// In the remaining roles the unit belongs to the other site; see mirror.go.
	Standby       // the mirror has a complete state, and applies the active unit's changes
	Uninitialized // the mirror has no state yet
	Demoted       // the unit keeps the state that it had when it learned of the other site's failover
)

// String returns the role's name. "yielded", "blank" and "ceded" are the released names of HandedOver, Uninitialized and Demoted.
func (r Role) String() string {
	return [...]string{"absent", "owner", "shipping", "yielded", "seeding", "following", "gone", "standby", "blank", "ceded"}[r]
}

// ownership is a set's record of its role for a placement unit that was relocated or is mirrored. Any other unit has no record and
// is owned by the set that has it, so many methods accept a nil receiver.
//
// A record with the role Gone is a tombstone. It stays for a tombstonePeriod, so that late steps are refused. Each subscription's
// shard then has a tombstone of its own.
type ownership struct {
	id       api.ShardID
	role     Role
	epoch    uint64    // of the newest relocation that has reached this set
	aborted  bool      // that relocation was aborted
	newChild bool      // that relocation created this child shard, which has inherited nothing yet
	since    uint64    // log index at which the unit came here; older messages are not stored where their ids say
	floor    uint64    // of a retired shard: at or above all its counters
	discards *discards // of a retired shard, for the metadata; nil: none
	// time depends on the role. For a copy or mirror it is the unit's time at the latest change; for HandedOver, the unit's time at
	// the hand-over; for Gone, the set's time when the unit left.
	time int64

	ownershipState
	clock *unitClock // nil: the unit uses the set's time

	// The progress of a copy. A mirror uses next and state while it is seeded.
	feed  api.Feed
	next  uint64 // number of the next expected change
	state []byte // the parts of the unit's state received so far; only appended to, so snapshots may share it
	// decoded is not replicated; see DecodeAhead. Invariant: it is nil, or neither state nor a shard of the unit has
	// changed since it was set.
	decoded StateDecoder

	local localMirrorState
}

// ownershipState is the part of an ownership record that is sent to a copy or mirror with the unit's state.
type ownershipState struct {
	layout      uint64 // epoch at which the shard was last sealed, or began to inherit
	sealed      bool
	hashRange   api.HashRange // the deduplication keys that the shard owns; while it is sealed, those that it owned
	inherited   uint32        // one bit for each parent shard whose deduplication state it has inherited in that epoch
	deliverySum uint64        // see hashDeliveries
	mirror      mirrorState
}

// serves reports whether the unit accepts requests on this set. t may be nil.
func (t *ownership) serves() bool {
	return t == nil || t.role == Active || t.role == Shipping
}

// notServedError returns the error for a request to a unit that is not served here.
func (t *ownership) notServedError() *api.Error {
	if t.belongsToOtherSite() {
		return api.ErrOtherSite
	}
	return api.ErrMoved
}

// copying reports whether this set has a relocation's copy of the unit. t may be nil.
func (t *ownership) copying() bool { return t != nil && (t.role == Seeding || t.role == Following) }

// refuses returns api.ErrSealed if a served shard must not accept the call's messages: the shard is sealed, or another shard owns
// the call's deduplication key. Only one shard accepts a key at a time, so a repeated request is stored once.
func (t *ownership) refuses(call api.Call) *api.Error {
	if t == nil {
		return nil
	}
	switch c := call.(type) {
	case *api.Send:
		if c.Session.ID != 0 {
			return t.refusesSession(c)
		}
	case *api.Prepare:
	case *api.OpenSession:
		return t.refusesKey(api.DedupKey(c.ID))
	case *api.Transfer:
		return t.refusesKey(c.From.DedupKey())
	case *api.Move:
		return t.refusesKey(c.From.DedupKey())
	default:
		return nil
	}
	if t.sealed {
		return api.ErrSealed
	}
	return nil
}

func (t *ownership) refusesSession(c *api.Send) *api.Error {
	for i := range c.Requests() {
		if refusal := t.refusesKey(c.Request(i).Key()); refusal != nil {
			return refusal
		}
	}
	return nil
}

func (t *ownership) refusesKey(key api.DedupKey) *api.Error {
	if t != nil && (t.sealed || !t.hashRange.Contains(key)) {
		return api.ErrSealed
	}
	return nil
}

// unit returns the id of the placement unit that contains the shard s, whose id is given.
func (s *shard) unit(id api.ShardID) api.ShardID {
	if s.sub != nil {
		return s.sub.Topic
	}
	return id
}

// ownershipOf returns the ownership record of a placement unit, or of the unit that contains a shard. It returns nil if there is
// none.
func (b *Broker) ownershipOf(id api.ShardID) *ownership {
	if sorted.AsMap(&b.ownerships).Len() == 0 {
		return nil
	}
	if s := b.shards[id]; s != nil {
		return s.ownership
	}
	t, _ := sorted.AsMap(&b.ownerships).Get(id)
	return t
}

// members lists the shards of a placement unit, ordered by id.
func (b *Broker) members(unit api.ShardID) subscriptions {
	if s := b.shards[unit]; s != nil {
		return subscriptions{{unit, s}}
	}
	return append(subscriptions(nil), b.topics[unit].list()...)
}

// Role returns this set's role for a placement unit, or for the unit that contains a shard.
func (b *Broker) Role(id api.ShardID) Role {
	switch t := b.ownershipOf(id); {
	case t != nil:
		return t.role
	case b.shards[id] != nil || b.topics[id] != nil:
		return Active
	}
	return Absent
}

// Serves reports whether the shard is on this set and accepts requests.
func (b *Broker) Serves(id api.ShardID) bool {
	s := b.shards[id]
	return s != nil && s.ownership.serves()
}

// WhyNotServed returns the error for a shard that is not served here, or nil if it is served.
func (b *Broker) WhyNotServed(id api.ShardID) *api.Error {
	switch {
	case !b.ownershipOf(id).serves():
		return b.ownershipOf(id).notServedError()
	case b.shards[id] == nil:
		return api.ErrQueueNotExist
	}
	return nil
}

// Refuses returns the error with which a call to a shard or topic would now be refused because of a relocation or because the unit
// belongs to the other site, or nil.
func (b *Broker) Refuses(id api.ShardID, call api.Call) *api.Error {
	t := b.ownershipOf(id)
	if !t.serves() && !t.succeedsRetired(call) {
		return t.notServedError()
	}
	if s := b.shards[id]; s != nil {
		return s.refusesMessages(id, call)
	}
	return t.refuses(call)
}

// Outdated reports whether this shard knows of a layout of its queue that is newer than epoch. A requester that uses epoch then does
// not know all shards. Epoch 0 is never outdated.
func (b *Broker) Outdated(id api.ShardID, epoch uint64) bool {
	t := b.ownershipOf(id)
	// A new child has no layout yet, but may have the id of a retired shard that an old layout still lists.
	return t != nil && epoch != 0 && (epoch < t.layout || (t.newChild && epoch < t.epoch))
}

// HashRange returns the deduplication keys that a shard accepts. active is false if it accepts none, because it is sealed or not
// served here, and for a spare shard, which owns none.
func (b *Broker) HashRange(id api.ShardID) (p api.HashRange, active bool) {
	s := b.shards[id]
	if id.IsSpare() {
		return p, false
	}
	if s == nil || s.ownership == nil {
		return p, s != nil
	}
	return s.ownership.hashRange, s.ownership.serves() && !s.ownership.sealed
}

// Drained reports whether the shard is empty, and sealed or a spare shard.
func (b *Broker) Drained(id api.ShardID) bool {
	s := b.shards[id]
	if s != nil && b.isSpare(id) {
		return b.Role(id) == Active && s.Empty(b.now(s, 0))
	}
	return s != nil && s.ownership != nil && s.ownership.role == Active && s.ownership.sealed && s.Empty(b.now(s, 0))
}

// ownerships holds the ownership records of a set, by placement unit.
type ownerships = sorted.Map[api.ShardID, *ownership]

// forgetGone deletes the records that have been Gone for a tombstonePeriod. Downtime does not count: the cluster may have been
// switched off before set 0 learned of a retirement, and only this record can tell it the outcome.
func (b *Broker) forgetGone() {
	since, _ := b.downtimes.Since(b.time, tombstonePeriod)
	for _, t := range sorted.AsMap(&b.ownerships).Values() {
		if t.role == Gone && t.time <= since {
			sorted.AsMap(&b.ownerships).Delete(t.id)
		}
	}
}

// copyOwnerships returns a copy of the records for a snapshot.
func copyOwnerships(all *ownerships) *ownerships {
	c := new(ownerships)
	sorted.AsMap(all).Scan(func(id api.ShardID, t *ownership) bool {
		sorted.AsMap(c).Load(id, new(*t))
		return true
	})
	return c
}

func fieldsOfOwnerships(f *codec.Form, all *ownerships) {
	list := sorted.AsMap(all).Values()
	for i := range codec.List(f, &list, 12) {
		if !f.Writes {
			list[i] = new(ownership)
		}
		list[i].fields(f)
		if i > 0 && list[i].id <= list[i-1].id {
			f.Fail()
		}
		if !f.Writes {
			sorted.AsMap(all).Set(list[i].id, list[i])
		}
	}
}

func (t *ownership) fields(f *codec.Form) {
	codec.Uint(f, &t.id)
	codec.Uint(f, &t.role)
	if t.role == Absent || t.role > Demoted {
		f.Fail()
	}
	f.Bool(&t.aborted)
	f.Bool(&t.newChild)
	for _, n := range []*uint64{&t.epoch, &t.since, &t.floor, &t.next} {
		codec.Uint(f, n)
	}
	codec.Int(f, &t.time)
	t.ownershipState.fields(f)
	if codec.Optional(f, &t.clock) {
		t.clock.fields(f)
	}
	command.Feed(f, &t.feed)
	f.Bytes(&t.state)
	if !f.Writes {
		t.state = append([]byte(nil), t.state...)
	}
	if t.mirrored() {
		t.local.fields(f)
	}
}

func (s *ownershipState) fields(f *codec.Form) {
	codec.Uint(f, &s.layout)
	f.Bool(&s.sealed)
	command.HashRange(f, &s.hashRange)
	codec.Uint(f, &s.inherited)
	codec.Uint(f, &s.deliverySum)
	mirrored := s.mirror.position.Number != 0
	f.Bool(&mirrored)
	if mirrored {
		s.mirror.fields(f)
	}
}
