package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/reconcile"
)

// Each node keeps a failover.Fence, as in package node. The first node that reaches set 0 acts as the leader of set 0, and drives
// the switchovers and failovers of its site.

// fenceState is the two-site state of a node's process. It is reset at each start.
type fenceState struct {
	fence              failover.Fence
	driving, reporting bool // the site task that drives switches, or that writes the report, is running
	waitlist           *reconcile.Waitlist

	connections        map[*node]*connection // by peer
	changed, advancing bool                  // see markChanged

	syncingMetadata  bool          // see startMetadataSync
	lastMetadataSync time.Duration // when it last had all global metadata of the other site; 0 after a failure
}

// renewalsPerLease is how often a lease is renewed during its duration.
const renewalsPerLease = 4

func (n *node) fenced(unit api.ShardID) bool {
	return n.fence.Fenced(unit, func() time.Duration { return n.now().Mono })
}

// observeTable gives the node a metadata table that has just been read from set 0.
func (n *node) observeTable(t *meta.Table) {
	n.fence.ObserveCurrent(t.Sites())
	if n.table != t {
		n.table = t
		n.after(0, n.applyTable)
	}
}

// maintainFence renews the node's leases periodically, from the start of the process on. It also repeats the startup check until
// that has succeeded.
func (n *node) maintainFence() {
	p, pause := n.w.pair, n.w.pair.leaseDuration/renewalsPerLease
	if n.fence.NeedsStartupCheck() {
		pause = controllerPoll
		n.startSiteTask(func(ctx context.Context, c *siteTask) { c.runStartupCheck(ctx) })
	}
	if n.fence.Sites().Linked() {
		n.startSiteTask(func(ctx context.Context, c *siteTask) { c.renewPeerLease(ctx) })
		n.driveSite()
	}
	if _, inForce := n.fence.WitnessRequest(n.site.id); inForce {
		n.startSiteTask(func(ctx context.Context, c *siteTask) { c.renewWitnessLease(ctx) })
	}
	n.after(p.rng.between(pause/2, pause), n.maintainFence)
}

// runStartupCheck finds out what the node has missed while it was down, from set 0 and from another node of its site.
func (c *siteTask) runStartupCheck(ctx context.Context) {
	if _, err := c.Table(ctx); err != nil && ctx.Err() != nil {
		return
	}
	other := pick(c.w.pair.rng, c.site.nodes)
	if v, ok := other.fence.StartupState(); ok && other.running() && c.w.net.silence(c.node.id, other.id) == 0 {
		c.Sleep(ctx, c.w.net.latency())
		if ctx.Err() == nil {
			c.node.fence.ApplyStartupState(v)
		}
	}
}

func (c *siteTask) renewPeerLease(ctx context.Context) {
	until := c.leaseEnd()
	if a, err := c.AskPeer(ctx, failover.PeerRequest{}); err == nil {
		c.node.fence.ApplyPeerLease(a, until)
	} else if ctx.Err() == nil && !errors.Is(err, errLocalMetadata) {
		c.node.fence.MarkPeerUnreachable()
	}
	c.recordPeerFailover(ctx)
}

func (c *siteTask) renewWitnessLease(ctx context.Context) {
	f, until := &c.node.fence, c.leaseEnd()
	q, _ := f.WitnessRequest(c.site.id)
	asked := new(*f.Sites())
	a, err := c.AskWitness(ctx, asked, q)
	if err == nil {
		err = failover.CheckWitnessHistory(ctx, c, asked, a)
	}
	if err == nil {
		f.ApplyWitnessLease(asked.WitnessState.ID, a, until)
	}
	c.recordPeerFailover(ctx)
}

// leaseEnd returns the end of a lease that the node requests now. The lease counts from the request and not from the response, because
// the response may be delayed.
func (c *siteTask) leaseEnd() time.Duration { return c.node.now().Mono + c.LeaseDuration() }

// recordPeerFailover writes to the metadata a forced failover that only the node's fence knows about. As in package lease, it runs
// after every attempt to renew a lease, also after a failed attempt: the other site may have been lost since it reported the failover.
func (c *siteTask) recordPeerFailover(ctx context.Context) {
	_ = failover.RecordPeerFailover(ctx, c, c.node.fence.UnrecordedFailover())
}

// leadsSetZero reports whether the node acts as the leader of set 0, that is, whether it is the first node of its site that reaches
// set 0. A former leader continues the tasks that it has started.
func (n *node) leadsSetZero() bool {
	i := slices.IndexFunc(n.site.nodes, n.site.metadata.reachableFrom)
	return i >= 0 && n.site.nodes[i] == n
}

// driveSite does the two-site work of the leader of set 0: it syncs the global metadata, drives switches and writes the
// reconciliation report.
func (n *node) driveSite() {
	if !n.leadsSetZero() {
		n.lastMetadataSync = 0
		return
	}
	if n.w.knobs.operations {
		n.startMetadataSync()
	}
	if !n.driving {
		n.driving = true
		n.startSiteTask(func(ctx context.Context, c *siteTask) {
			if err := failover.Drive(ctx, c); err != nil && ctx.Err() == nil {
				n.w.trace.logf(n.w.now, "node %d fails to tend its site: %v", n.id, err)
			}
		}).ended = func() { n.driving = false }
	}
	if !n.reporting && n.site.hasUnreported() {
		n.reporting = true
		n.startSiteTask(func(ctx context.Context, c *siteTask) { c.reportDemoted(ctx) }).ended = func() { n.reporting = false }
	}
}
