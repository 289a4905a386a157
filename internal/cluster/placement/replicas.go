package placement

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/cluster/hosting"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/core/meta"
)

const (
	// CheckInterval is the longest time between two placement checks of the leader of set 0.
	CheckInterval = time.Second
	// sameFailureWindow is the longest time between two node failures that count as having the same cause. It covers the time until
	// the last battery in a rack runs out.
	sameFailureWindow = time.Minute
)

// Config is what a Placer needs. The settings of the node that leads set 0 apply.
type Config struct {
	// Balance spreads replicas over all nodes, and replaces the replicas of a node that has been unreachable for ReplaceAfter (never
	// if that is 0).
	Balance      bool
	ReplaceAfter time.Duration
	// Spread lets the controller move and split busy queues, and merge queues that have been quiet for MergeAfter.
	Spread     bool
	MergeAfter time.Duration

	Usage    *Usage
	Replicas *hosting.Registry
	Meta     *controller.Meta
	// IsResponsive reports whether a node currently responds to this node.
	IsResponsive func(api.NodeID) bool
	// View and ViewChanged are contact.Watcher's Observe and Changed.
	View        func() *liveness.View
	ViewChanged func() <-chan struct{}
	// LostSetsChanged is called when this node has changed the metadata's list of lost sets.
	LostSetsChanged func()
	Clock           clock.Clock
	Logger          *slog.Logger
}

// Placer executes the controller's placement decisions. It is safe for concurrent use.
type Placer struct {
	cfg      Config
	outcomes relocationOutcomes

	// outages tracks the nodes that do not respond to this node.
	outagesMu sync.Mutex
	outages   controller.OutageTracker
}

// NewPlacer returns a Placer.
func NewPlacer(cfg Config) *Placer {
	return &Placer{cfg: cfg, outages: controller.OutageTracker{Window: sameFailureWindow}}
}

// PlaceReplicas moves replicas while this node leads set 0. It executes the moves that package controller plans, such as those away
// from drained nodes.
func (p *Placer) PlaceReplicas(ctx context.Context) {
	overloadedSince := time.Duration(0) // since when some node has been overloaded; 0 if none is
	for changed := p.cfg.Meta.Changed(); ctx.Err() == nil; {
		clock.Wait(ctx, p.cfg.Clock, clock.Align(p.cfg.Clock, CheckInterval), changed)
		changed = p.cfg.Meta.Changed()
		p.updateOutages() // on every node, so that the next leader knows the outages too
		table := p.cfg.Meta.Table()
		if !p.cfg.Replicas.Leads(api.ControllerSet) {
			overloadedSince = 0
			continue
		}
		s := p.ClusterView(table)
		m := s.NextMove()
		if other := s.LeaderMove(); other == nil {
			overloadedSince = 0
		} else if overloadedSince == 0 {
			overloadedSince = p.cfg.Clock.Mono()
		} else if m == nil && p.cfg.Clock.Mono()-overloadedSince >= controller.LeaderOverloadDelay {
			m = other
		}
		if err := p.applyPlacement(ctx, table, s, m); err != nil {
			p.cfg.Logger.Debug("replicas could not be moved yet", "err", err)
		}
	}
}

// applyPlacement proposes the move m, which may be nil, to set 0. If a set that is being created cannot be completed, it abandons
// that set instead.
func (p *Placer) applyPlacement(ctx context.Context, table *meta.Table, s *controller.ClusterView, m *controller.Move) error {
	if making := table.PendingSet(); making.Set != 0 {
		if why := s.AbortReason(making); why != "" {
			p.cfg.Logger.Info("the creation of a set is cancelled; another set will be created instead", "set", making.Set, "why", why)
			return p.cfg.Meta.TryChange(ctx, &meta.AbortSetCreation{Set: making.Set})
		}
	}
	if m == nil {
		return nil
	}
	if m.Current == nil {
		p.cfg.Logger.Info("creating a new set", "set", m.Set, "nodes", m.Wanted, "why", m.Why)
		return p.cfg.Meta.TryChange(ctx, &meta.CreateSet{Members: s.Incarnations(m.Wanted)})
	}
	err := p.cfg.Meta.TryChange(ctx, &meta.SetReplicas{Set: m.Set, Expected: m.Current, Wanted: m.Wanted})
	if err == nil {
		p.cfg.Logger.Info("changing the replicas of a set", "set", m.Set, "from", m.Current, "to", m.Wanted, "why", m.Why)
	}
	return err
}

// ClusterView collects this node's knowledge of all nodes and sets, as the input for placement decisions.
func (p *Placer) ClusterView(table *meta.Table) *controller.ClusterView {
	s := &controller.ClusterView{Balance: p.cfg.Balance, Now: p.cfg.Clock.Now().UnixMilli()}
	s.Liveness = *p.cfg.View()
	for _, set := range table.Sets() {
		s.Sets = append(s.Sets, *set)
	}
	for _, lost := range table.LostSets() {
		s.Lost = append(s.Lost, lost.Set)
	}
	s.CreatingSet, s.Next = table.PendingSet().Set != 0, table.NextSet()
	s.ReplicationFactor = table.ReplicationFactor()
	now, encrypts := p.cfg.Clock.Mono(), table.ExpectsStorageKeys()
	outages := p.updateOutages() // so that all parts of the view are consistent
	for _, o := range table.Nodes() {
		state, usage := table.StateOf(o.ID), p.cfg.Usage.Of(o.ID)
		outage, down := outages.Of(o.ID)
		view := controller.NodeView{
			Node: o.ID, Up: !down, Draining: state.Draining, DrainTarget: state.Target, Force: state.Force, Zone: state.Zone,
			Keyless:   !state.Storage.Mode.MayStore(encrypts),
			Directory: usage.Directory, FreeBytes: usage.FreeBytes, Full: usage.FreeBytes == 0 || usage.Age > ReportMaxAge,
			Stored: map[api.SetID]uint64{}, Leads: map[api.SetID]uint64{},
		}
		if down {
			view.DownFor = max(now-outage.Since, 0)
			view.Unavailable = view.DownFor >= liveness.AbsentAfter
			view.ReplaceDue = p.cfg.ReplaceAfter > 0 && now-outage.WaitingSince >= p.cfg.ReplaceAfter
		}
		for _, set := range usage.Sets {
			view.Stored[set.Set] = set.Bytes
			if set.LacksMessages {
				view.Incomplete = append(view.Incomplete, set.Set)
			}
			if set.Leads {
				view.Leads[set.Set] = set.Rate
			}
		}
		s.Nodes = append(s.Nodes, view)
	}
	return s
}

// updateOutages checks which nodes respond, and returns a copy of the result.
func (p *Placer) updateOutages() controller.OutageTracker {
	p.outagesMu.Lock()
	defer p.outagesMu.Unlock()
	var nodes []api.NodeID
	for _, o := range p.cfg.Meta.Table().Nodes() {
		nodes = append(nodes, o.ID)
	}
	p.outages.Update(p.cfg.Clock.Mono(), nodes, p.cfg.IsResponsive)
	return p.outages
}
