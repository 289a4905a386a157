package meta

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// AssignShards changes the active shards of a queue that api.Queue.SplitsByAssignment, and adds those that it lacks.
// It is the commit point of the relocation. A repetition has no effect.
type AssignShards struct {
	Subject
	Queue    api.QueueID
	From, To string     // the active shards before and after, as in api.Assignment.Active
	Home     api.SiteID // where the queue is active
}

func (c *AssignShards) fields(f *form) {
	c.Subject.fields(f)
	unsigned(f, &c.Queue)
	names(f, &c.From, &c.To)
	unsigned(f, &c.Home)
}

func (c *AssignShards) valid() bool {
	for i := range len(c.To) {
		if int(c.To[i]) >= api.FirstSpare || (i > 0 && c.To[i] <= c.To[i-1]) {
			return false
		}
	}
	return len(c.To) > 0 && len(c.To) <= api.MaxActiveShards && c.Home >= api.FirstSite && c.Home <= api.LastSite
}

func (c *AssignShards) execute(s *State) Result {
	q, exists := sortedmap.Get(s.queues, c.Queue)
	switch {
	case !exists:
		return Result{Err: api.ErrQueueNotExist}
	case !c.valid():
		return Result{Err: api.ErrParameters}
	case api.Ordinals(q.ActiveShards()) == c.To:
		return Result{Queue: q}
	case s.SharedLevel() < featureAssignments:
		return Result{Err: api.ErrUpgradePending}
	case api.Ordinals(q.ActiveShards()) != c.From, !q.SplitsByAssignment(), q.Attributes.Keyed():
		return Result{Err: api.ErrRelocating}
	}
	a := q.Attributes.Assignment
	a.Active = c.To
	for _, ordinal := range []byte(c.To) {
		if _, has := q.FindShard(ordinal); !has && q.Linked() {
			a.AddHome(q.ID.Shard(ordinal), c.Home)
		}
		s.addShard(q.ID, q.ID.Shard(ordinal), s.plannedSet(q.ID.Shard(ordinal)))
	}
	s.assign(q.ID, a)
	q, _ = sortedmap.Get(s.queues, q.ID)
	return Result{Queue: q}
}

// assign gives an existing queue a new assignment.
func (s *State) assign(id api.QueueID, to api.Assignment) {
	q, _ := sortedmap.Get(s.queues, id)
	q = new(*q)
	q.Shards = withActive(q.Shards, to.Active)
	a := q.Attributes
	a.Assignment = to
	s.updateUnseen(q, a)
}

// withActive returns a copy of the shards in which all but the given ordinals are sealed.
func withActive(shards []api.Shard, active string) []api.Shard {
	shards = slices.Clone(shards)
	for i := range shards {
		shards[i].Sealed = !api.Assignment{Active: active}.IsActive(shards[i].ID)
	}
	return shards
}

// plannedSet returns the set that this site's relocation has chosen for a shard, or 0.
func (t *tables) plannedSet(id api.ShardID) api.SetID {
	if r, ok := sortedmap.Get(t.relocations, id.Queue()); ok {
		if i := slices.Index(api.ShardIDs(r.To), id); i >= 0 {
			return r.To[i].Set
		}
	}
	return 0
}

// adoptShards adds, as sealed shards, those that only the other site's record of a queue has. A linked queue never
// loses a shard, so both sites end with the same list, even if a forced failover has undone a split.
func (s *State) adoptShards(x GlobalRecord) {
	theirs, isQueue := x.Value.(*api.Queue)
	q, exists := sortedmap.Get(s.queues, x.ID())
	if !isQueue || !exists {
		return
	}
	a := q.Attributes.Assignment
	for _, shard := range theirs.ShardsMissingFrom(q) {
		s.addShard(q.ID, shard.ID, s.plannedSet(shard.ID))
		if !shard.ID.IsSpare() {
			a.Active = api.Ordinals(q.ActiveShards())
			a.AddHome(shard.ID, theirs.Attributes.Assignment.Home(shard.ID))
		}
	}
	if a != q.Attributes.Assignment && !s.IsMetadataFollower() { // the follower adopts the owner's attributes next
		s.assign(q.ID, a)
	}
}

// forgetHomes runs when a link ends. In a later link, all existing shards begin at the site that has them.
func (s *State) forgetHomes() {
	for _, q := range sortedmap.Values(s.queues) {
		if a := q.Attributes.Assignment; a.Homes != "" {
			a.Homes = ""
			s.assign(q.ID, a)
		}
	}
}

// planAssignment is planSealing for a queue that api.Queue.SplitsByAssignment. All active shards on the given sets stay
// active; a site with fewer sets than the other may have several on one.
func (t *tables) planAssignment(r *api.Relocation, q *api.Queue, sets []api.SetID) *api.Error {
	r.From = q.ActiveShards()
	if err := checkShardCount(q, len(sets)); err != nil {
		return err
	}
	r.To = slices.DeleteFunc(slices.Clone(r.From), func(s api.Shard) bool { return !slices.Contains(sets, s.Set) })
	if len(sets) == 1 { // a merge
		r.To = r.To[:min(1, len(r.To))]
	}
	for _, set := range sets {
		if slices.ContainsFunc(r.To, func(s api.Shard) bool { return s.Set == set }) {
			continue
		}
		shard, ok := t.shardToActivate(q, r.To, set)
		if !ok {
			return api.ErrRelocation("this site has added %d shards to it, which is the limit; "+
				"choose sets on which it has a shard", api.AddedPerSite)
		}
		r.To = append(r.To, shard)
	}
	slices.SortFunc(r.To, func(a, b api.Shard) int { return cmp.Compare(a.ID, b.ID) })
	if slices.Equal(r.From, r.To) {
		return api.ErrRelocation("it is already on these sets")
	}
	return checkShardCount(q, len(r.To))
}

// shardToActivate returns a shard for a set. It prefers a new shard, because the other site may have sealed an existing
// one for lack of space.
func (t *tables) shardToActivate(q *api.Queue, planned []api.Shard, set api.SetID) (api.Shard, bool) {
	used := api.ShardIDs(slices.Concat(q.Shards, planned))
	for nth := range api.AddedPerSite {
		if id := q.ID.Shard(api.AddedOrdinal(t.Site(), t.sites.Other.Number, nth)); !slices.Contains(used, id) {
			return api.Shard{ID: id, Set: set, Epoch: 1}, true
		}
	}
	for _, shard := range q.Shards {
		if shard.Set == set && !shard.ID.IsSpare() {
			shard.Sealed = false
			return shard, true
		}
	}
	return api.Shard{}, false
}

// siblingLoad makes place prefer the sets that have the fewest of a queue's shards, whatever else they hold. A second
// shard on a set adds no capacity.
func (t *tables) siblingLoad(shards []api.Shard, set api.SetID) (load int) {
	const outweighsOtherQueues = 1 << 22
	for _, shard := range shards {
		if shard.Set == set && t.level >= featureAssignmentsInMetadata {
			load += outweighsOtherQueues
		}
	}
	return load
}
