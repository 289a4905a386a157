package recovery

import (
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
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

// checkSeparateRecovery refuses to recover data sets on several machines if transfer numbers could repeat. The metadata
// here may be nil, or lack the newest shards. The leader then opens them, but cannot always skip their numbers (see
// engine.Machine.usedTransfers). And refuseSecondTakeover needs both sets of a move.
func (p *Plan) checkSeparateRecovery(table *meta.Table) {
	goesBack := func(s Set) bool {
		return s.ID != api.ControllerSet && (s.Outcome == Inherited || s.Outcome == Elsewhere)
	}
	if len(p.Survivors) == len(p.nodes) || !slices.ContainsFunc(p.Sets, goesBack) {
		return
	}
	level, moving := api.SharedLevel(p.nodes[0].Identity.Level), false
	linked := slices.ContainsFunc(p.Sets, func(s Set) bool { return s.newest != nil && s.newest.mirrored })
	if table != nil {
		level, linked = table.SharedLevel(), table.Sites().Linked()
		moving = slices.ContainsFunc(table.Relocations(), func(r *api.Relocation) bool { return r.Method == api.Copying })
	}
	var why string
	switch {
	case linked:
		why = "the cluster is linked with another site"
	case level < featureSkippedTransfers:
		why = fmt.Sprintf("the cluster is below feature level %d", featureSkippedTransfers)
	case moving:
		why = "a queue or topic was being moved"
	default:
		return
	}
	p.repeats = append(p.repeats, fmt.Errorf("%s, so after a recovery with --survivors, queues could discard new messages "+
		"as duplicates: copy all surviving data directories to one machine, and pass them all to cmq recover", why))
}

// refuseSecondTakeover is for a move whose target may have taken over in its lost history. The target would copy the
// source's counters again. Only a recovery of the source advances those, and that needs a source without a majority.
func (h *placementCheck) refuseSecondTakeover(source *Set, target api.SetID) {
	var others []string
	for _, n := range h.nodes {
		for _, d := range n.Sets {
			if d.ID == source.ID && n.Identity.Node != source.newest.Node {
				others = append(others, d.Dir)
			}
		}
	}
	if len(others) == 0 { // nothing here can take the majority away, so a refusal would be final
		h.noteUnresolved("If replica set %d had taken over and passed messages to other queues, those queues discard "+
			"as many new messages as duplicates.", target)
		return
	}
	h.repeats = append(h.repeats, fmt.Errorf("replica set %d may have taken over %s from set %d, so other queues could "+
		"discard its new messages as duplicates. Recover set %[3]d too, from its newest replica on node %d: "+
		"move %s out of the data directory, keep the moved files, and repeat the command",
		target, h.Name, source.ID, source.newest.Node, strings.Join(others, " and ")))
}
