package placement

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/converge"
	"github.com/opencmq/cmq/internal/core/meta"
)

const (
	// pausedAfter is the gap between two checks from which this process counts as having been away. It must be
	// shorter than lostAfter.
	pausedAfter = 3 * time.Second
	// returnGrace is how long a set that has returned waits for this node to reach set 0. After that it delivers with
	// the settings that it has, because a queue must work without set 0.
	returnGrace = 3 * time.Second
)

// ReturnGuard keeps the leader of a set that was lost from delivering messages before their shard has the settings
// or the deletion that it has missed. It is safe for concurrent use.
type ReturnGuard struct {
	Meta *controller.Meta
	// Local executes a request at this node's replica.
	Local func(api.SetID, api.Request, func(*api.Reply, error)) api.Pending
	// Reaches reports whether this node has contact with a majority of a set.
	Reaches func(api.SetID) bool
	Clock   clock.Clock // the node's clock

	// currentUntil is the monotonic time until which the table counts as current. It is 0 from the start of the
	// process, and from a pause or a loss of contact with set 0, until the table is synchronized.
	currentUntil atomic.Int64

	mu        sync.Mutex
	checkedAt time.Duration
	reached   doubts // the sets with whose majority this node has contact
}

// Run notices the absences of this node, and synchronizes the table after each.
func (g *ReturnGuard) Run(ctx context.Context) {
	for ctx.Err() == nil {
		now, interval := g.realTime().Mono(), CheckInterval
		g.noteReached(now)
		if g.Reaches(api.ControllerSet) && (g.isCurrent(now) || g.synchronize(ctx)) {
			g.currentUntil.Store(int64(now + pausedAfter))
		} else {
			g.currentUntil.Store(0)
			interval = clock.WakeInterval
		}
		clock.Wait(ctx, g.realTime(), clock.Align(g.realTime(), interval), nil)
	}
}

func (g *ReturnGuard) realTime() clock.Clock { return clock.RealOf(g.Clock) }

func (g *ReturnGuard) isCurrent(now time.Duration) bool { return int64(now) < g.currentUntil.Load() }

func (g *ReturnGuard) synchronize(ctx context.Context) bool {
	if !hasSeparateSets(g.Meta.Table()) {
		return g.Meta.Table().Version() > 0
	}
	ctx, cancel := clock.WithTimeout(ctx, g.realTime(), CheckInterval)
	defer cancel()
	return g.Meta.Sync(ctx) == nil
}

// hasSeparateSets reports whether a loss of nodes can stop a data set while set 0 accepts changes.
func hasSeparateSets(table *meta.Table) bool {
	return slices.ContainsFunc(table.Sets(), func(s *api.Set) bool { return len(s.Replicas) < len(table.Nodes()) })
}

func (g *ReturnGuard) noteReached(now time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.reached == nil || now-g.checkedAt >= pausedAfter {
		g.reached = doubts{}
	}
	g.checkedAt = now
	for _, set := range g.Meta.Table().DataSets() {
		g.reached.note(set, g.Reaches(set), now)
	}
}

// WasAway reports whether the table may lack what has happened while a set was lost.
func (g *ReturnGuard) WasAway() bool {
	if g.isCurrent(g.realTime().Mono()) {
		return false
	}
	table := g.Meta.Table()
	return table.Version() == 0 || hasSeparateSets(table)
}

// awaitsTable reports whether the set may have just returned, and the table may lack what happened meanwhile.
func (g *ReturnGuard) awaitsTable(set api.SetID) bool {
	if !g.WasAway() {
		return false
	}
	now := g.realTime().Mono()
	g.mu.Lock()
	defer g.mu.Unlock()
	since, reached := g.reached[set]
	return !reached || now-since < returnGrace || now-g.checkedAt >= pausedAfter
}

// Start implements route.Local.
func (g *ReturnGuard) Start(set api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending {
	kind := req.Call.Kind()
	delivers := kind == api.KindReceive || kind == api.KindPeek || kind == api.KindDeadList
	if !delivers || req.Shard == 0 || req.Shard.Internal() {
		return g.Local(set, req, done)
	}
	if g.awaitsTable(set) {
		done(nil, api.ErrDropped)
		return api.Answered{}
	}
	table := g.Meta.Table()
	_, unconfirmed := table.TaskSet(req.Shard)
	// This table may be outdated, and a forced failover can undo the deletion of a subscription.
	if !unconfirmed || table.Level() < api.FeatureLostSets || table.TopicOfDeleted(req.Shard) != nil {
		return g.Local(set, req, done)
	}
	record := converge.Lookup(table, set, req.Shard, meta.MetadataVersion{})
	change := converge.Next(record, converge.Actual{Presence: converge.Unseen}).Call
	if change == nil {
		return g.Local(set, req, done)
	}
	return api.Background(func(ctx context.Context) (*api.Reply, error) {
		reply, err := g.await(ctx, set, record.Request(change))
		if err != nil || reply.Err != nil {
			return reply, err
		}
		return g.await(ctx, set, req)
	}, done)
}

func (g *ReturnGuard) await(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	return api.Await(ctx, func(done func(*api.Reply, error)) api.Pending { return g.Local(set, req, done) })
}
