package switching

import (
	"context"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/lease"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/internal/site/local"
	"github.com/opencmq/cmq/internal/site/metasync"
	"github.com/opencmq/cmq/internal/site/witness"
)

// maxConcurrentSteps is how many steps of a switch run at once. Steps for the same set share its raft entries.
const maxConcurrentSteps = 256

// Cluster implements failover.Cluster with the parts of a real node. It has no state of its own. The simulator has another
// implementation, so everything that the safety argument assumes of this one is stated on that interface.
type Cluster struct {
	failover.Store

	node     *local.Node
	sets     *local.Sets
	link     *link.Link
	lease    *lease.Keeper
	witness  *lease.Witness
	syncer   *metasync.Syncer
	settings Settings
}

// NewCluster returns a Cluster.
func NewCluster(node *local.Node, store failover.Store, sets *local.Sets, l *link.Link, k *lease.Keeper, w *lease.Witness, s *metasync.Syncer,
	settings Settings) *Cluster {
	return &Cluster{Store: store, node: node, sets: sets, link: l, lease: k, witness: w, syncer: s, settings: settings}
}

// DoAll implements failover.Cluster.
func (c *Cluster) DoAll(ctx context.Context, steps []failover.Step) {
	ctx, cancel := clock.WithTimeout(ctx, c.node.Clock, local.CallTimeout/2)
	defer cancel()
	var g errgroup.Group
	g.SetLimit(maxConcurrentSteps)
	for i := range steps {
		g.Go(func() error {
			steps[i].Reply, steps[i].Err = c.sets.Do(ctx, steps[i].Set, steps[i].Request)
			api.RecordCall(ctx, steps[i].Request, steps[i].Reply, steps[i].Err)
			return nil
		})
	}
	_ = g.Wait() // each step has its own error
}

// SyncFences implements failover.Cluster. Its success lets the other site promote without waiting for leases to expire. So every
// node must respond, and a majority is not enough: a silent node may hold a lease and still serve as the leader of a set.
func (c *Cluster) SyncFences(ctx context.Context) error {
	if _, err := c.Table(ctx); err != nil { // for the list of nodes
		return err
	}
	for _, v := range c.lease.Views(ctx, true) {
		if v.Err != nil {
			return api.ErrSite("node %d of %s does not answer, and this change needs every node: %s", v.Node, c.node.SiteName, api.ErrorText(v.Err))
		}
	}
	return nil
}

// Checks implements failover.Cluster.
func (c *Cluster) Checks(ctx context.Context, isTarget bool) []api.SwitchCheck {
	if !isTarget {
		metadata := api.SwitchCheck{Name: "accounts and settings"}
		if behind, err := c.syncer.Lags(ctx); err != nil {
			metadata.Problem, metadata.Transient = api.ErrorText(err), true
		} else if behind {
			metadata.Problem, metadata.Transient = "the latest changes have not reached both sites", true
		}
		return []api.SwitchCheck{metadata, c.checkSettings(ctx)}
	}
	views := c.lease.Views(ctx, false)
	// A problem on at least half of the nodes blocks the switch. On fewer nodes it is a warning.
	check := func(name, trouble string, transient bool, has func(lease.View) bool) api.SwitchCheck {
		var nodes []string
		for _, v := range views {
			if has(v) {
				nodes = append(nodes, fmt.Sprint(v.Node))
			}
		}
		if len(nodes) == 0 {
			return api.SwitchCheck{Name: name}
		}
		return api.SwitchCheck{Name: name, Problem: trouble + ": node " + strings.Join(nodes, ", "), Warning: 2*len(nodes) < len(views), Transient: transient}
	}
	return []api.SwitchCheck{
		check("nodes of the new site", "not answering, or fenced (blocked from serving)", true, func(v lease.View) bool { return v.Err != nil || v.Fenced != "" }),
		check("disks of the new site", "disk is full", false, func(v lease.View) bool { return v.Full }),
	}
}

// LastContact implements failover.Cluster.
func (c *Cluster) LastContact(ctx context.Context) (int64, api.Lag) { return c.lease.LastContact(ctx) }

// SyncStateKnown implements failover.Cluster.
func (c *Cluster) SyncStateKnown() bool { return c.lease.Fence().SyncStateKnown() }

// AskPeer implements failover.Cluster.
func (c *Cluster) AskPeer(ctx context.Context, q failover.PeerRequest) (a failover.PeerResponse, err error) {
	if !c.link.State().Up {
		return a, api.ErrSiteDown
	}
	limit := local.CallTimeout
	if q == (failover.PeerRequest{}) || q.Failover != nil {
		limit = lease.QuickTimeout
	}
	ctx, cancel := clock.WithTimeout(ctx, c.node.Clock, limit)
	defer cancel()
	there, err := link.CallJSON[failover.PeerResponse](ctx, c.link, link.Switches, q)
	if q.Changes() {
		link.RecordChange(ctx, err)
	}
	if err != nil {
		return a, err
	}
	return *there, nil
}

// AskWitness implements failover.Cluster.
func (c *Cluster) AskWitness(ctx context.Context, sites *api.Sites, q witness.Request) (witness.Response, error) {
	return c.witness.Ask(ctx, sites, q)
}

// HandOverMetadata implements failover.Cluster.
func (c *Cluster) HandOverMetadata(ctx context.Context, switchID api.SwitchID) error {
	ctx, cancel := clock.WithTimeout(ctx, c.node.Clock, local.CallTimeout)
	defer cancel()
	return c.syncer.HandOver(ctx, switchID)
}

// ForceMetadataOwnership implements failover.Cluster.
func (c *Cluster) ForceMetadataOwnership(ctx context.Context, switchID api.SwitchID) error {
	ctx, cancel := clock.WithTimeout(ctx, c.node.Clock, local.CallTimeout)
	defer cancel()
	return c.syncer.ForceOwnership(ctx, switchID)
}

// LeaseDuration implements failover.Cluster.
func (c *Cluster) LeaseDuration() time.Duration { return c.lease.Duration() }

// Now implements failover.Cluster.
func (c *Cluster) Now() int64 { return c.node.Clock.Now().UnixMilli() }

// Sleep implements failover.Cluster. A failover waits with it for the other site's leases to expire. If the node's clock stands still
// during a suspend, the wait only becomes longer, which is safe.
func (c *Cluster) Sleep(ctx context.Context, d time.Duration) {
	clock.Wait(ctx, c.node.Clock, d, nil)
}
