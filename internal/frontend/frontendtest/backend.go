// Package frontendtest provides a Backend, access keys and signed CMQ requests for tests of the front ends.
// The Backend uses a node's real router, controller, engine and mover. Its two replica sets have one replica each, with an
// in-memory log. It starts in a millisecond, and its timing follows the clock that the test provides.
package frontendtest

import (
	"context"
	"log/slog"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/delivery/destination"
	"github.com/opencmq/cmq/internal/delivery/dispatch"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/route"
)

// Node is the number of the only node.
const Node api.NodeID = 1

var _ frontend.Unguarded = (*Backend)(nil)

// Backend is a cluster of one node.
type Backend struct {
	*route.Router
	Caller
	*Hooks
	monitoring
	Meta *controller.Meta
}

// New starts a backend without queues, which stops when the test ends.
func New(t interface{ Cleanup(func()) }, c clock.Clock, change ...func(*api.Limits)) *Backend {
	limits := api.DefaultLimits()
	for _, f := range change {
		f(&limits)
	}
	log := slog.New(slog.DiscardHandler)
	b := &Backend{Hooks: new(Hooks)}
	do := func(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
		return b.Do(ctx, set, req)
	}
	metadataCache := controller.NewMetadataCache()
	b.Meta = controller.NewMeta(controller.MetaConfig{MetadataCache: metadataCache, Do: do, Replica: func() bool { return true }})
	b.monitoring = newMonitoring(b.Meta, c, log)
	destinations := &destination.Finder{
		Meta: b.Meta, Logger: log, Decrypt: func(_ string, s *api.Subscription) (*api.Subscription, bool) { return s, true },
		QueuedMessages: func(account string) int64 { return b.Router.QueuedMessages(account) },
		Notifications: notification.NewBuilder(notification.Config{
			IDSalts:    func() api.IDSalts { return b.Router.IDSalts() },
			SigningKey: func(ctx context.Context) (*api.SigningKey, error) { return b.Router.SigningKey(ctx) },
		}),
	}
	mover := dispatch.NewMover(do, destinations.Find, destinations.Paused, metadataCache.Changed, clock.Real(), log)
	t.Cleanup(mover.Close)
	jobs := dispatch.NewJobs(do, destinations.Find, clock.Real(), log)
	t.Cleanup(jobs.Close)
	plan := controller.Plan(1, []api.Node{{ID: Node, HTTP: "127.0.0.1:7670", TCP: "127.0.0.1:7671"}}, api.AccessKey{}, &limits)
	b.Router = route.New(route.Config{Node: Node, Meta: metadata{b.Meta}, Local: hooked{b.Hooks, NewSets(c, plan, metadataCache, mover.Notify, jobs.Notify)}, Logger: log})
	b.Put = b.Start
	return b
}

// metadata adapts the controller's service to route.Meta.
type metadata struct{ *controller.Meta }

// Table implements route.Meta.
func (m metadata) Table() route.Table { return m.Meta.Table() }
