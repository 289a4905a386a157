// Package layout decides which shards a request goes to, and where to retry it when its queue or topic has been relocated. It has no
// goroutines, clocks or connections. The router and the simulator execute its decisions:
//
//	ask a shard ──► refused, see Outdated ──► Retry.Refused ──┬─ Queue: retry with that layout
//	                                                          ├─ Backoff: fetch a newer table meanwhile, then use Next
//	                                                          └─ Err: the final answer
//
// A layout is a *api.Queue: the shards, their sets, and an epoch that each relocation raises. A topic's layout has one shard, and
// the shards of its subscriptions are on that shard's set.
package layout

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
)

const (
	// A handover takes two commits, so the first backoff is short. The longest backoff bounds what retrying adds to the pause that
	// clients see in a slow handover.
	minBackoff = time.Millisecond
	maxBackoff = 20 * time.Millisecond

	// maxCountedAttempt is how much of the time between two refusals counts towards Retry.Limit. A poll may have spent the rest
	// waiting for messages.
	maxCountedAttempt = 10 * maxBackoff
)

// Table is a node's copy of the metadata. Each method returns nil if the item does not exist.
type Table interface {
	QueueByID(api.QueueID) *api.Queue
	TopicByID(api.TopicID) *api.Topic
	SubscriptionByShard(api.ShardID) *api.Subscription
	Relocation(of api.QueueID) *api.Relocation // in progress
}

// Outdated reports whether a request was refused because it was routed by an outdated layout.
func Outdated(err error) bool {
	return errors.Is(err, api.ErrMoved) || errors.Is(err, api.ErrSealed)
}

// Of returns the table's layout of the queue or topic with this id, or nil if there is none.
func Of(table Table, id api.QueueID) *api.Queue {
	if q := table.QueueByID(id); q != nil {
		return q
	}
	if t := table.TopicByID(api.TopicID(id)); t != nil {
		return OfTopic(t)
	}
	return nil
}

// Find returns the location of a shard of a queue, topic or subscription, and the layout that contains it. For a subscription or a
// history it returns the location of the topic. Both results are zero if the table does not have the shard.
func Find(table Table, id api.ShardID) (api.Shard, *api.Queue) {
	if s := table.SubscriptionByShard(id); s != nil {
		id = s.Topic.Shard()
	} else if t := table.TopicByID(api.TopicID(id.Queue())); t != nil && id == t.ID.HistoryShard() {
		id = t.ID.Shard()
	}
	if q := Of(table, id.Queue()); q != nil {
		if shard, there := q.FindShard(id.Ordinal()); there {
			return shard, q
		}
	}
	return api.Shard{}, nil
}

// OfTopic returns the layout of a topic.
func OfTopic(t *api.Topic) *api.Queue {
	return &api.Queue{
		ID: api.QueueID(t.ID), Name: t.Name, Owner: t.Owner, Placement: t.Placed,
		Shards: []api.Shard{{ID: t.ID.Shard(), Set: t.Set, Epoch: t.Placed.Epoch()}},
	}
}

// Committed reports whether q is the layout that the table has.
func Committed(table Table, q *api.Queue) bool {
	now := Of(table, q.ID)
	return now != nil && same(now, q)
}

func same(a, b *api.Queue) bool {
	return a.Placement.Epoch() == b.Placement.Epoch() && slices.Equal(a.Shards, b.Shards)
}

// EpochFor returns the api.Request.Epoch for a call routed by q. Calls that concern the whole queue carry the epoch, so that a shard
// refuses them if the router does not know all shards. Other calls carry 0, which is never refused.
func EpochFor(q *api.Queue, call api.Call) uint64 {
	switch call.(type) {
	case *api.Receive, *api.Watch, *api.Clear, *api.Rewind, *api.Status, *api.Decide, *api.Queries, *api.Job, *api.ListPrepared, *api.Peek, *api.ListGroups:
		return q.Placement.Epoch()
	}
	return 0
}

// Current returns the table's layout if it supersedes q, and otherwise q itself. A different layout with the same epoch supersedes
// q, because q was then the guessed outcome of a relocation that has been aborted.
func Current(table Table, q *api.Queue) *api.Queue {
	now := Of(table, q.ID)
	if now == nil || now.Placement.Epoch() < q.Placement.Epoch() || same(now, q) {
		return q
	}
	return now
}

// Next returns the layout to try after q has turned out to be outdated, or q itself if the table offers no other. It may guess that
// the relocation in progress has finished, which works even while set 0 is down. A wrong guess is harmless, because sets refuse
// requests for shards that they do not own.
func Next(table Table, q *api.Queue) *api.Queue {
	if now := Current(table, q); now != q {
		return now
	}
	if r := table.Relocation(q.ID); r != nil && r.Epoch == q.Placement.Epoch()+1 {
		return q.AfterRelocation(r)
	}
	return q
}

// Added returns the shards that q lacks: those of the table's layout, and those that the relocation in progress creates. The latter
// serve requests before the metadata lists them, and may not be open yet. An api.Assignment is the exception: its
// shards do not exist until the metadata lists them.
func Added(table Table, q *api.Queue) (added []api.Shard) {
	next := Current(table, q)
	if !next.SplitsByAssignment() {
		next = Next(table, next)
	}
	for _, shard := range next.Shards {
		if _, known := q.FindShard(shard.ID.Ordinal()); !known {
			added = append(added, shard)
		}
	}
	return added
}

// Step is what to do after a refusal. Exactly one field is set.
type Step struct {
	Queue   *api.Queue    // retry with this layout at once
	Backoff time.Duration // the table has no other layout yet, or the new owner has not taken over
	Err     error         // api.ErrQueueNotExist, also for a topic, or an api.ErrNoContact
}

// Retry is the state of one request that is retried across the layouts of a queue. It is not safe for concurrent use.
type Retry struct {
	Limit     time.Duration // how long to keep retrying
	Committed bool          // never guess a layout; a change of the metadata must go where the metadata has the shard

	backoff time.Duration
	spent   time.Duration
	last    time.Time // time of the last refusal
}

// Refused returns the next step after a request routed by q was refused.
func (t *Retry) Refused(table Table, q *api.Queue, now time.Time) Step {
	if !t.last.IsZero() {
		t.spent += min(now.Sub(t.last), maxCountedAttempt)
	}
	t.last = now
	if Of(table, q.ID) == nil {
		return Step{Err: api.ErrQueueNotExist}
	}
	if next := t.Next(table, q); next != q {
		return Step{Queue: next}
	}
	if t.spent >= t.Limit {
		return Step{Err: fmt.Errorf("%s is being moved, and no replica set has taken it over within %s: %w", q.Name, t.Limit, api.ErrNoContact)}
	}
	t.backoff = backoff.Next(t.backoff, minBackoff, maxBackoff)
	return Step{Backoff: t.backoff}
}

// Next returns the layout to use after a backoff.
func (t *Retry) Next(table Table, q *api.Queue) *api.Queue {
	next := Current(table, q)
	if !t.Committed {
		next = Next(table, q)
	}
	if next != q {
		t.backoff = 0
	}
	return next
}
