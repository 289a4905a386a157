package meta

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// Limits for relocations.
const (
	// MaxRelocations is the maximum number of concurrent relocations. Each copy uses memory and bandwidth on two leaders.
	MaxRelocations = 16
	// maxEndedRelocations is how many ended relocations are kept to be shown to operators.
	maxEndedRelocations = 64
)

// Subject names a queue or a topic.
type Subject struct {
	Owner, Name string
	Topic       bool
}

// Relocate starts a relocation.
type Relocate struct {
	Subject
	Epoch   uint64 // the subject's expected epoch, so that a stale plan or a retry is not applied to a different layout
	Way     api.RelocationMethod
	Ordinal uint8       // the shard to copy or retire
	Sets    []api.SetID // for sealing, the sets that will accept new messages; for copying, the target set
	Why     string
}

// ReportRelocation reports the progress of a relocation. Stage is Switched, Finished or Aborted.
type ReportRelocation struct {
	Of    api.QueueID
	Epoch uint64
	Stage api.RelocationStage
	Floor uint64 // higher than every counter of the retired shard
	Why   string // the reason for an abort

	// Discards are those of the retired shard, or nil. No set reports them below featureRetiredDiscards.
	Discards *api.Discards
}

// CancelRelocation requests that a relocation be aborted. A relocation that has passed its commit point continues.
type CancelRelocation struct{ Subject }

// Pin sets whether a queue or topic is exempt from the controller's load-based relocations.
type Pin struct {
	Subject
	Pinned bool
}

// Relocation returns the relocation in progress for a queue or topic, or nil if there is none.
func (t *Table) Relocation(of api.QueueID) *api.Relocation {
	r, _ := sortedmap.Get(t.relocations, of)
	return r
}

// Relocations returns the relocations in progress, ordered by queue id.
func (t *Table) Relocations() []*api.Relocation { return sortedmap.Values(t.relocations) }

// EndedRelocations returns the most recent moves, splits and merges that have ended, oldest first.
func (t *Table) EndedRelocations() []*api.Relocation { return t.endedRelocations }

// Preview returns the relocation that a command would start, or the reason why the command would be refused.
func (t *Table) Preview(c *Relocate) (*api.Relocation, *api.Error) {
	if err := t.checkLevel(c); err != nil {
		return nil, err
	}
	return t.planRelocation(c)
}

// Layout returns a queue, or a topic represented as a queue with one shard. For a topic, only the identity, placement and site
// policy are filled in.
func (t *tables) Layout(s Subject) (*api.Queue, *api.Error) {
	if !s.Topic {
		if q := t.find(s.Owner, s.Name); q != nil {
			return q, nil
		}
		return nil, api.ErrQueueNotExist
	}
	topic := t.findTopic(s.Owner, s.Name)
	if topic == nil {
		return nil, api.ErrTopicNotExist
	}
	return &api.Queue{
		ID: api.QueueID(topic.ID), Name: topic.Name, Owner: topic.Owner, Placement: topic.Placed,
		Attributes: api.QueueAttributes{ShardAttributes: api.ShardAttributes{Site: topic.Site}},
		Shards:     []api.Shard{{ID: topic.ID.Shard(), Set: topic.Set, Epoch: topic.Placed.Epoch()}},
	}, nil
}

func (c *Relocate) execute(s *State) Result {
	r, err := s.planRelocation(c)
	if err != nil {
		return Result{Err: err}
	}
	sortedmap.Set(s.relocations, r.QueueID, r)
	s.changed()
	return Result{}
}

// planRelocation validates the command and returns the relocation, without changing the state.
func (t *tables) planRelocation(c *Relocate) (*api.Relocation, *api.Error) {
	q, err := t.Layout(c.Subject)
	if err != nil {
		return nil, err
	}
	if _, busy := sortedmap.Get(t.relocations, q.ID); busy || c.Epoch != q.Placement.Epoch() {
		return nil, api.ErrRelocating
	}
	r := &api.Relocation{
		QueueID: q.ID, Topic: c.Topic, Owner: q.Owner, Name: q.Name, Epoch: c.Epoch + 1, Method: c.Way, Stage: api.Begun,
		Version: q.Version, Reason: c.Why, Began: t.nowTime().UnixMilli(),
	}
	why := t.relocationBlocker(q, c.Sets)
	switch {
	case why != nil:
	case c.Way == api.Copying:
		why = planCopy(r, q, c)
	case c.Topic:
		why = api.ErrRelocation("a topic is stored on a single set, and can be moved only by copying")
	case q.Linked() && t.SharedLevel() < featureAssignments:
		why = api.ErrRelocation("it is mirrored to the other site, so it cannot be split or merged until both sites have feature level 6")
	case q.Attributes.Keyed():
		why = api.ErrRelocation("it is FIFO, deduplicates or has maxInFlightPerGroup, so it cannot be split or merged, and can be moved only by copying")
	case c.Way == api.Sealing && q.SplitsByAssignment():
		why = t.planAssignment(r, q, c.Sets)
	case c.Way == api.Sealing && t.level >= featureLostSets:
		why = planSealing(r, q, c.Sets, api.FirstSpare)
	case c.Way == api.Sealing:
		why = planSealing(r, q, c.Sets, api.MaxShards)
	case c.Way == api.Retiring:
		why = planRetirement(r, q, c.Ordinal)
	default:
		return nil, api.ErrParameters
	}
	if why != nil {
		return nil, why
	}
	return r, nil
}

// relocationBlocker returns the reason why the queue cannot be relocated to these sets by any method, or nil if there is none.
func (t *tables) relocationBlocker(q *api.Queue, sets []api.SetID) *api.Error {
	for i, set := range sets {
		if _, ok := sortedmap.Get(t.sets, set); !ok || set == api.ControllerSet {
			return api.ErrRelocation("there is no set %d for messages", set)
		}
		if slices.Contains(sets[:i], set) && !q.Attributes.Assigned() { // see planAssignment
			return api.ErrRelocation("set %d is named twice", set)
		}
		if node := t.KeylessNode(set, q.Shards); node != 0 {
			return api.ErrRelocation("node %d of set %d has reported no storage key, and would store the messages as plaintext; "+
				"restart it with a key, or with storage.encryption: off", node, set)
		}
	}
	for _, shard := range q.Shards {
		if pending, ok := sortedmap.Get(t.tasks, shard.ID); ok && pending.Kind == OpenShard {
			return api.ErrRelocation("set %d has not opened it yet; try again in a moment", shard.Set)
		}
	}
	if sortedmap.Len(t.relocations) >= MaxRelocations {
		return api.ErrRelocation("%d relocations are in progress, which is the limit; wait until one ends", MaxRelocations)
	}
	return nil
}

func planCopy(r *api.Relocation, q *api.Queue, c *Relocate) *api.Error {
	from, ok := q.FindShard(c.Ordinal)
	switch {
	case !ok:
		return api.ErrRelocation("it has no shard %d", c.Ordinal)
	case len(c.Sets) != 1:
		return api.ErrRelocation("a move by copying needs exactly one destination set")
	case from.Set == c.Sets[0]:
		return api.ErrRelocation("it is on set %d already", from.Set)
	}
	r.From, r.To = []api.Shard{from}, []api.Shard{{ID: from.ID, Set: c.Sets[0], Epoch: r.Epoch, Sealed: from.Sealed}}
	return nil
}

// planSealing chooses a child shard on each target set. It reuses a shard that the queue already has on that set, even a sealed one.
// A queue that is split and merged repeatedly therefore never has more shards than there are sets. Children have ordinals below limit.
func planSealing(r *api.Relocation, q *api.Queue, sets []api.SetID, limit int) *api.Error {
	r.From = q.ActiveShards()
	if err := checkShardCount(q, len(sets)); err != nil {
		return err
	}
	there, free := slices.Concat(r.From, q.Shards), 0
	for _, set := range sets {
		child := api.Shard{Set: set, Epoch: r.Epoch}
		if i := slices.IndexFunc(there, func(s api.Shard) bool { return s.Set == set && int(s.ID.Ordinal()) < limit }); i >= 0 {
			child.ID, child.Epoch = there[i].ID, there[i].Epoch
		} else {
			free = unusedOrdinal(q, free)
			if free >= limit {
				return api.ErrRelocation("it has %d shards, which is the limit; wait until its sealed shards are empty", limit)
			} else {
				child.ID = q.ID.Shard(uint8(free))
				free++
			}
		}
		r.To = append(r.To, child)
	}
	slices.SortFunc(r.To, func(a, b api.Shard) int { return cmp.Compare(a.ID, b.ID) })
	if slices.Equal(r.From, r.To) {
		return api.ErrRelocation("it is already on these sets")
	}
	return nil
}

// checkShardCount refuses a number of active shards that the queue cannot get.
func checkShardCount(q *api.Queue, n int) *api.Error {
	switch {
	case n == 0 || n > api.MaxActiveShards:
		return api.ErrRelocation("a queue can have 1 to %d active shards, each on its own set", api.MaxActiveShards)
	case q.Ordered() && n >= len(q.ActiveShards()):
		return api.ErrRelocation("it keeps the order of its messages (maxInFlight is 1), so it must have a single shard, and can be moved only by copying")
	}
	return nil
}

// unusedOrdinal returns the lowest ordinal, starting at from, that no shard of the queue has. It returns api.MaxShards if there is
// none.
func unusedOrdinal(q *api.Queue, from int) int {
	for ; from < api.MaxShards; from++ {
		if _, used := q.FindShard(uint8(from)); !used {
			break
		}
	}
	return from
}

func planRetirement(r *api.Relocation, q *api.Queue, ordinal uint8) *api.Error {
	shard, ok := q.FindShard(ordinal)
	if !ok || !shard.Sealed {
		return api.ErrRelocation("it has no sealed shard %d", ordinal)
	}
	if q.KeepsShard(shard.ID) {
		return api.ErrRelocation("it is or was mirrored to another site, so it keeps its sealed shards")
	}
	r.From = []api.Shard{shard}
	return nil
}

func (c *CancelRelocation) execute(s *State) Result {
	q, err := s.Layout(c.Subject)
	if err != nil {
		return Result{Err: err}
	}
	if r, ok := sortedmap.Get(s.relocations, q.ID); ok && r.Stage == api.Begun {
		cancelled := *r
		cancelled.Stage = api.Cancelling
		sortedmap.Set(s.relocations, r.QueueID, &cancelled)
		s.changed()
	}
	return Result{}
}

func (c *Pin) execute(s *State) Result {
	q, err := s.Layout(c.Subject)
	if err != nil {
		return Result{Err: err}
	}
	if q.Placement.Pinned != c.Pinned {
		s.changePlacement(q.ID, func(p *api.Placement) { p.Pinned = c.Pinned })
		s.changed()
	}
	return Result{}
}

// changePlacement applies change to the placement of a queue or topic. It does nothing if the queue or topic was deleted.
func (s *State) changePlacement(of api.QueueID, change func(*api.Placement)) {
	if q, ok := sortedmap.Get(s.queues, of); ok {
		q = new(*q)
		change(&q.Placement)
		sortedmap.Set(s.queues, of, q)
	} else if topic, ok := sortedmap.Get(s.topics, api.TopicID(of)); ok {
		topic = new(*topic)
		change(&topic.Placed)
		sortedmap.Set(s.topics, topic.ID, topic)
	}
}

// execute applies a progress report. A duplicate or late report has no effect.
func (c *ReportRelocation) execute(s *State) Result {
	old, ok := sortedmap.Get(s.relocations, c.Of)
	switch {
	case c.Stage < api.Switched || c.Stage > api.Aborted:
		return Result{Err: api.ErrParameters}
	case !ok || old.Epoch != c.Epoch || old.Stage == api.Switched && c.Stage != api.Finished:
		return Result{}
	}
	r := *old
	if c.Stage != api.Aborted && old.Stage != api.Switched {
		s.applyNewLayout(&r)
	}
	r.Stage = c.Stage
	if c.Stage == api.Switched {
		sortedmap.Set(s.relocations, r.QueueID, &r)
	} else {
		s.endRelocation(&r, c)
	}
	s.changed()
	return Result{}
}

// applyNewLayout points the metadata at the subject's new location, unless the subject was deleted. Pending shard tasks are
// redirected to the new sets.
func (s *State) applyNewLayout(r *api.Relocation) {
	if topic, ok := sortedmap.Get(s.topics, api.TopicID(r.QueueID)); ok {
		s.moveTopic(topic, r)
	}
	q, ok := sortedmap.Get(s.queues, r.QueueID)
	if !ok || (r.Method == api.Sealing && q.SplitsByAssignment()) { // AssignShards has changed the layout
		return
	}
	after := q.AfterRelocation(r)
	s.storeLayout(after)
	for _, shard := range q.Shards {
		s.addLoad(shard.Set, -1)
	}
	for _, shard := range after.Shards {
		s.addLoad(shard.Set, 1)
	}
	if r.Method == api.Retiring {
		sortedmap.Delete(s.tasks, r.From[0].ID)
	}
	for _, shard := range r.To {
		if _, pending := sortedmap.Get(s.tasks, shard.ID); r.Creates(shard) && (pending || q.Version != r.Version) {
			s.changeShard(shard, q.Version)
		}
	}
}

func (s *State) moveTopic(topic *api.Topic, r *api.Relocation) {
	moved, to := *topic, r.To[0].Set
	moved.Set, moved.Placed.Relocations = to, r.Epoch-1
	sortedmap.Set(s.topics, topic.ID, &moved)
	shards := 1 + lenOf(s.subscribed, topic.ID)
	for _, shard := range sortedmap.Keys(s.tasks) {
		pending, _ := sortedmap.Get(s.tasks, shard)
		if g, deleted := sortedmap.Get(s.tombstones, shard.Queue()); deleted && g.Topic == topic.ID {
			pending.Version++ // the old set reports success for dropping a shard that it no longer has; that report must not complete this task
			shards++
		} else if sub, ok := sortedmap.Get(s.subscriptions, api.SubscriptionID(shard.Queue())); (!ok || sub.Topic != topic.ID) &&
			shard != topic.ID.HistoryShard() {
			continue
		}
		pending.Set = to
		sortedmap.Set(s.tasks, shard, pending)
	}
	s.addLoad(topic.Set, -shards)
	s.addLoad(to, shards)
}

func (s *State) endRelocation(r *api.Relocation, c *ReportRelocation) {
	sortedmap.Delete(s.relocations, r.QueueID)
	r.Ended = s.nowTime().UnixMilli()
	s.changePlacement(r.QueueID, func(p *api.Placement) {
		p.Relocations, p.CounterFloor = r.Epoch-1, max(p.CounterFloor, c.Floor)
		if r.Method != api.Retiring {
			p.Since = r.Ended
		}
		if c.Discards != nil && !r.Topic && s.level >= featureRetiredDiscards {
			sum := *c.Discards
			if p.Discards != nil {
				sum.Add(p.Discards)
			}
			p.Discards = &sum
		}
	})
	if r.Method == api.Retiring && r.Stage == api.Finished && r.From[0].ID.IsSpare() && s.level >= featureLostSets {
		s.raiseSpareFloor(r.QueueID, c.Floor)
	}
	if c.Why != "" {
		r.Reason = c.Why
	}
	if r.Method != api.Retiring {
		kept := s.endedRelocations[max(0, len(s.endedRelocations)+1-maxEndedRelocations):]
		s.endedRelocations = append(slices.Clone(kept), r)
	}
}
