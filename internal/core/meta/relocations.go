package meta

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/cmq"
)

// Bounds of relocations.
const (
	// MaxRelocations may be under way at a time: each copy takes memory and bandwidth of two leaders.
	MaxRelocations = 16
	// keptRelocations that are over are shown to operators.
	keptRelocations = 64
)

// Subject names a queue or a topic.
type Subject struct {
	Owner, Name string
	Topic       bool
}

// Relocate begins a relocation.
type Relocate struct {
	Subject
	Epoch   uint64 // that the subject must have, so that a plan or a repetition is not applied to another layout
	Way     cmq.Way
	Ordinal uint8       // of the shard that is copied or retired
	Sets    []cmq.SetID // sealing: that are to take new messages; copying: the one that gets the shard
	Why     string
}

// Relocated reports how far a relocation has come: Switched, Finished or GivenUp.
type Relocated struct {
	Of    cmq.QueueID
	Epoch uint64
	Stage cmq.Stage
	Floor uint64 // above all that a retired shard has counted
	Why   string // it was given up
}

// CancelRelocation asks for a relocation to be given up. One that has passed its point of no return goes on.
type CancelRelocation struct{ Subject }

// Pin says whether the controller leaves a queue or topic where it is.
type Pin struct {
	Subject
	Pinned bool
}

// Relocation finds the one of a queue or topic that is under way; nil: there is none.
func (t *Table) Relocation(of cmq.QueueID) *cmq.Relocation {
	r, _ := t.relocations.Get(of)
	return r
}

// Relocations lists those that are under way, by queue.
func (t *Table) Relocations() []*cmq.Relocation { return t.relocations.Values() }

// Relocated lists the last moves, splits and merges that are over, oldest first.
func (t *Table) Relocated() []*cmq.Relocation { return t.relocated }

// Preview is the relocation that a command would begin, or why it would be refused.
func (t *Table) Preview(c *Relocate) (*cmq.Relocation, *cmq.Error) { return t.planRelocation(c) }

// Layout gives a queue, or a topic as a queue of one shard, which has only what says where it is.
func (t *tables) Layout(s Subject) (*cmq.Queue, *cmq.Error) {
	if !s.Topic {
		if q := t.find(s.Owner, s.Name); q != nil {
			return q, nil
		}
		return nil, cmq.ErrQueueNotExist
	}
	topic := t.findTopic(s.Owner, s.Name)
	if topic == nil {
		return nil, cmq.ErrTopicNotExist
	}
	return &cmq.Queue{
		ID: cmq.QueueID(topic.ID), Name: topic.Name, Owner: topic.Owner, Placed: topic.Placed,
		Attributes: cmq.QueueAttributes{ShardAttributes: cmq.ShardAttributes{Site: topic.Site}},
		Shards:     []cmq.Shard{{ID: topic.ID.Shard(), Set: topic.Set, Epoch: topic.Placed.Epoch()}},
	}, nil
}

func (s *State) relocate(c *Relocate) Result {
	r, err := s.planRelocation(c)
	if err != nil {
		return Result{Err: err}
	}
	s.relocations.Set(r.Of, r)
	s.changed()
	return Result{}
}

// planRelocation makes all checks and the relocation, and changes nothing.
func (t *tables) planRelocation(c *Relocate) (*cmq.Relocation, *cmq.Error) {
	if t.level < cmq.Relocates {
		return nil, cmq.ErrNotYet
	}
	q, err := t.Layout(c.Subject)
	if err != nil {
		return nil, err
	}
	if _, busy := t.relocations.Get(q.ID); busy || c.Epoch != q.Placed.Epoch() {
		return nil, cmq.ErrRelocating
	}
	r := &cmq.Relocation{
		Of: q.ID, Topic: c.Topic, Owner: q.Owner, Name: q.Name, Epoch: c.Epoch + 1, Way: c.Way, Stage: cmq.Begun,
		Version: q.Version, Why: c.Why, Began: t.nowTime().UnixMilli(),
	}
	why := t.obstacle(q, c.Sets)
	switch {
	case why != "":
	case c.Way == cmq.Copying:
		why = planCopy(r, q, c)
	case c.Topic:
		why = "a topic is on one set, and moves by copying"
	case q.Linked():
		why = "it has the same shards at both sites, so it is neither split nor merged, and moves by copying"
	case c.Way == cmq.Sealing:
		why = planSealing(r, q, c.Sets)
	case c.Way == cmq.Retiring:
		why = planRetirement(r, q, c.Ordinal)
	default:
		return nil, cmq.ErrParameters
	}
	if why != "" {
		return nil, cmq.ErrRelocation(why)
	}
	return r, nil
}

// obstacle says what stands in the way of any relocation of the queue to these sets.
func (t *tables) obstacle(q *cmq.Queue, sets []cmq.SetID) string {
	for i, set := range sets {
		if _, ok := t.sets.Get(set); !ok || set == cmq.ControllerSet {
			return fmt.Sprintf("there is no set %d for messages", set)
		}
		if slices.Contains(sets[:i], set) {
			return fmt.Sprintf("set %d is named twice", set)
		}
	}
	for _, shard := range q.Shards {
		if pending, ok := t.tasks.Get(shard.ID); ok && pending.Kind == OpenShard {
			return fmt.Sprintf("set %d has not opened it yet; try again in a moment", shard.Set)
		}
	}
	if t.relocations.Len() >= MaxRelocations {
		return fmt.Sprintf("%d relocations are under way, which is the limit; wait until one is over", MaxRelocations)
	}
	return ""
}

func planCopy(r *cmq.Relocation, q *cmq.Queue, c *Relocate) (why string) {
	from, ok := q.Find(c.Ordinal)
	switch {
	case !ok:
		return fmt.Sprintf("it has no shard %d", c.Ordinal)
	case len(c.Sets) != 1:
		return "a copy goes to one set"
	case from.Set == c.Sets[0]:
		return fmt.Sprintf("it is on set %d already", from.Set)
	}
	r.From, r.To = []cmq.Shard{from}, []cmq.Shard{{ID: from.ID, Set: c.Sets[0], Epoch: r.Epoch, Sealed: from.Sealed}}
	return ""
}

// planSealing takes for each set a shard that the queue has there, also a sealed one: so a queue that is spread and merged again and again has
// no more shards than there are sets.
func planSealing(r *cmq.Relocation, q *cmq.Queue, sets []cmq.SetID) (why string) {
	r.From = q.Active()
	switch {
	case len(sets) == 0 || len(sets) > cmq.MaxActiveShards:
		return fmt.Sprintf("a queue takes messages on 1 to %d sets", cmq.MaxActiveShards)
	case q.Ordered() && len(sets) >= len(r.From):
		return "it keeps the order of its messages (maxInFlight is 1), so it has one shard and moves by copying"
	}
	there, free := slices.Concat(r.From, q.Shards), 0
	for _, set := range sets {
		heir := cmq.Shard{Set: set, Epoch: r.Epoch}
		if i := slices.IndexFunc(there, func(s cmq.Shard) bool { return s.Set == set }); i >= 0 {
			heir.ID, heir.Epoch = there[i].ID, there[i].Epoch
		} else if free = unusedOrdinal(q, free); free == cmq.MaxShards {
			return fmt.Sprintf("it has %d shards, which is the limit; wait until sealed ones have run empty", cmq.MaxShards)
		} else {
			heir.ID = q.ID.Shard(uint8(free))
			free++
		}
		r.To = append(r.To, heir)
	}
	slices.SortFunc(r.To, func(a, b cmq.Shard) int { return cmp.Compare(a.ID, b.ID) })
	if slices.Equal(r.From, r.To) {
		return "that is where it is already"
	}
	return ""
}

// unusedOrdinal is the first from this one on that no shard of the queue has; cmq.MaxShards: there is none.
func unusedOrdinal(q *cmq.Queue, from int) int {
	for ; from < cmq.MaxShards; from++ {
		if _, used := q.Find(uint8(from)); !used {
			break
		}
	}
	return from
}

func planRetirement(r *cmq.Relocation, q *cmq.Queue, ordinal uint8) (why string) {
	shard, ok := q.Find(ordinal)
	if !ok || !shard.Sealed {
		return fmt.Sprintf("it has no sealed shard %d", ordinal)
	}
	r.From = []cmq.Shard{shard}
	return ""
}

func (s *State) cancelRelocation(c *CancelRelocation) Result {
	q, err := s.Layout(c.Subject)
	if err != nil {
		return Result{Err: err}
	}
	if r, ok := s.relocations.Get(q.ID); ok && r.Stage == cmq.Begun {
		cancelled := *r
		cancelled.Stage = cmq.Cancelling
		s.relocations.Set(r.Of, &cancelled)
		s.changed()
	}
	return Result{}
}

func (s *State) pin(c *Pin) Result {
	if s.level < cmq.Relocates {
		return Result{Err: cmq.ErrNotYet}
	}
	q, err := s.Layout(c.Subject)
	if err != nil {
		return Result{Err: err}
	}
	if q.Placed.Pinned != c.Pinned {
		s.changePlacement(q.ID, func(p *cmq.Placement) { p.Pinned = c.Pinned })
		s.changed()
	}
	return Result{}
}

// changePlacement changes that of a queue or topic, unless it was deleted.
func (s *State) changePlacement(of cmq.QueueID, change func(*cmq.Placement)) {
	if q, ok := s.queues.Get(of); ok {
		q = new(*q)
		change(&q.Placed)
		s.queues.Set(of, q)
	} else if topic, ok := s.topics.Get(cmq.TopicID(of)); ok {
		topic = new(*topic)
		change(&topic.Placed)
		s.topics.Set(topic.ID, topic)
	}
}

// advance takes a report. One that is repeated, or comes late, changes nothing.
func (s *State) advance(c *Relocated) Result {
	old, ok := s.relocations.Get(c.Of)
	switch {
	case c.Stage < cmq.Switched || c.Stage > cmq.GivenUp:
		return Result{Err: cmq.ErrParameters}
	case !ok || old.Epoch != c.Epoch || old.Stage == cmq.Switched && c.Stage != cmq.Finished:
		return Result{}
	}
	r := *old
	if c.Stage != cmq.GivenUp && old.Stage != cmq.Switched {
		s.switchOver(&r)
	}
	if r.Stage = c.Stage; c.Stage == cmq.Switched {
		s.relocations.Set(r.Of, &r)
	} else {
		s.endRelocation(&r, c)
	}
	s.changed()
	return Result{}
}

// switchOver lets the metadata say where the subject is now, unless it was deleted. What its sets have still to be told goes along.
func (s *State) switchOver(r *cmq.Relocation) {
	if topic, ok := s.topics.Get(cmq.TopicID(r.Of)); ok {
		s.switchTopic(topic, r)
	}
	q, ok := s.queues.Get(r.Of)
	if !ok {
		return
	}
	after := q.After(r)
	s.queues.Set(q.ID, after)
	for _, shard := range q.Shards {
		s.addLoad(shard.Set, -1)
	}
	for _, shard := range after.Shards {
		s.addLoad(shard.Set, 1)
	}
	if r.Way == cmq.Retiring {
		s.tasks.Delete(r.From[0].ID)
	}
	for _, shard := range r.To {
		if _, pending := s.tasks.Get(shard.ID); r.Makes(shard) && (pending || q.Version != r.Version) {
			s.changeShard(shard, q.Version)
		}
	}
}

func (s *State) switchTopic(topic *cmq.Topic, r *cmq.Relocation) {
	moved, to := *topic, r.To[0].Set
	moved.Set, moved.Placed.Relocations = to, r.Epoch-1
	s.topics.Set(topic.ID, &moved)
	shards := 1 + lenOf(s.subscribed, topic.ID)
	for _, shard := range s.tasks.Keys() {
		pending, _ := s.tasks.Get(shard)
		if g, buried := s.graves.Get(shard.Queue()); buried && g.Topic == topic.ID {
			pending.Version++ // the old set says "done" of any shard that it does not have
			shards++
		} else if sub, ok := s.subscriptions.Get(cmq.SubscriptionID(shard.Queue())); !ok || sub.Topic != topic.ID {
			continue
		}
		pending.Set = to
		s.tasks.Set(shard, pending)
	}
	s.addLoad(topic.Set, -shards)
	s.addLoad(to, shards)
}

func (s *State) endRelocation(r *cmq.Relocation, c *Relocated) {
	s.relocations.Delete(r.Of)
	r.Ended = s.nowTime().UnixMilli()
	s.changePlacement(r.Of, func(p *cmq.Placement) {
		if p.Relocations, p.Floor = r.Epoch-1, max(p.Floor, c.Floor); r.Way != cmq.Retiring {
			p.Since = r.Ended
		}
	})
	if c.Why != "" {
		r.Why = c.Why
	}
	if r.Way != cmq.Retiring {
		kept := s.relocated[max(0, len(s.relocated)+1-keptRelocations):]
		s.relocated = append(slices.Clone(kept), r)
	}
}
