package placement

import (
	"context"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/core/meta"
)

// WatchSets copies the lost sets from this node's view to the metadata, while this node leads set 0.
func (p *Placer) WatchSets(ctx context.Context) {
	realTime := clock.RealOf(p.cfg.Clock)
	for ctx.Err() == nil {
		changed, table := p.cfg.ViewChanged(), p.cfg.Meta.Table()
		if p.cfg.Replicas.Leads(api.ControllerSet) {
			if err := p.recordLostSets(ctx, table, p.cfg.View()); err != nil {
				p.cfg.Logger.Debug("the lost replica sets could not be recorded yet", "err", err)
			}
		}
		clock.Wait(ctx, realTime, clock.Align(realTime, CheckInterval), changed)
	}
}

// recordLostSets stores the list if it has changed, and creates a set if none is left.
func (p *Placer) recordLostSets(ctx context.Context, table *meta.Table, v *liveness.View) error {
	// A node that has just regained set 0 may not have found the other leaders yet.
	mayAdd := table.HasSeparateSets() && !v.JustReturned(api.ControllerSet, v.At)
	var lost []api.LostSet
	for _, id := range table.DataSets() {
		if s := v.Sets[id]; s.Lost && (mayAdd || table.LostSet(id) != nil) {
			lost = append(lost, api.LostSet{Set: id, Nodes: s.Failed, AddsSpares: p.cfg.Spread})
		}
	}
	if len(lost)+len(table.LostSets()) == 0 {
		return nil
	}
	unchanged := slices.EqualFunc(lost, table.LostSets(), func(a, b api.LostSet) bool {
		return a.Set == b.Set && a.AddsSpares == b.AddsSpares && slices.Equal(a.Nodes, b.Nodes)
	})
	if !unchanged {
		if err := p.cfg.Meta.TryChange(ctx, &meta.SetLostSets{Sets: lost}); err != nil {
			return err
		}
		p.logLostSets(table, lost)
		p.cfg.LostSetsChanged()
	}
	mayElect := func(l api.LostSet) bool { return !v.Sets[l.Set].Minority }
	if !p.cfg.Spread || slices.ContainsFunc(lost, mayElect) || len(lost) < len(table.DataSets()) {
		return nil
	}
	view := p.ClusterView(table)
	return p.applyPlacement(ctx, table, view, view.RescueSet())
}

func (p *Placer) logLostSets(before *meta.Table, lost []api.LostSet) {
	for _, l := range lost {
		if before.LostSet(l.Set) == nil {
			p.cfg.Logger.Warn("a replica set is lost; new work goes to other sets", "set", l.Set, "silent_nodes", l.Nodes)
		}
	}
	for _, old := range before.LostSets() {
		if !slices.ContainsFunc(lost, func(l api.LostSet) bool { return l.Set == old.Set }) {
			p.cfg.Logger.Info("a lost replica set has returned", "set", old.Set)
		}
	}
}
