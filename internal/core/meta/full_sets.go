package meta

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// SetNearlyFullSets replaces the list of data sets that new queues, topics and shards avoid for lack of disk space.
// The list refuses nothing, so an outdated entry does no harm.
type SetNearlyFullSets struct{ Sets []api.SetID }

func (c *SetNearlyFullSets) fields(f *form) { codec.Uints(&f.Form, &c.Sets) }

func (c *SetNearlyFullSets) execute(s *State) Result {
	previous := api.ControllerSet
	for _, set := range c.Sets {
		if _, exists := sortedmap.Get(s.sets, set); !exists || set <= previous {
			return Result{Err: api.ErrParameters}
		}
		previous = set
	}
	s.nearlyFullSets = c.Sets
	s.changed()
	return Result{}
}

// NearlyFullSets returns the list of the last SetNearlyFullSets. The caller must not modify it.
func (t *tables) NearlyFullSets() []api.SetID { return t.nearlyFullSets }

// preferRoom returns the sets that are not nearly full, or all of them if none would remain.
func (t *tables) preferRoom(sets []api.SetID) []api.SetID {
	nearlyFull := func(set api.SetID) bool { return slices.Contains(t.nearlyFullSets, set) }
	if others := slices.DeleteFunc(slices.Clone(sets), nearlyFull); len(others) > 0 {
		return others
	}
	return sets
}
