package engine

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// loadChanges records which shards a ListLoads with Changed, Recent or NonEmpty must examine, so that idle shards cost it nothing.
//
// Invariants: after advance, a served shard that is not in changed has the load with which it was last listed as
// changed, except for Oldest, ExpiresIn, Recent and BlockedGroups. Every shard in changed is in nonEmpty.
type loadChanges struct {
	changed  broker.ShardSet
	nonEmpty broker.ShardSet
	// filtering has the topics whose subscriptions may have filtered out messages since the last listing.
	filtering broker.ShardSet
	// A shard that leaves changed enters listed, which later replaces listedBefore. So it stays in one of them for api.RecentLoadsSpan.
	listed, listedBefore broker.ShardSet
	listedSince          int64
	// timers mark a shard when a lock ends or a delayed message becomes due. They also omit empty shards. They fire only
	// before a listing, so they never wake the loop.
	timers alarms
}

// advance brings the sets up to date before a listing.
func (v *shardViews) advance() {
	c, now := &v.changes, v.now
	v.countFiltered()
	c.timers.fireDue(now)
	if now-c.listedSince >= api.RecentLoadsSpan.Milliseconds() {
		c.listed, c.listedBefore, c.listedSince = broker.ShardSet{}, *c.listed.Copy(), now
	}
}

// recent returns the first n shards, beginning at from, that may have changed within api.RecentLoadsSpan.
func (c *loadChanges) recent(from api.ShardID, n int) (ids []api.ShardID) {
	for _, set := range []*broker.ShardSet{&c.changed, &c.listed, &c.listedBefore} {
		end := len(ids) + n
		set.Ascend(from, func(id api.ShardID) bool {
			ids = append(ids, id)
			return len(ids) < end
		})
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	return ids[:min(n, len(ids))]
}

// markChanged notes that the load of a shard may have changed. s is nil if a former leader completes its proposals.
func (v *shardViews) markChanged(s *shard) {
	if s != nil && !s.changed {
		s.changed = true
		s.nextChange.cancel()
		v.changes.changed.Insert(s.id)
		v.changes.nonEmpty.Insert(s.id)
	}
}

// markListed notes that a shard was listed as changed with this load. It stays marked while its load can change without an operation.
func (v *shardViews) markListed(id api.ShardID, load *api.Load) {
	readsMayFollow := load.Recent.Received > 0 // they add to Flow.Waited
	delayMayEnd := load.Delayed > 0 && v.b.HasDueGroups(id, v.now)
	if readsMayFollow || delayMayEnd || load.Prepared+load.Undecided+load.Failing+load.RecentlyLost+load.FailedMessages > 0 {
		return
	}
	if load.ExpiresIn > 0 && v.b.Paused(id) { // the countdown stops when the level rises; see keepsStops
		return
	}
	v.changes.changed.Delete(id)
	v.changes.listed.Insert(id)
	s := v.byID[id]
	if s == nil {
		v.changes.nonEmpty.Delete(id)
		return
	}
	s.changed = false
	if load.Messages()+load.Discarded+load.FilteredTotal == 0 && !v.b.Paused(id) {
		v.omitLater(s)
	}
	if at := v.b.NextWake(id, v.now); at != 0 {
		v.changes.timers.move(&s.nextChange, at, func(int64) { v.markChanged(s) })
	}
}

// emptyListedFor is how long a shard stays in nonEmpty after its last traffic, in milliseconds. Prometheus scrapes more often, so it
// sees the final counters.
const emptyListedFor = 5 * 60_000

// omitLater takes an empty shard out of nonEmpty, unless it changes first.
func (v *shardViews) omitLater(s *shard) {
	if s.traffic == nil {
		v.changes.nonEmpty.Delete(s.id)
		return
	}
	v.changes.timers.move(&s.nextChange, v.now+emptyListedFor, func(int64) { v.changes.nonEmpty.Delete(s.id) })
}
