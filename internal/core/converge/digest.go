package converge

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/meta"
)

// Digests computes the api.SpecList.Digest that each set must have. The zero value is ready to use.
type Digests struct {
	table *meta.Table
	sums  map[api.SetID]uint64 // for table
}

// Of returns the digest of a set. The work is proportional to the changes since the table of the previous call.
func (d *Digests) Of(t *meta.Table, set api.SetID) uint64 {
	if d.table == nil || d.table.SharedLevel() != t.SharedLevel() { // the level can change the spec of any record
		d.table, d.sums = meta.New().Table(), map[api.SetID]uint64{}
	}
	for _, id := range t.ChangedResources(d.table) {
		spec, shards := d.table.WantedShards(id)
		for _, shard := range shards {
			d.sums[shard.Set] -= command.SpecSum(shard.ID, *spec)
		}
		spec, shards = t.WantedShards(id)
		for _, shard := range shards {
			d.sums[shard.Set] += command.SpecSum(shard.ID, *spec)
		}
	}
	d.table = t
	return d.sums[set]
}

// Differences returns the shards in which the complete list of a set differs from the table.
func Differences(t *meta.Table, set api.SetID, list []api.SpecSummary) (found []Actual) {
	unmatched := make(map[api.ShardID]uint64, len(list))
	for _, s := range list {
		unmatched[s.Shard] = s.Sum
	}
	for _, id := range t.ChangedResources(nil) {
		spec, shards := t.WantedShards(id)
		for _, shard := range shards {
			switch sum, present := unmatched[shard.ID]; {
			case shard.Set != set:
			case !present:
				found = append(found, Actual{Missing, api.SpecSummary{Shard: shard.ID}})
			case sum == command.SpecSum(shard.ID, *spec):
				delete(unmatched, shard.ID)
			}
		}
	}
	for _, s := range list {
		if _, differs := unmatched[s.Shard]; differs {
			found = append(found, Actual{Present, s})
		}
	}
	return found
}

// Relocating reports whether a relocation is in charge of the shard, so that a difference is expected.
func Relocating(t *meta.Table, shard api.ShardID) bool {
	return t.Relocation(shard.Queue()) != nil || t.Relocation(t.UnitOf(shard).Shard.Queue()) != nil
}
