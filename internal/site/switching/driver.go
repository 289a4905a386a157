// Package switching runs the procedures of package failover in a node. A "switch" is a planned switchover or a forced failover.
//
// An operator's command, at any node, only records a switch in the site record (Driver.Switch). The leader of set 0 then carries it
// out (Driver.Run). The steps, and the reasons why they are safe, are in package failover and in ../DESIGN.md. Cluster gives those
// procedures access to the node.
package switching

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/lease"
	"github.com/opencmq/cmq/internal/site/local"
)

// warnInterval is the minimum time between two warnings about a switch that makes no progress.
const warnInterval = 10 * time.Second

// Driver begins switches for operators, carries them out, and serves the switch requests of the other site.
type Driver struct {
	node    *local.Node
	meta    *local.Metadata
	sets    *local.Sets
	cluster *Cluster
}

// NewDriver returns a Driver.
func NewDriver(node *local.Node, metadata *local.Metadata, sets *local.Sets, cluster *Cluster) *Driver {
	return &Driver{node: node, meta: metadata, sets: sets, cluster: cluster}
}

// HandleRequest serves link.Switches.
func (d *Driver) HandleRequest(ctx context.Context, q *failover.PeerRequest) (*failover.PeerResponse, error) {
	ctx, failure := api.Track(ctx)
	a, err := failover.Serve(ctx, d.cluster, *q)
	return &a, failure(err)
}

// Run calls failover.Drive while this node leads set 0, until the node stops.
//
// The check for leadership only avoids duplicate work. A deposed leader may still be in Drive while its successor begins. That is
// safe, because a failover is committed or aborted by one compare-and-swap of the site record, and units are promoted only after it.
func (d *Driver) Run() {
	var driven uint64 // revision of the site record at the last call
	var due, warned time.Duration
	for d.node.Ctx.Err() == nil {
		changed, sites, wait := d.meta.Changed(), d.meta.Table().Sites(), d.cluster.LeaseDuration()/lease.RenewalsPerLease
		switch {
		case !sites.Linked():
			wait = time.Hour
		case failover.HasUrgentWork(sites):
			wait /= lease.RenewalsPerLease
		}
		if sites.Linked() && d.sets.Leader(api.ControllerSet) == d.node.ID && (sites.Revision != driven || d.node.Clock.Mono() >= due) {
			err := failover.Drive(d.node.Ctx, d.cluster)
			driven, due = sites.Revision, d.node.Clock.Mono()+wait
			if err != nil && d.node.Ctx.Err() == nil && due-warned >= warnInterval {
				warned = due
				d.node.Log.Warn("a switchover or failover is not making progress; retrying", "err", err)
			}
			d.logSwitched(sites, d.meta.Table().Sites())
		}
		d.node.Pause(changed, wait)
	}
}

func (d *Driver) logSwitched(was, is *api.Sites) {
	if s := is.Switch; was.Switch.InProgress() && s.ID() == was.Switch.SwitchID && !s.InProgress() {
		d.node.Log.Info("a switchover or failover has ended", "order", s.SwitchID, "to", s.To, "forced", s.Forced, "given_up", s.AbortReason)
	}
	if is.FailoverAcked > was.FailoverAcked {
		d.node.Log.Warn("the other site has done a forced failover; list the affected messages with: cmq site reconcile", "order", is.FailoverAcked)
	}
}
