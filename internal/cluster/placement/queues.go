package placement

import (
	"context"
	"slices"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
)

// PlannedRelocations returns the relocations that the controller would start now, and those that it is waiting to start. byLoad has
// the meaning of Config.Spread; pass true to preview the plan with spreading enabled.
func (p *Placer) PlannedRelocations(table *meta.Table, byLoad bool) []controller.Step {
	s := controller.QueueBalancer{Loads: p.cfg.Usage.updateLoads(), ClusterView: p.ClusterView(table), Table: table, ByLoad: byLoad,
		MergeAfter: p.cfg.MergeAfter}
	return s.Steps()
}

// PlaceQueues starts the relocations that package controller plans, while this node leads set 0.
func (p *Placer) PlaceQueues(ctx context.Context) {
	lastFollower := p.cfg.Clock.Mono() // the last time at which this node did not lead set 0
	var retired <-chan struct{}        // set during retirements, so that a queue's next sealed shard does not wait for the pause
	for table := p.cfg.Meta.Table(); ctx.Err() == nil; clock.Wait(ctx, p.cfg.Clock, clock.Align(p.cfg.Clock, CheckInterval), retired) {
		before, changed := table, p.cfg.Meta.Changed()
		table, retired = p.cfg.Meta.Table(), nil
		if !p.cfg.Replicas.Leads(api.ControllerSet) {
			lastFollower = p.cfg.Clock.Mono()
			continue
		}
		p.outcomes.record(before.EndedRelocations(), table.EndedRelocations())
		p.recordNearlyFullSets(ctx, table)
		informed := p.cfg.Clock.Mono()-lastFollower >= controller.MinHotTime // every node has reported to this leader twice
		steps := p.PlannedRelocations(table, p.cfg.Spread)
		for _, step := range steps {
			if step.Waits == "" && (informed || step.Urgent) && !p.applyStep(ctx, &step) {
				break // the following steps depend on this step
			}
		}
		if slices.ContainsFunc(table.Relocations(), func(r *api.Relocation) bool { return r.Method == api.Retiring }) ||
			slices.ContainsFunc(steps, func(s controller.Step) bool { return s.Verb == "retire" }) {
			retired = changed
		}
	}
}

// recordNearlyFullSets tells the metadata which sets new queues should avoid, if that has changed.
func (p *Placer) recordNearlyFullSets(ctx context.Context, table *meta.Table) {
	sets := p.ClusterView(table).NearlyFullSets()
	if slices.Equal(sets, table.NearlyFullSets()) {
		return
	}
	if err := p.cfg.Meta.TryChange(ctx, &meta.SetNearlyFullSets{Sets: sets}); err != nil {
		p.cfg.Logger.Debug("the nearly full replica sets could not be recorded yet", "err", err)
		return
	}
	p.cfg.Logger.Info("the list of nearly full replica sets has changed; new queues avoid them", "sets", sets)
}

// applyStep starts or cancels a relocation, and reports whether that succeeded.
func (p *Placer) applyStep(ctx context.Context, step *controller.Step) bool {
	var command meta.Command = step.Relocate
	if step.Relocate == nil {
		command = &meta.CancelRelocation{Subject: step.Subject}
	}
	log := p.cfg.Logger.With("verb", step.Verb, "account", step.Owner, "name", step.Name)
	if err := p.cfg.Meta.TryChange(ctx, command); err != nil {
		log.Debug("the controller could not start a relocation (a move, split or merge of a queue or topic) yet", "err", err)
		return false
	}
	log.Info("the controller started a relocation", "from", step.From, "to", step.To, "why", step.Why)
	return true
}

// EndedRelocations counts the relocations with a verb, such as "split", that have ended in a stage while this node led set 0.
func (p *Placer) EndedRelocations(verb string, stage api.RelocationStage) uint64 {
	p.outcomes.mu.Lock()
	defer p.outcomes.mu.Unlock()
	return p.outcomes.counts[outcome{verb, stage}]
}

// relocationOutcomes counts the relocations that have ended while this node led set 0.
type relocationOutcomes struct {
	mu     sync.Mutex
	counts map[outcome]uint64
}

type outcome struct {
	verb  string
	stage api.RelocationStage
}

// record counts the relocations that are in now but not in before. Both are lists of recently ended relocations.
func (o *relocationOutcomes) record(before, now []*api.Relocation) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.counts == nil {
		o.counts = map[outcome]uint64{}
	}
	for _, r := range now {
		if !slices.ContainsFunc(before, func(old *api.Relocation) bool { return old.QueueID == r.QueueID && old.Epoch == r.Epoch }) {
			o.counts[outcome{r.Verb(), r.Stage}]++
		}
	}
}
