package recovery

import (
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/meta"
)

// Inherited sets may each have lost a different amount of their latest history, so they can disagree about which set owns a
// relocated queue. A recovery can change only inherited sets, and resolves this in two steps:
//
//   1. If the controller's set is inherited, the metadata is changed to name the sets with the latest states.
//   2. The inherited data sets are changed to match the metadata.
//
// Step 2 depends only on the result of step 1, so an Apply that was interrupted between them can be repeated.

// PlacementDecision describes what the recovery does about a queue or topic that has been relocated.
type PlacementDecision struct {
	Owner      string   `json:"owner"`
	Name       string   `json:"name"`
	Topic      bool     `json:"topic,omitempty"`
	Done       []string `json:"done,omitempty"` // the changes that Apply makes
	Unresolved []string `json:"open,omitempty"` // the problems that Apply cannot fix
}

// placementCheck decides which sets own the shards of one queue or topic.
type placementCheck struct {
	*Plan
	PlacementDecision
	table  *meta.Table
	queue  *api.Queue      // the layout from Table.Layout; after relayout, the planned layout
	moving *api.Relocation // the relocation in progress; nil: none
	claims claims
}

// planRelocations plans the changes that make the sets and the metadata agree about relocated queues and topics.
func (p *Plan) planRelocations() {
	byQueue, table := map[api.QueueID]claims{}, (*meta.Table)(nil)
	for i := range p.Sets {
		c := p.Sets[i].effectiveCopy()
		if c == nil {
			continue
		}
		if c.table != nil {
			table = c.table
		}
		for _, ownership := range c.ownerships {
			byQueue[ownership.Unit.Queue()] = append(byQueue[ownership.Unit.Queue()], claim{p.Sets[i].ID, ownership})
		}
	}
	if table == nil {
		p.Unchecked = p.inheritsRelocated()
		return
	}
	for _, s := range allSubjects(table) {
		q, _ := table.Layout(s) // it was just listed
		h := placementCheck{p, PlacementDecision{Owner: s.Owner, Name: s.Name, Topic: s.Topic}, table, q, table.Relocation(q.ID), byQueue[q.ID]}
		h.decide()
		if len(h.Done)+len(h.Unresolved) > 0 {
			p.Relocated = append(p.Relocated, h.PlacementDecision)
		}
	}
}

// effectiveCopy returns the local copy with which the set continues, or nil if the given directories have none.
func (s *Set) effectiveCopy() *Copy {
	switch {
	case s.Outcome == Inherited:
		return s.Successor
	case s.Outcome == Kept && s.newest != nil && slices.Contains(s.Left, s.newest.Node):
		return s.newest
	}
	return nil
}

// inheritsRelocated reports whether a set that is inherited has taken part in a relocation.
func (p *Plan) inheritsRelocated() bool {
	return slices.ContainsFunc(p.Sets, func(s Set) bool {
		return s.Outcome == Inherited && slices.ContainsFunc(s.Successor.ownerships, func(t broker.Ownership) bool { return t.Epoch > 1 })
	})
}

// set returns the plan for a set. A set that the given directories do not know has the outcome Elsewhere.
func (p *Plan) set(id api.SetID) *Set {
	if i := slices.IndexFunc(p.Sets, func(s Set) bool { return s.ID == id }); i >= 0 {
		return &p.Sets[i]
	}
	return &Set{ID: id, Outcome: Elsewhere}
}

func (p *Plan) lost(id api.SetID) bool      { return p.set(id).Outcome == Lost }
func (p *Plan) inherited(id api.SetID) bool { return p.set(id).Outcome == Inherited }

// usesRemoteCopy reports whether a set continues with a copy that is not in the given directories.
func (p *Plan) usesRemoteCopy(id api.SetID) bool {
	return !p.lost(id) && p.set(id).effectiveCopy() == nil
}

func (h *placementCheck) noteDone(format string, args ...any) {
	h.Done = append(h.Done, fmt.Sprintf(format, args...))
}

func (h *placementCheck) noteUnresolved(format string, args ...any) {
	h.Unresolved = append(h.Unresolved, fmt.Sprintf(format, args...))
}

func (h *placementCheck) decide() {
	known := h.queue.Placement.Epoch()
	if h.moving != nil {
		known = h.moving.Epoch
	}
	ahead := h.claims.epoch() > known || slices.ContainsFunc(h.claims, func(c claim) bool { return c.isUnlistedAddition(h.queue) })
	allHere := !slices.ContainsFunc(h.Sets, func(s Set) bool { return h.usesRemoteCopy(s.ID) })
	switch {
	case known == 1 && !ahead:
		h.expectShards(h.queue.Shards...)
		return
	case h.inherited(api.ControllerSet) && allHere && (ahead || !h.canResume()):
		h.relayout(known)
	case ahead:
		h.noteUnresolved("The metadata in these directories is older than the last move, split or merge of this queue or topic, so cmq recover does not change the queue or topic. Copy all surviving data directories to one machine, and pass them all.")
		return
	}
	if h.moving != nil {
		h.resumeRelocation()
	}
	for _, shard := range h.queue.Shards {
		h.ensureServed(shard)
	}
	for _, c := range h.claims {
		if shard, _ := h.queue.FindShard(c.Unit.Ordinal()); shard.Set != c.set && c.Role != broker.Gone && !h.ownedByRelocation(c) {
			h.dropClaim(c, shard)
		}
	}
}

// involvedShards returns the source and target shards of the relocation in progress.
func (h *placementCheck) involvedShards() []api.Shard {
	return slices.Concat(h.moving.From, h.moving.To)
}

// canResume reports whether a relocation is in progress that should be resumed and not ended by the recovery. That is so if it
// involves a kept set, which cannot be changed, and no lost set.
func (h *placementCheck) canResume() bool {
	return h.moving != nil && slices.ContainsFunc(h.involvedShards(), func(s api.Shard) bool { return h.set(s.Set).Outcome == Kept }) &&
		!slices.ContainsFunc(h.involvedShards(), func(s api.Shard) bool { return h.lost(s.Set) })
}

// relayout plans to change the metadata to match the states that the sets have. That ends a relocation in progress.
func (h *placementCheck) relayout(known uint64) {
	q := layoutOf(h.queue, known, h.claims, h.lost)
	if h.moving == nil && q.Placement == h.queue.Placement && slices.Equal(q.Shards, h.queue.Shards) {
		return
	}
	if h.moving != nil {
		h.noteDone("Its unfinished %s is ended.", h.moving.Verb())
	}
	var sets []api.SetID
	for _, shard := range q.ActiveShards() {
		sets = append(sets, shard.Set)
	}
	h.noteDone("New messages go to replica set %s.", list(sets))
	h.queue, h.moving, h.layouts = q, nil, append(h.layouts, q)
}

// ownedByRelocation reports whether a claim is left for the relocation in progress to handle.
func (h *placementCheck) ownedByRelocation(c claim) bool {
	r := h.moving
	if r == nil {
		return false
	}
	involved := slices.ContainsFunc(h.involvedShards(), func(s api.Shard) bool { return s.ID == c.Unit && s.Set == c.set })
	return involved && (c.Epoch == r.Epoch || r.Method == api.Copying && (c.set == r.From[0].Set || !c.serves()))
}

// resumeRelocation prepares the sets for a relocation that stays in the metadata. Only a relocation by copying needs changes,
// because the steps of the other methods can be repeated from any state.
func (h *placementCheck) resumeRelocation() {
	for _, s := range h.involvedShards() {
		if h.lost(s.Set) {
			h.noteUnresolved("Its %s cannot finish, because replica set %d is lost.", h.moving.Verb(), s.Set)
			break
		}
	}
	r := h.moving
	if r.Method != api.Copying {
		return
	}
	from, to := h.claims.at(r.From[0].Set, r.From[0].ID), h.claims.at(r.To[0].Set, r.To[0].ID)
	takenOver := (to.serves() || to.belongsToOtherSite()) && to.Epoch == r.Epoch
	switch {
	case takenOver && from.Epoch == r.Epoch && !from.serves():
	case takenOver && h.inherited(from.set):
		h.noteDone("Replica set %d deletes its outdated copy of shard %d, which set %d has taken over.", from.set, from.Unit.Ordinal(), to.set)
		h.setOwnership(from.set, broker.Ownership{Unit: from.Unit, Role: broker.Gone, Epoch: r.Epoch})
	case from.Role == broker.HandedOver && h.set(from.set).Outcome == Kept && h.inherited(to.set):
		h.refuseSecondTakeover(h.set(from.set), to.set)
	case r.Stage == api.Switched && h.inherited(to.set) && !from.hasState() && !h.usesRemoteCopy(from.set):
		h.makeOwner(r.To[0], to, false)
	case r.Stage == api.Switched && h.inherited(to.set) && from.serves(): // the shard is copied again from the beginning
		h.setOwnership(to.set, broker.Ownership{Unit: to.Unit, Role: broker.Gone, Epoch: r.Epoch - 1})
	case r.Stage != api.Switched && h.inherited(from.set) && (from.Role != broker.HandedOver || h.lost(to.set)):
		// The target may have applied changes that the source has lost, and would keep those messages at positions that the source
		// assigns again. So the move is aborted.
		h.noteDone("Its move to replica set %d is cancelled.", to.set)
		from.Epoch = r.Epoch
		if h.usesRemoteCopy(to.set) {
			h.noteUnresolved("These directories have no replica of set %d. If that set had already taken over, it has newer messages that no consumer can receive: also pass a data directory with a replica of that set.", to.set)
		}
		h.makeOwner(r.From[0], from, true)
	}
}

// ensureServed makes the set that the metadata names serve a shard. If that set cannot be changed and does not match the metadata,
// it reports the problem.
func (h *placementCheck) ensureServed(shard api.Shard) {
	switch c := h.claims.at(shard.Set, shard.ID); {
	case h.ownedByRelocation(c) || h.usesRemoteCopy(c.set) || h.lost(c.set) || c.belongsToOtherSite():
	case h.inherited(c.set):
		h.makeOwner(shard, c, c.Aborted)
	case !c.serves() || (c.Sealed != shard.Sealed && !shard.ID.IsSpare() && !h.queue.Attributes.Assigned()):
		h.noteUnresolved("Replica set %d and the metadata disagree on whether the set serves shard %d, or on whether that shard is sealed. This stays unresolved, because cmq recover does not change a set that still has a majority of its replicas.", c.set, shard.ID.Ordinal())
	}
}

// makeOwner makes an inherited set the owner of a shard, unless the shard is or may be active at the other site.
func (h *placementCheck) makeOwner(shard api.Shard, c claim, aborted bool) {
	if c.belongsToOtherSite() || h.queue.Linked() && c.Role == broker.Absent && shard.Epoch == 1 {
		h.expectShards(shard)
		return
	}
	want := broker.Ownership{Unit: shard.ID, Role: broker.Active, Epoch: max(c.Epoch, shard.Epoch), Aborted: aborted, Sealed: shard.Sealed, HashRange: c.HashRange}
	want.Sealed = want.Sealed && !shard.ID.IsSpare() // only the metadata has a spare shard as sealed
	if active := h.queue.ActiveShards(); !shard.Sealed {
		nth := slices.IndexFunc(active, func(s api.Shard) bool { return s.ID == shard.ID })
		want.HashRange = api.HashRange{Index: uint8(nth), Count: uint8(len(active))}
	}
	switch n := shard.ID.Ordinal(); {
	case !c.hasState():
		h.noteDone("The messages of shard %d are lost: the shard restarts empty, because the surviving replica of set %d is older than the shard.", n, c.set)
	case c.Role == broker.HandedOver:
		h.noteDone("Replica set %d serves shard %d again, with the messages that it had before the shard moved away. Later messages are missing.", c.set, n)
	case c.Role == broker.Following:
		h.noteDone("Replica set %d serves shard %d with the messages that had been copied to it so far. Later messages are missing.", c.set, n)
	case c.Sealed && !want.Sealed:
		h.noteDone("Shard %d on replica set %d accepts new messages again.", n, c.set)
	case want.Sealed && !c.Sealed:
		h.noteDone("Shard %d on replica set %d is sealed: it accepts no new messages.", n, c.set)
	}
	h.setOwnership(c.set, want, h.members(shard)...)
}

// members returns the shards of a placement unit. A shard that starts empty gets the highest counters with which the
// lost shard can have begun, and then skips numbers like every other shard.
func (h *placementCheck) members(shard api.Shard) (list []broker.Member) {
	floor, topic := h.queue.Placement.CounterFloor+h.skippedBefore(), h.table.TopicByID(api.TopicID(h.queue.ID))
	if topic == nil {
		return []broker.Member{{ID: shard.ID, OpenShard: *h.queue.ShardSpec(), Floor: floor}}
	}
	for id, spec := range h.table.ShardsOfTopic(topic) {
		list = append(list, broker.Member{ID: id, OpenShard: *spec, Floor: floor})
	}
	return list
}

// dropClaim ends the claim of a set that the metadata does not name as the owner. shard is the placement in the metadata, or zero if
// the metadata has no such shard. A state for which there is no replacement is kept, but not served.
func (h *placementCheck) dropClaim(c claim, shard api.Shard) {
	n, owner := c.Unit.Ordinal(), h.claims.at(shard.Set, shard.ID)
	want := broker.Ownership{Unit: c.Unit, Role: broker.Gone, Epoch: min(c.Epoch, h.queue.Placement.Epoch())}
	switch replaced := shard.Set == 0 || owner.hasState() || h.set(shard.Set).Outcome == Kept; {
	case !h.inherited(c.set):
		if c.serves() {
			h.noteUnresolved("Replica set %d has a copy of shard %d from which no consumer can receive. This stays unresolved, because cmq recover does not change a set that still has a majority of its replicas.", c.set, n)
		}
		return
	case !c.hasState():
	case replaced:
		h.noteDone("Replica set %d deletes its outdated copy of shard %d.", c.set, n)
	case c.Role == broker.Following:
		return
	default:
		want.Role = broker.HandedOver
		h.noteUnresolved("Replica set %d keeps an outdated copy of shard %d but does not serve it, because the metadata assigns the shard to set %d. You can read the copy with cmq inspect.", c.set, n, shard.Set)
	}
	h.setOwnership(c.set, want)
}

// ownershipChange is the ownership record that Apply writes for one placement unit of an inherited set.
type ownershipChange struct {
	ownership broker.Ownership
	members   []broker.Member
}

func (h *placementCheck) setOwnership(id api.SetID, ownership broker.Ownership, members ...broker.Member) {
	s := h.set(id)
	s.ownershipChanges = append(s.ownershipChanges, ownershipChange{ownership, members})
}
