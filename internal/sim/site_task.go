package sim

import (
	"cmp"
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/witness"
)

// siteTask runs a two-site procedure as a coroutine on a node. It implements failover.Cluster and reconcile.Sites.
type siteTask struct {
	*coroutine
	w    *world
	site *site
}

// startSiteTask starts a siteTask in the node's process.
func (n *node) startSiteTask(work func(context.Context, *siteTask)) *coroutine {
	return n.spawn(func(ctx context.Context, r *coroutine) { work(ctx, &siteTask{r, n.w, n.site}) })
}

// ownerTable is a metadata table that overrides which site owns the global metadata. In the single-site workload ownership is only
// nominal, because the first site takes all changes.
type ownerTable struct {
	*meta.Table
	sites     api.Sites
	syncState meta.GlobalSyncState // of the first site
}

func (t *ownerTable) Sites() *api.Sites                { return &t.sites }
func (t *ownerTable) GlobalSync() meta.GlobalSyncState { return t.syncState }

// reachSetZero waits for the trip to set 0. It fails unless the node is connected to a majority of its site's nodes.
func (c *siteTask) reachSetZero(ctx context.Context) error {
	c.Sleep(ctx, c.w.net.latency())
	if ctx.Err() == nil && c.site.metadata.reachableFrom(c.node) {
		return nil
	}
	c.Sleep(ctx, 2*controllerPoll)
	return api.ErrNoContact
}

// Table implements failover.Cluster.
func (c *siteTask) Table(ctx context.Context) (failover.Table, error) {
	table, err := c.table(ctx)
	if err != nil || c.w.knobs.operations {
		return table, err
	}
	t := &ownerTable{table, *table.Sites(), c.w.metadata.table().GlobalSync()}
	t.sites.MetadataOwner = c.w.pair.metadataOwner.id
	return t, nil
}

// ChangeSites implements failover.Cluster.
func (c *siteTask) ChangeSites(ctx context.Context, action string, change func(*api.Sites) error) error {
	c.Sleep(ctx, c.w.knobs.diskLatency)
	if c.reachSetZero(ctx) != nil {
		return api.ErrNoContact
	}
	m := c.site.metadata
	was := m.table().Sites()
	sites := *was
	if err := change(&sites); err != nil {
		c.node.observeTable(m.table()) // a real node brings its table up to date before it calls change
		return err
	}
	c.w.pair.observeSitesChange(c.site, was, &sites)
	m.must(&meta.PutSites{Sites: sites})
	m.runTasks()
	c.node.observeTable(m.table())
	if action != "" {
		c.node.markChanged()
	}
	c.Sleep(ctx, c.w.net.latency())
	if ctx.Err() != nil || c.w.loseReply() {
		return api.ErrUnknownOutcome
	}
	return nil
}

// DoAll implements failover.Cluster.
func (c *siteTask) DoAll(ctx context.Context, steps []failover.Step) {
	for i := range steps {
		steps[i].Reply, steps[i].Err = nil, api.ErrUnknownOutcome
	}
	open := len(steps)
	if open == 0 || ctx.Err() != nil {
		return
	}
	for i := range steps {
		s := &steps[i]
		if s.Request.Call.Kind() == api.KindReplicate {
			c.w.stats.hit("dropped queues taken by force")
		}
		c.w.pair.maybeDuplicateStep(s.Set, s.Request)
		c.node.router().callLocal(s.Set, s.Request, 2*stepTimeout, func(a answer) {
			if a.reply != nil {
				s.Reply, s.Err = a.reply, nil
			}
			open--
			if open == 0 {
				c.node.exec(c.advance)
			}
		})
	}
	c.wait(struct{}{})
}

// SyncFences implements failover.Cluster.
func (c *siteTask) SyncFences(ctx context.Context) error {
	if err := c.reachSetZero(ctx); err != nil {
		return err
	}
	var missed error
	for _, n := range c.site.nodes {
		if n.running() && c.site.metadata.reachableFrom(n) {
			n.observeTable(c.site.metadata.table())
		} else {
			missed = api.ErrNoContact
		}
	}
	c.Sleep(ctx, c.w.net.latency())
	return cmp.Or(missed, ctx.Err())
}

// Checks implements failover.Cluster.
func (c *siteTask) Checks(context.Context, bool) []api.SwitchCheck { return nil }

// LastContact implements failover.Cluster.
func (c *siteTask) LastContact(context.Context) (int64, api.Lag) {
	return c.Now() - (c.w.now - c.w.pair.wan.directions[c.site].lastContact).Milliseconds(), api.Lag{}
}

// SyncStateKnown implements failover.Cluster.
func (c *siteTask) SyncStateKnown() bool { return c.node.fence.SyncStateKnown() }

// overLink runs serve as a siteTask at the other site, and waits for its result. It is the blocking form of callSite.
func overLink[T any](ctx context.Context, c *siteTask, serve func(context.Context, *siteTask) (T, error)) (T, error) {
	return await(ctx, c, func(serve func(*node, func(T, error)), done func(T, error)) { callSite(c.node, serve, done) }, serve)
}

// sender sends a call to the other site. It is either callSite, or transmit for a given connection.
type sender[T any] func(serve func(at *node, reply func(T, error)), done func(T, error))

// await uses send to run serve as a siteTask at the other site, and waits for its result.
func await[T any](ctx context.Context, c *siteTask, send sender[T], serve func(context.Context, *siteTask) (T, error)) (answer T, err error) {
	if err = ctx.Err(); err != nil {
		return answer, err
	}
	err = api.ErrUnknownOutcome
	send(func(at *node, reply func(T, error)) {
		at.startSiteTask(func(ctx context.Context, peer *siteTask) {
			if a, err := serve(ctx, peer); ctx.Err() == nil {
				reply(a, err)
			}
		})
	}, func(a T, failure error) {
		answer, err = a, failure
		c.advance()
	})
	c.wait(struct{}{})
	return answer, err
}

// AskPeer implements failover.Cluster.
func (c *siteTask) AskPeer(ctx context.Context, q failover.PeerRequest) (failover.PeerResponse, error) {
	return overLink(ctx, c, func(ctx context.Context, peer *siteTask) (failover.PeerResponse, error) {
		return failover.Serve(ctx, peer, q)
	})
}

// Witness implements failover.Cluster. Occasionally the witness's response is delayed.
func (c *siteTask) AskWitness(ctx context.Context, sites *api.Sites, q witness.Request) (witness.Response, error) {
	p := c.w.pair
	if sites.WentBack() {
		return witness.Response{}, failover.ErrWentBack
	}
	c.Sleep(ctx, p.wan.base)
	if ctx.Err() != nil || c.site.witnessFaults > 0 {
		c.Sleep(ctx, c.LeaseDuration()/4)
		return witness.Response{}, api.ErrNoContact
	}
	q.Pair = sprint(min(c.site.cluster, sites.Other.Cluster), " and ", max(c.site.cluster, sites.Other.Cluster))
	a, _ := p.witness.Handle(q, c.w.now)
	// the old site does not learn of the failover, so only its leases stop it
	if old := c.site.other; q.Failover != nil && c.w.phase == loading && (old.witnessSlow || p.rng.chance(50)) {
		old.witnessFaults++
		c.w.after(3*c.LeaseDuration(), func() { old.witnessFaults = max(0, old.witnessFaults-1) })
	}
	way := p.wan.base
	if c.w.phase == loading && p.rng.chance(20) {
		way = p.rng.between(way, c.LeaseDuration())
	}
	if c.site.witnessSlow {
		way = c.LeaseDuration() * 3 / 4
	}
	c.Sleep(ctx, way)
	return a, ctx.Err()
}

// HandOverMetadata implements failover.Cluster.
func (c *siteTask) HandOverMetadata(ctx context.Context, order api.SwitchID) error {
	if c.w.knobs.operations {
		return c.handOverMetadata(ctx, order)
	}
	return c.atOtherSite(ctx, func(ctx context.Context, peer *siteTask) error { return peer.ForceMetadataOwnership(ctx, 0) })
}

// ForceMetadataOwnership implements failover.Cluster.
func (c *siteTask) ForceMetadataOwnership(ctx context.Context, order api.SwitchID) error {
	if c.w.knobs.operations {
		return c.commit(ctx, &meta.SetMetadataOwner{Owner: c.site.id, OwnerSince: order, Forced: true})
	}
	c.w.pair.metadataOwner = c.site
	return nil
}

// LeaseDuration implements failover.Cluster.
func (c *siteTask) LeaseDuration() time.Duration { return c.w.pair.leaseDuration }

// Now implements failover.Cluster.
func (c *siteTask) Now() int64 { return epoch + (c.w.now + c.w.offTime).Milliseconds() }
