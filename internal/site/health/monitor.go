// Package health reports the state of a linked cluster: to `cmq site status`, to the node's state and readiness pages, to the metrics
// history and to Prometheus. It only reads. Package status combines what the two sites report.
package health

import (
	"context"
	"errors"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/observe/history"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/lease"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/internal/site/local"
	"github.com/opencmq/cmq/internal/site/witness"
)

// Monitor collects the state of the link, the fence and the sets. It has no state of its own.
type Monitor struct {
	node     *local.Node
	meta     *local.Metadata
	sets     *local.Sets
	link     *link.Link
	lease    *lease.Keeper
	report   Report
	settings func(context.Context) drift.Site
}

// Report is this site's reconciliation report.
type Report interface {
	UncertainCount() int64 // its open entries
	LacksRoom() bool
}

// New returns a Monitor. settings collects the settings of this site's nodes.
func New(node *local.Node, metadata *local.Metadata, sets *local.Sets, l *link.Link, keeper *lease.Keeper,
	report Report, settings func(context.Context) drift.Site) *Monitor {
	return &Monitor{node: node, meta: metadata, sets: sets, link: l, lease: keeper, report: report, settings: settings}
}

// Link returns this node's view of the link. It sends no requests.
func (m *Monitor) Link() adminapi.LinkHealth {
	sites, state := m.meta.Table().Sites(), m.link.State()
	l := adminapi.LinkHealth{
		From: m.node.SiteName, To: sites.Other.Name, Up: state.Up, Paused: sites.Paused, LastContact: state.LastReceived, RoundTripSeconds: state.RoundTrip.Seconds(),
		Connections: state.Connections, SentBytes: state.SentWire, ReceivedBytes: state.ReceivedWire, Witness: sites.Witness,
	}
	l.Saturated, l.Refusing = state.Saturated, state.Refusing
	fence := m.lease.Status()
	l.Fenced = fence.Why
	if l.Witness != "" {
		l.WitnessDown, l.LeaseSeconds = fence.WitnessErr, max(0, fence.Lease.Seconds())
	}
	l.WentBack, l.OtherFailedOver = m.meta.WentBack(sites), sites.PeerFailover.ID() > sites.FailoverAcked
	l.MoveUnconfirmed = m.node.HasNewAddr(sites)
	if l.Up {
		return l
	}
	l.SilentSeconds, l.NeverUp = state.Silent.Seconds(), !state.Answered
	if err := state.Failure; err != nil {
		l.Error, l.ForeignCluster = err.Error(), errors.Is(err, link.ErrWrongKey)
		l.OtherWentBack = errors.Is(err, failover.ErrOtherWentBack)
	}
	if s := sites.LastFailover(); s != nil {
		l.FailedOver = s.Committed && s.Ended != 0 && s.AbortReason == "" && len(s.Only) == 0 && s.SwitchID > max(sites.FailoverAckedByPeer, sites.PeerFailover.ID())
	}
	l.OtherUnlinked = !l.FailedOver && (l.OtherFailedOver && sites.PeerFailover.EndsLink() || l.WitnessDown == witness.LinkEnded)
	return l
}

// Site returns the state of the link, and of the placement units on the sets that this node leads. It returns nil if the
// cluster is not linked.
func (m *Monitor) Site(ctx context.Context) *adminapi.SiteHealth {
	if !m.meta.Table().Sites().Linked() {
		return nil
	}
	return m.siteOf(m.replicationStats(ctx))
}

func (m *Monitor) siteOf(sets []setReplication) *adminapi.SiteHealth {
	health := &adminapi.SiteHealth{Link: m.Link(), Uncertain: m.uncertainAtLeader()}
	for _, s := range sets {
		health.Add(adminapi.MirrorCounts{
			Active: s.Active, Degraded: s.Degraded, Stalled: s.Stalled, Seeding: s.Seeding, Switching: s.HandingOver, Demoted: s.Unreported,
			MirrorFull:  s.MirrorFull,
			AsyncBehind: s.Behind[api.AsyncMode], SyncBehind: s.Behind[api.SyncMode],
		})
	}
	return health
}

// uncertainAtLeader returns the site's number of open report entries at the leader of set 0, and 0 at other nodes, so that a sum
// over the nodes is correct.
func (m *Monitor) uncertainAtLeader() int {
	if !m.meta.Leading() {
		return 0
	}
	return int(m.report.UncertainCount())
}

// setReplication holds the replication statistics of one set.
type setReplication struct {
	set api.SetID
	engine.ReplicationStats
}

// replicationStats queries all data sets on this node in parallel. A set that hangs is left out.
func (m *Monitor) replicationStats(ctx context.Context) (list []setReplication) {
	ctx, cancel := clock.WithTimeout(ctx, m.node.Clock, setStatusTimeout)
	defer cancel()
	all := slices.Collect(m.sets.Replicas)
	answers, asked := make(chan setReplication, len(all)), 0
	for _, r := range all {
		queued := r.Host.Exec(func(set.Now) { answers <- setReplication{r.Set, r.Machine.ReplicationStats()} })
		if queued {
			asked++
		}
	}
	for range asked {
		select {
		case s := <-answers:
			list = append(list, s)
		case <-ctx.Done():
			return list
		}
	}
	return list
}

// Measure adds the link's metrics to this node's row of the metrics history. The cluster's row aggregates the rows of its nodes.
func (m *Monitor) Measure(ctx context.Context, row *history.Row) {
	if !m.meta.Table().Sites().Linked() {
		return
	}
	sets := m.replicationStats(ctx)
	h := m.siteOf(sets)
	v, lag := &row.Values, h.Behind()
	for _, s := range sets { // the alarm fires at both sites
		v[api.MetricSiteUnreported] += float64(s.Unreported + s.AwaitingReport)
	}
	v[api.MetricSiteSilent], v[api.MetricSiteFenced], v[api.MetricWitnessDown] = h.Link.SilentSeconds, oneIf(h.Link.Fenced != ""), oneIf(h.Link.WitnessDown != "")
	v[api.MetricSiteBehind], v[api.MetricSiteBehindMessages], v[api.MetricSiteBehindBytes] = float64(lag.Millis)/1000, float64(lag.Messages), float64(lag.Bytes)
	v[api.MetricSiteDegraded], v[api.MetricSiteStalled] = float64(h.Degraded), float64(h.Stalled)
	v[api.MetricSiteSeeding], v[api.MetricSiteOwnerless], v[api.MetricSiteUncertain] = float64(h.Seeding), float64(h.Switching), float64(h.Uncertain)
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}

// Notes returns what /readyz?verbose says about the link. The link never makes a node unready, because the clients of an
// isolated site have no other site to use.
func (m *Monitor) Notes() (notes []string) {
	if !m.meta.Table().Sites().Linked() {
		return nil
	}
	for _, t := range (&adminapi.SiteHealth{Link: m.Link()}).Troubles() {
		notes = append(notes, "site: "+t.What)
	}
	return notes
}
