package server

import (
	"cmp"
	"context"
	"net/url"
	"slices"

	"github.com/opencmq/cmq/internal/admin/lookup"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
)

// Placement has what the handlers for the placement of queues and topics need.
type Placement struct {
	Spread bool // the setting cluster.spread

	// Leader returns the last known leader of a set, or 0.
	Leader func(api.SetID) api.NodeID
	// ShardLoads returns the loads of a queue's shards, as the controller sees them.
	ShardLoads func(*api.Queue) map[api.ShardID]api.ShardLoad
	// Plan returns the controller's next relocations. byLoad includes those that cluster.spread: on would cause.
	Plan func(table *meta.Table, byLoad bool) []controller.Step
	// Withholds reports whether the stored addresses of a node must not be given to commands.
	Withholds func(api.NodeID) bool
	// CopiedBytes returns the bytes that this node has sent for each relocation by copying.
	CopiedBytes func() map[api.QueueID]uint64
}

type placementHandlers struct {
	*Node
	Placement
}

// setsOf returns the sets of some shards, sorted and without duplicates.
func setsOf(shards ...[]api.Shard) (sets []api.SetID) {
	for _, s := range slices.Concat(shards...) {
		sets = append(sets, s.Set)
	}
	slices.Sort(sets)
	return slices.Compact(sets)
}

func (h *placementHandlers) getPlacement(ctx context.Context, query url.Values) (none adminapi.Layout, _ error) {
	table := h.Meta.Table()
	s, q, err := lookup.Layout(table, adminapi.Subject{Account: query.Get("account"), Name: cmp.Or(query.Get("topic"), query.Get("queue")),
		Topic: query.Get("topic") != ""})
	if err != nil {
		return none, err
	}
	relocation, sets := table.Relocation(q.ID), setsOf(q.Shards)
	if relocation != nil {
		sets = setsOf(q.Shards, relocation.To)
	}
	v := h.fetchInventory(ctx, table, sets)
	h.countShards(ctx, v, s, q)
	l, loads := v.layout(s, q, relocation), h.ShardLoads(q)
	for i, shard := range q.Shards {
		if load, known := loads[shard.ID]; known && l.Shards[i].Load != nil {
			l.Shards[i].Load.Busy = &load.Busy
		}
	}
	h.addCopied(ctx, l.Relocation)
	return l, nil
}

func (h *placementHandlers) getPlan(ctx context.Context, _ url.Values) (none adminapi.Plan, _ error) {
	plan := adminapi.Plan{Spread: h.Spread, Steps: []adminapi.Step{}}
	if err := h.ExchangeUsage(ctx); err != nil {
		return none, err
	}
	for _, s := range h.plannedSteps(h.Meta.Table()) {
		plan.Steps = append(plan.Steps, adminapi.Step{
			Account: s.Owner, Name: s.Name, Topic: s.Topic, AccountName: h.Meta.Table().AccountName(s.Owner),
			Verb: s.Verb, From: append([]api.SetID{}, s.From...), To: append([]api.SetID{}, s.To...), Why: s.Why, Waits: s.Waits,
		})
	}
	return plan, nil
}

// plannedSteps returns the steps that the controller plans with cluster.spread: on. If the setting is off, a step that
// only the setting prevents says so.
func (p *Placement) plannedSteps(table *meta.Table) []controller.Step {
	steps := p.Plan(table, true)
	if p.Spread {
		return steps
	}
	mandatory := p.Plan(table, false)
	for i, s := range steps {
		same := func(m controller.Step) bool { return m.Subject == s.Subject && m.Verb == s.Verb }
		if s.Waits == "" && !slices.ContainsFunc(mandatory, same) {
			steps[i].Waits = "cluster.spread or cluster.balance is off"
		}
	}
	return steps
}
