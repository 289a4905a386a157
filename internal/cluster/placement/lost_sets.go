package placement

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
)

const (
	// lostAfter is how long a majority of a set must be out of reach before the set counts as lost. The router needs
	// another second to notice the silence. An election or the restart of one node leaves a majority in reach.
	lostAfter = 4 * time.Second
	// leaderlessAfter applies instead to a set whose nodes answer, for example with hung disks. It starts when the
	// reports of the set's leader are overdue.
	leaderlessAfter = 10 * time.Second
	// probeTimeout limits the search for the leader of a set that seems lost.
	probeTimeout = 500 * time.Millisecond
	// writeProbeTimeout limits a probe that must be committed. It allows a leader whose own disk hangs to hand over.
	writeProbeTimeout = 1500 * time.Millisecond
)

// doubts holds since when each set has had some symptom without interruption, by the monotonic clock.
type doubts map[api.SetID]time.Duration

// note records whether the set has the symptom now, and returns for how long it has had it.
func (d doubts) note(set api.SetID, present bool, now time.Duration) time.Duration {
	if !present {
		delete(d, set)
		return 0
	}
	if _, known := d[set]; !known {
		d[set] = now
	}
	return now - d[set]
}

// WatchSets keeps the metadata's list of lost sets up to date while this node leads set 0. Every node tracks the
// symptoms, because the leader of set 0 may be among the lost nodes.
func (p *Placer) WatchSets(ctx context.Context) {
	realTime := clock.RealOf(p.cfg.Clock)
	unreached, unreported := doubts{}, doubts{}
	for clock.Sleep(ctx, realTime, clock.Align(realTime, CheckInterval)) == nil {
		table, now := p.cfg.Metadata.Table(), realTime.Mono()
		if table.Level() < api.FeatureLostSets || (!hasSeparateSets(table) && len(table.LostSets()) == 0) {
			continue
		}
		connected, led := p.cfg.Reaches(api.ControllerSet), p.reportedAsLed(table) // a node that is cut off cannot judge
		var suspects []api.SetID
		for _, set := range table.DataSets() {
			silent := unreached.note(set, connected && !p.cfg.Reaches(set), now).Round(CheckInterval)
			leaderless := unreported.note(set, connected && !led[set], now)
			if silent >= lostAfter || leaderless >= leaderlessAfter || table.LostSet(set) != nil {
				suspects = append(suspects, set)
			}
		}
		if len(suspects) == 0 || !p.cfg.Replicas.Leads(api.ControllerSet) {
			continue
		}
		if err := p.recordLostSets(ctx, table, p.findLostSets(ctx, table, suspects)); err != nil {
			p.cfg.Logger.Debug("the lost replica sets could not be recorded yet", "err", err)
		}
	}
}

// reportedAsLed returns the sets that some node leads according to its recent report.
func (p *Placer) reportedAsLed(table *meta.Table) map[api.SetID]bool {
	led := map[api.SetID]bool{}
	for _, node := range table.Nodes() {
		report := p.cfg.Usage.Of(node.ID)
		for _, set := range report.Sets {
			if set.Leads && report.Age < 2*ReportInterval {
				led[set.Set] = true
			}
		}
	}
	return led
}

// findLostSets returns the suspects whose leader does not answer. If the nodes of such a set do answer, their disks may
// hang. An idle set on the same disks shows no symptom and would get the spare shards, so all sets must then commit.
func (p *Placer) findLostSets(ctx context.Context, table *meta.Table, suspects []api.SetID) []api.LostSet {
	lost := p.probeSets(ctx, table, suspects, leaderProbe, probeTimeout)
	if !slices.ContainsFunc(lost, func(l api.LostSet) bool { return p.cfg.Reaches(l.Set) }) {
		return lost
	}
	var failed []api.SetID
	for _, l := range p.probeSets(ctx, table, table.DataSets(), writeProbe, writeProbeTimeout) {
		failed = append(failed, l.Set)
	}
	// If only the leader's disk hangs, the first write gets no answer, but makes that leader hand over.
	return p.probeSets(ctx, table, failed, writeProbe, writeProbeTimeout)
}

// leaderProbe returns a request that every leader refuses at once, and that only a leader answers.
func leaderProbe(api.SetID) api.Request { return api.Request{Call: &api.DeadList{}} }

// writeProbe returns a request that is logged and changes nothing: it forgets the usage records below number 0.
func writeProbe(set api.SetID) api.Request {
	return api.Request{Shard: api.UsageLedger.Outbox(set), Call: &api.Forget{}}
}

// probeSets returns a record for each of the sets that does not answer the probe in time.
func (p *Placer) probeSets(
	ctx context.Context, table *meta.Table, sets []api.SetID, probe func(api.SetID) api.Request, timeout time.Duration,
) (lost []api.LostSet) {
	ctx, cancel := clock.WithTimeout(ctx, clock.RealOf(p.cfg.Clock), timeout)
	defer cancel()
	failures := make([]error, len(sets))
	var probes sync.WaitGroup
	for i, set := range sets {
		probes.Go(func() { _, failures[i] = p.cfg.Do(ctx, set, probe(set)) })
	}
	probes.Wait()
	for i, set := range sets {
		if failures[i] != nil {
			silent := slices.DeleteFunc(slices.Sorted(slices.Values(table.Set(set).Replicas)), p.cfg.IsResponsive)
			lost = append(lost, api.LostSet{Set: set, Nodes: silent, AddsSpares: p.cfg.Spread})
		}
	}
	return lost
}

// recordLostSets stores the list if it has changed, and creates a set if none is left.
func (p *Placer) recordLostSets(ctx context.Context, table *meta.Table, lost []api.LostSet) error {
	ctx, cancel := clock.WithTimeout(ctx, p.cfg.Clock, controller.CallTimeout)
	defer cancel()
	unchanged := slices.EqualFunc(lost, table.LostSets(), func(a, b api.LostSet) bool {
		return a.Set == b.Set && a.AddsSpares == b.AddsSpares && slices.Equal(a.Nodes, b.Nodes)
	})
	if !unchanged {
		if _, err := p.cfg.Meta.Commit(ctx, &meta.SetLostSets{Sets: lost}); err != nil {
			return err
		}
		p.logLostSets(table, lost)
	}
	if !p.cfg.Spread || slices.ContainsFunc(table.DataSets(), p.cfg.Reaches) || len(lost) < len(table.DataSets()) {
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
