// Package accesstest has a backend for tests of what clients talk to. Its router, controller, engine and mover are those of a node; its two
// sets have one replica each, whose log is in memory. It starts in a millisecond and is as exact as its clock, which may be a test's own.
package accesstest

import (
	"context"
	"log/slog"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/clock"
	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/controller"
	"github.com/opencmq/cmq/internal/dispatch"
	"github.com/opencmq/cmq/internal/dispatch/transfer"
	"github.com/opencmq/cmq/internal/route"
)

// Node is the number of the only node.
const Node cmq.NodeID = 1

var _ access.Unguarded = (*Backend)(nil)

// Backend is a cluster of one node.
type Backend struct {
	*route.Router
	Caller
	*Hooks
	monitoring
	Meta *controller.Meta
}

// New starts a backend without queues. It ends with the test.
func New(t interface{ Cleanup(func()) }, c clock.Clock, change ...func(*cmq.Limits)) *Backend {
	limits := cmq.DefaultLimits()
	for _, f := range change {
		f(&limits)
	}
	log := slog.New(slog.DiscardHandler)
	b := &Backend{Hooks: new(Hooks)}
	do := func(ctx context.Context, set cmq.SetID, req cmq.Request) (*cmq.Reply, error) {
		return b.Do(ctx, set, req)
	}
	board := controller.NewBoard()
	b.Meta = controller.NewMeta(controller.MetaConfig{Board: board, Do: do, Replica: func() bool { return true }})
	b.monitoring = newMonitoring(b.Meta, c, log)
	mover := dispatch.NewMover(do, b.target, board.Changed, clock.Real(), log)
	t.Cleanup(mover.Close)
	jobs := dispatch.NewJobs(do, b.target, clock.Real(), log)
	t.Cleanup(jobs.Close)
	plan := controller.Plan(1, []cmq.Node{{ID: Node, HTTP: "127.0.0.1:7670", TCP: "127.0.0.1:7671"}}, cmq.AccessKey{}, &limits)
	b.Router = route.New(route.Config{Node: Node, Meta: metadata{b.Meta}, Local: hooked{b.Hooks, NewSets(c, plan, board, mover.Notify, jobs.Notify)}, Logger: log})
	b.Put = b.Start
	return b
}

// metadata shows the controller's service to the router.
type metadata struct{ *controller.Meta }

// Table implements route.Meta.
func (m metadata) Table() route.Table { return m.Meta.Table() }

// target implements dispatch.Target.
func (b *Backend) target(ctx context.Context, queue cmq.QueueID, source cmq.ShardID) (transfer.Destination, bool) {
	q := b.Meta.Taker(ctx, queue, source)
	if q == nil {
		return transfer.Destination{Deleted: queue != 0 && b.Meta.IsDeleted(ctx, queue)}, false
	}
	return transfer.Into(q, source), true
}
