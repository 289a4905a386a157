package recovery

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// numberGap returns the numbers that an inherited set skips: those of its lost majority, and those of every earlier
// recovery that its successor predates.
func (p *Plan) numberGap(s *Set) api.NumberGap {
	missed := map[datadir.Number]bool{}
	predates := func(end datadir.LogEnd) bool { return end.Set == s.ID && s.Successor.Index <= end.Index }
	for _, n := range p.nodes {
		for _, former := range n.Identity.Former {
			if slices.ContainsFunc(former.Ends, predates) {
				missed[former.ID] = true
			}
		}
	}
	gap := api.NewNumberGap(1+len(missed), uint64(datadir.RandomNumber()))
	gap.OthersAhead = true
	return gap
}

// skippedBefore returns a bound on how far earlier restores and recoveries have advanced the counters of any shard. A
// restore shows in the log indexes. Recoveries are counted, because a shard that moves can have met each on another set.
func (p *Plan) skippedBefore() uint64 {
	index, recoveries := uint64(0), 0
	for _, end := range p.ends() {
		index = max(index, end.Index)
	}
	for _, n := range p.nodes {
		recoveries = max(recoveries, len(n.Identity.Former))
	}
	return (index + uint64(recoveries)*api.IndexIncrement) * api.CountersPerEntry
}

// expectShards tells inherited sets that they must have these shards, whose ownership the recovery does not change.
func (h *placementCheck) expectShards(shards ...api.Shard) {
	for _, shard := range shards {
		if s := h.set(shard.Set); s.Outcome == Inherited {
			s.shards = append(s.shards, h.members(shard)...)
		}
	}
}
