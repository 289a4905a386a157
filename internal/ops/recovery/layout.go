package recovery

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// claim is one set's ownership record for one placement unit.
type claim struct {
	set api.SetID
	broker.Ownership
}

// hasState reports whether the set has a state of the placement unit that could be served.
func (c claim) hasState() bool {
	return c.serves() || c.Role == broker.HandedOver || c.Role == broker.Following || c.Role == broker.Standby || c.Role == broker.Demoted
}

// belongsToOtherSite reports whether the placement unit is active at the other site. The set then holds its mirror, which a recovery
// leaves in place and never makes active.
func (c claim) belongsToOtherSite() bool {
	return c.Role == broker.Standby || c.Role == broker.Uninitialized || c.Role == broker.Demoted
}

func (c claim) serves() bool { return c.Role == broker.Active || c.Role == broker.Shipping }

// isUnlistedAddition reports whether the claim is to a spare or assigned shard that q lacks. Such a shard is added
// without a new epoch, so it may be newer than the metadata.
func (c claim) isUnlistedAddition(q *api.Queue) bool {
	_, listed := q.FindShard(c.Unit.Ordinal())
	assigned := q.SplitsByAssignment() && int(c.Unit.Ordinal()) >= api.FirstAdded
	return (c.Unit.IsSpare() || assigned) && c.serves() && !listed
}

// rank orders the states of a placement unit: a later state has a higher rank. Within one relocation, the target's copy lags behind
// the source until it takes over.
func (c claim) rank() uint64 {
	switch c.Role {
	case broker.Following:
		return 3*c.Epoch - 2
	case broker.Shipping, broker.HandedOver:
		return 3*c.Epoch - 1
	}
	return 3 * c.Epoch
}

// claims holds the claims of all sets to the placement units of one queue or topic.
type claims []claim

// at returns a set's claim to a placement unit. Its role is Absent if the set has no claim.
func (all claims) at(set api.SetID, unit api.ShardID) claim {
	if i := slices.IndexFunc(all, func(c claim) bool { return c.set == set && c.Unit == unit }); i >= 0 {
		return all[i]
	}
	return claim{set, broker.Ownership{Unit: unit}}
}

// epoch returns the epoch of the newest relocation that any set knows.
func (all claims) epoch() (newest uint64) {
	for _, c := range all {
		newest = max(newest, c.Epoch)
	}
	return newest
}

// holders returns, for each placement unit, the claim with the latest state. The result is sorted by unit.
func (all claims) holders() claims {
	list := slices.DeleteFunc(slices.Clone(all), func(c claim) bool { return !c.hasState() })
	slices.SortFunc(list, func(a, b claim) int { return cmp.Or(cmp.Compare(a.Unit, b.Unit), cmp.Compare(b.rank(), a.rank())) })
	return slices.CompactFunc(list, func(a, b claim) bool { return a.Unit == b.Unit })
}

// layoutOf derives a queue's layout from the states that the sets have. q is the layout in the metadata. The epoch of the result is
// at least epoch.
func layoutOf(q *api.Queue, epoch uint64, all claims, lost func(api.SetID) bool) *api.Queue {
	out, known, holders := *q, q.Placement.Epoch(), all.holders()
	epoch = max(epoch, all.epoch())
	out.Placement.Relocations, out.Shards = epoch-1, nil
	for _, c := range all {
		out.Placement.CounterFloor = max(out.Placement.CounterFloor, c.Floor)
	}
	children := activeAfter(known, holders)
	for _, h := range holders {
		shard, listed := q.FindShard(h.Unit.Ordinal())
		if !listed && h.Epoch <= known && !h.isUnlistedAddition(q) {
			continue // the shard was retired, or created for a relocation that was aborted
		}
		shard.Sealed = shard.Sealed || !listed
		if shard.Set != h.set {
			shard.ID, shard.Set, shard.Epoch = h.Unit, h.set, h.Epoch
		}
		if len(children) > 0 {
			shard.Sealed = !slices.Contains(children, h)
		}
		out.Shards = append(out.Shards, shard)
	}
	for _, shard := range q.Shards { // add the shards of which no set has a state
		if _, held := out.FindShard(shard.ID.Ordinal()); held {
			continue
		}
		shard.Sealed = shard.Sealed || len(children) > 0
		if !shard.Sealed || lost(shard.Set) || q.Attributes.Assigned() {
			out.Shards = append(out.Shards, shard)
		}
	}
	slices.SortFunc(out.Shards, func(a, b api.Shard) int { return cmp.Compare(a.ID, b.ID) })
	return &out
}

// activeAfter returns the shards that became active in the latest layout change, or nil if there was no change after epoch.
func activeAfter(epoch uint64, holders claims) (children claims) {
	for _, h := range holders {
		switch {
		case h.Sealed || h.Layout <= epoch:
		case len(children) == 0 || h.Layout > children[0].Layout:
			children = claims{h}
		case h.Layout == children[0].Layout:
			children = append(children, h)
		}
	}
	return children
}
