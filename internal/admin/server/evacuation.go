package server

import (
	"context"
	"net/url"
	"slices"
	"strconv"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

func (h *placementHandlers) planEvacuation(ctx context.Context, query url.Values) (none adminapi.EvacuationPlan, _ error) {
	table := h.Meta.Table()
	if err := requireTable(table); err != nil {
		return none, err
	}
	sets := table.DataSets()
	emptied, err := setParameters(query, "set", sets)
	if err != nil {
		return none, err
	}
	others, err := setParameters(query, "to", sets)
	if err != nil {
		return none, err
	}
	isEmptied := func(set api.SetID) bool { return slices.Contains(emptied, set) }
	switch i := slices.IndexFunc(others, isEmptied); {
	case len(emptied) == 0:
		return none, adminapi.Errorf(adminapi.CodeInvalidRequest, "the parameter set is missing; give the number of the replica set to empty")
	case len(sets) == 1:
		return none, errOneSet(sets[0])
	case i >= 0:
		return none, adminapi.Errorf(adminapi.CodeInvalidRequest, "set %d cannot be both a set to empty and a destination", others[i])
	case len(emptied) == len(sets):
		return none, adminapi.Errorf(adminapi.CodeConflict,
			"the cluster stores messages only on %s, so there is no other set to move them to", api.NameSets(sets))
	case len(others) == 0:
		others = slices.DeleteFunc(slices.Clone(sets), isEmptied)
	}
	return h.fetchFullInventory(ctx, table, sets).planEvacuation(emptied, others), nil
}

// setParameters returns the sets in the query parameters with the given name, sorted and without duplicates.
func setParameters(query url.Values, name string, sets []api.SetID) (named []api.SetID, err error) {
	for _, text := range query[name] {
		set, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return nil, adminapi.Errorf(adminapi.CodeInvalidRequest, "the parameter %s must be the number of a replica set, not %q", name, text)
		}
		if err := checkSet(sets, api.SetID(set)); err != nil {
			return nil, err
		}
		named = append(named, api.SetID(set))
	}
	slices.Sort(named)
	return slices.Compact(named), nil
}

// workGranularity is the step in which the loads of sets are compared, in messages per api.LoadSpan. Within one step the number of
// shards decides. Otherwise a difference of a few messages would send all shards to one set.
const workGranularity = 1000

// planEvacuation plans moves that distribute all shards on sets among others.
func (v *inventory) planEvacuation(sets, others []api.SetID) adminapi.EvacuationPlan {
	e := adminapi.EvacuationPlan{Sets: sets, Moves: []adminapi.Relocation{}, Stays: []string{}}
	emptied := func(s api.Shard) bool { return slices.Contains(sets, s.Set) }
	work, shards := map[api.SetID]int64{}, map[api.SetID]int64{} // the load and the shards planned for each target so far
	add := func(q *api.Queue, topic bool) {
		activeSets := setsOf(q.ActiveShards())
		for _, shard := range activeFirst(q) {
			if !emptied(shard) {
				continue
			}
			target := shard
			target.Set = lightest(others, func(o api.SetID) []int64 {
				s, twice := v.sets[o], int64(0)
				if s == nil {
					return []int64{2}
				}
				if !shard.Sealed && slices.Contains(activeSets, o) { // two shards on one set have no more capacity than one
					twice = 1
				}
				return []int64{twice, (s.work + work[o]) / workGranularity, int64(len(s.shards)) + shards[o]}
			})
			lately := v.load(shard).Recent
			work[target.Set] += lately.Arrived + lately.Received + lately.Deleted
			shards[target.Set]++
			activeSets = append(activeSets, target.Set)
			e.Moves = append(e.Moves, v.planned(&api.Relocation{
				QueueID: q.ID, Topic: topic, Owner: q.Owner, Name: q.Name, Epoch: q.Placement.Epoch() + 1, Method: api.Copying, Reason: byOperator,
				From: []api.Shard{shard}, To: []api.Shard{target},
			}))
		}
	}
	for _, q := range v.table.AllQueues() {
		add(q, false)
	}
	for _, t := range v.table.AllTopics() {
		q, _ := v.table.Layout(meta.Subject{Owner: t.Owner, Name: t.Name, Topic: true}) // the topic exists
		add(q, true)
	}
	for i, id := range []api.QueueID{api.UsageLedger, api.AuditLedger, api.ReportLedger, api.SettledLedger} {
		if q := v.table.QueueByID(id); q != nil && slices.ContainsFunc(q.Shards, emptied) {
			e.Stays = append(e.Stays, []string{"usage", "audit", "uncertain", "settled"}[i])
		}
	}
	return e
}
