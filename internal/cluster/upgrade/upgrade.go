// Package upgrade raises the cluster's feature level after its nodes have been upgraded, and enforces that level on one node.
//
// A feature level takes effect when set 0 commits it, which requires that every node supports it. The leader of set 0 then raises
// the other sets (controller.Reconciler), so the upgrade completes even if the node or operator that started it goes away.
//
// Package node runs Manager.Run. The admin server calls the other methods for cmq cluster version.
package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/cluster/peers"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/store/datadir"
)

const (
	// setCallTimeout limits a query to one set, such as for its feature level.
	setCallTimeout = 2 * time.Second
	// raiseRetryInterval is how often a cluster that finalizes automatically checks whether all its nodes support a newer level.
	raiseRetryInterval = time.Second
	// SetLevelPollInterval is how often finalize asks the sets for their level while another node raises them. On the leader of set
	// 0, the reconciler wakes finalize sooner.
	SetLevelPollInterval = 50 * time.Millisecond
)

// Config is what a Manager needs.
type Config struct {
	// Finalize raises the feature level automatically when all nodes support a newer one. A single-node cluster always does that.
	Finalize bool
	Seeds    []api.Node // the configured nodes, including this node
	Identity *datadir.IdentityStore
	Network  *peers.Network
	Meta     *controller.Meta
	// Do executes a request at the leader of a set.
	Do controller.Do
	// Raised returns a channel that is closed when this node's controller.Reconciler next raises a set.
	Raised func() <-chan struct{}
	// Fail stops the node after an error.
	Fail   func(error)
	Clock  clock.Clock
	Logger *slog.Logger
}

// Manager tracks and raises the feature level. It is safe for concurrent use.
type Manager struct{ cfg Config }

// New returns a Manager.
func New(cfg Config) *Manager { return &Manager{cfg: cfg} }

// Run enforces the cluster's feature level on this node whenever it changes. In a cluster that finalizes
// automatically, it also raises the level as soon as all nodes support a newer one.
func (m *Manager) Run(ctx context.Context) {
	for ctx.Err() == nil {
		changed, again := m.cfg.Meta.Changed(), time.Hour
		table := m.cfg.Meta.Table()
		if err := m.enforceLevel(table.Level()); err != nil {
			m.cfg.Logger.Warn("the feature level could not be recorded in the data directory; retrying", "level", table.Level(), "err", err)
			again = raiseRetryInterval
		}
		if belowFloor(table) {
			again = raiseRetryInterval
			m.stopIfKeptBelowFloor(ctx)
		} else if m.FinalizesAutomatically(table) && table.Level() < api.NewestLevel {
			again = raiseRetryInterval
			if l := m.Levels(table); l.Next > l.Level {
				if err := m.cfg.Meta.TryChange(ctx, &meta.RaiseLevel{Level: l.Next}); err != nil {
					m.cfg.Logger.Warn("the newest feature level could not be activated; retrying", "level", l.Next, "err", err)
				}
			}
		}
		clock.Wait(ctx, m.cfg.Clock, again, changed)
	}
}

// FinalizesAutomatically reports whether the cluster adopts new feature levels without an operator: it is a development cluster, or
// has only this node. A restored cluster also has only this node at first, but its configuration names the other nodes, which may
// still run the older release.
func (m *Manager) FinalizesAutomatically(table *meta.Table) bool {
	return table.Version() > 0 && (m.cfg.Finalize || len(table.Nodes()) == 1 && len(m.cfg.Seeds) <= 1)
}

// enforceLevel makes the transport reject nodes that do not support the level. It also records the level in the data directory, so
// that an older release cannot open the data.
func (m *Manager) enforceLevel(level api.ClusterLevel) error {
	if t := m.cfg.Network.Transport(); t != nil {
		t.RequireLevel(level)
	}
	if level <= api.ClusterLevel(m.cfg.Identity.Load().Level) {
		return nil
	}
	err := m.cfg.Identity.Update(func(id *datadir.Identity) bool {
		id.Level = api.Level(level)
		return true
	})
	if err != nil {
		return err
	}
	m.cfg.Logger.Info("a new feature level is active; older releases cannot open this data directory", "format_level", level, "needs_release", level.Release())
	return nil
}

// Levels returns the level that each node reported when it last connected, and whether the cluster can be raised.
func (m *Manager) Levels(table *meta.Table) adminapi.Levels {
	nodes := []adminapi.NodeLevel{}
	for _, o := range table.Nodes() {
		k := m.cfg.Network.NodeLevel(o.ID)
		for _, s := range table.Sets() {
			if slices.Contains(s.Replicas, o.ID) {
				k.Replicas++
			}
		}
		nodes = append(nodes, k)
	}
	return evaluateLevels(table.Level(), nodes)
}

// Pending describes the upgrade that the operator has yet to finalize, or returns nil.
func (m *Manager) Pending(table *meta.Table) *adminapi.Upgrade {
	if table.Version() == 0 || table.Level() >= api.NewestLevel || m.FinalizesAutomatically(table) {
		return nil
	}
	return &adminapi.Upgrade{Level: table.Level(), Newest: api.NewestLevel, Waits: m.Levels(table).Waits}
}

// evaluateLevels computes the highest level to which the cluster can be raised, and which nodes prevent a higher one. An unreachable
// node with replicas blocks the upgrade, because it may return with an older release. An unreachable node without replicas does not:
// it can be rejected later without losing data.
func evaluateLevels(current api.ClusterLevel, nodes []adminapi.NodeLevel) adminapi.Levels {
	l := adminapi.Levels{Level: current, Release: current.Release(), Nodes: nodes, Waits: []string{}, Behind: []api.SetID{}}
	all, newest, release := api.ProgramLevel(api.NewestLevel), api.ProgramLevel(current), current.Release()
	for _, k := range nodes {
		if k.Level > newest {
			newest, release = k.Level, cmp.Or(api.Level(k.Level).Release(), k.Version)
		}
		if k.Reachable {
			all = min(all, k.Level)
		} else if k.Replicas > 0 {
			all = 0
		}
	}
	l.Next = max(api.ClusterLevel(all), current)
	if l.Next == api.ClusterLevel(newest) {
		return l
	}
	for _, k := range nodes {
		switch {
		case !k.Reachable && k.Replicas == 0:
		case !k.Reachable:
			l.Waits = append(l.Waits, fmt.Sprintf("node %d cannot be reached: start it", k.Node))
		case k.Level < newest:
			l.Waits = append(l.Waits, fmt.Sprintf("node %d runs cmq %s, which supports feature levels up to %d: install %s or newer", k.Node, k.Version, k.Level, release))
		}
	}
	return l
}

// SetsBelowLevel lists the data sets that have not reached the cluster's level, or do not respond.
func (m *Manager) SetsBelowLevel(ctx context.Context, table *meta.Table) []api.SetID {
	list := []api.SetID{}
	ctx, cancel := clock.WithTimeout(ctx, m.cfg.Clock, setCallTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, id := range table.DataSets() {
		wg.Go(func() {
			reply, err := m.cfg.Do(ctx, id, api.Request{Call: &api.RaiseLevel{}})
			if err != nil || reply.Err != nil || reply.Level < api.SetLevel(table.Level()) {
				mu.Lock()
				list = append(list, id)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	slices.Sort(list)
	return list
}

// Finalize raises the cluster to the newest level that every node supports. It waits until all sets have that level or ctx ends; a
// set without a leader gets the level later. ok is false if some node supports a newer level but the cluster cannot be raised.
func (m *Manager) Finalize(ctx context.Context) (l adminapi.Levels, ok bool, err error) {
	if err := m.cfg.Meta.Sync(ctx); err != nil {
		return l, false, err
	}
	l = m.Levels(m.cfg.Meta.Table())
	switch {
	case l.Next > l.Level:
		if err := m.cfg.Meta.Change(ctx, &meta.RaiseLevel{Level: l.Next}); err != nil {
			return l, false, err
		}
	case len(l.Waits) > 0:
		return l, false, nil
	}
	for {
		raised := m.cfg.Raised()
		l = m.Levels(m.cfg.Meta.Table())
		l.Behind = m.SetsBelowLevel(ctx, m.cfg.Meta.Table())
		if len(l.Behind) == 0 || ctx.Err() != nil {
			return l, true, nil
		}
		clock.Wait(ctx, m.cfg.Clock, SetLevelPollInterval, raised)
	}
}
