package meta

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// TaskKind is the operation that a task performs on a shard.
type TaskKind uint8

const (
	OpenShard TaskKind = iota + 1 // create the shard, with the attributes of Version or newer
	SetShard                      // give the existing shard the attributes of Version or newer
	DropShard                     // delete the shard and its messages permanently
)

// String returns the kind's name for logs.
func (k TaskKind) String() string {
	switch k {
	case OpenShard:
		return "open"
	case SetShard:
		return "set"
	case DropShard:
		return "drop"
	}
	return "unknown"
}

// task is a decision that a shard's set has not yet confirmed. A shard has at most one task: a newer decision replaces an older one.
//
//	CreateQueue ─► open ──SetQueue──► open (newer) ──Done(older)──► set ──Done──► none
//	SetQueue    ─► set  ──SetQueue──► set (newer)                    any ──DeleteQueue──► drop ──Done──► none
//
// Subscribe, SetSubscription and Unsubscribe cause the same transitions for the single shard of a subscription.
type task struct {
	Kind    TaskKind
	Set     api.SetID
	Version uint64 // the version of the queue or subscription that the shard's set must reach
}

// Task announces that a shard may differ from its record. It stays pending until CompleteTask{Shard, Version} is applied.
type Task struct {
	Kind    TaskKind
	Shard   api.ShardID
	Set     api.SetID
	Version uint64
	Owner   string // the account, for DropShard
}

// Tombstone records a deleted queue, topic or subscription until all its shards are dropped.
type Tombstone struct {
	Queue   api.QueueID // the id of the queue, topic or subscription
	Topic   api.TopicID // the topic of a subscription; otherwise 0
	Owner   string
	Name    string
	Deleted time.Time
	Shards  int // number of shards not dropped yet
}

// changeShard creates a task to send the shard the new attributes of its queue or subscription. A pending OpenShard task keeps its
// kind.
func (s *State) changeShard(shard api.Shard, version uint64) {
	kind := SetShard
	if t, ok := sortedmap.Get(s.tasks, shard.ID); ok && t.Kind == OpenShard {
		kind = OpenShard
	}
	sortedmap.Set(s.tasks, shard.ID, task{Kind: kind, Set: shard.Set, Version: version})
}

// repeatTasks creates a task for every shard of a restored cluster. A backup copies the metadata up to a later moment than the data
// sets, so it may record a task as complete whose effect it does not contain. Without a new task, such a shard would be missing, or
// keep its old attributes and, for example, stay paused. A task has no effect on a shard that is up to date.
func (s *State) repeatTasks() {
	for _, q := range slices.Concat(sortedmap.Values(s.queues), s.ledgers) {
		_, relocating := sortedmap.Get(s.relocations, q.ID)
		for _, shard := range q.Shards {
			// A relocation begins only with open shards, and the backup barrier covers its steps. So such a shard may have left its
			// set, and must not be opened there again. It exists, unless both its creation and the start of the relocation fell within the barrier.
			if relocating || shard.Epoch > 1 {
				s.changeShard(shard, q.Version)
			} else {
				sortedmap.Set(s.tasks, shard.ID, task{Kind: OpenShard, Set: shard.Set, Version: q.Version})
			}
		}
	}
	for _, sub := range sortedmap.Values(s.subscriptions) {
		topic, _ := sortedmap.Get(s.topics, sub.Topic)
		sortedmap.Set(s.tasks, sub.ID.Shard(), task{Kind: OpenShard, Set: topic.Set, Version: sub.Version})
	}
	for _, topic := range sortedmap.Values(s.topics) {
		s.changeHistory(topic, nil)
	}
}

// execute completes the shard's task. A report for an older version only proves that the shard exists, so it turns an OpenShard task
// into a SetShard task.
func (c *CompleteTask) execute(s *State) Result {
	t, ok := sortedmap.Get(s.tasks, c.Shard)
	switch {
	case !ok:
		return Result{}
	case c.Version >= t.Version:
		sortedmap.Delete(s.tasks, c.Shard)
		if t.Kind == DropShard {
			s.dropped(c.Shard, t.Set)
		}
	case t.Kind == OpenShard:
		t.Kind = SetShard
		sortedmap.Set(s.tasks, c.Shard, t)
	default:
		return Result{}
	}
	s.changed()
	return Result{}
}

// dropped records that the set no longer has the shard. Dropping the last shard removes the tombstone.
func (s *State) dropped(shard api.ShardID, set api.SetID) {
	s.addLoad(set, -1)
	old, ok := sortedmap.Get(s.tombstones, shard.Queue())
	if !ok {
		return
	}
	if old.Shards == 1 {
		sortedmap.Delete(s.tombstones, old.Queue)
		return
	}
	g := *old
	g.Shards--
	sortedmap.Set(s.tombstones, g.Queue, &g)
}
