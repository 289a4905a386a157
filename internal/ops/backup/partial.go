package backup

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/engine"
)

// A partial generation lacks the data sets that were unavailable.
//
//  1. It is read only if its number is given. A restore creates the missing sets empty.
//  2. Its run deletes only partial generations, and never the newest copy of a set.
//  3. The next generation with all sets replaces all partial ones.
//
// Its manifest is in a folder that is named after the newest generation with all sets. Releases up to 0.5.0 do not look
// there. When they add a generation, they delete the objects of the partial ones, and that folder is no longer read.

func (m *Manifest) partial() bool { return len(m.MissingSets) > 0 }

func (m *Manifest) lacks(id api.SetID) bool { return slices.Contains(m.MissingSets, id) }

func (c *catalog) partialFolder() string { return fmt.Sprintf("after-%06d/", c.newest) }

// fileOf returns the name of a generation's manifest.
func (c *catalog) fileOf(number int) string {
	if number > c.newest {
		return c.partialFolder() + generationName(number)
	}
	return generationName(number)
}

func nameSets(ids []api.SetID) string { return "replica " + api.NameSets(ids) }

// addEmptySets adds the missing sets for a restore. Their logs begin after the longest known log, which includes the gaps
// of earlier restores.
func (m *Manifest) addEmptySets() {
	index := m.FirstBlock.Start() + m.IndexOffset + m.Sets[0].End
	for _, s := range m.Sets {
		index = max(index, s.End)
	}
	for _, id := range m.MissingSets {
		m.Sets = append(m.Sets, Set{ID: id, Index: index, Term: 1, End: index})
	}
	slices.SortFunc(m.Sets, func(a, b Set) int { return cmp.Compare(a.ID, b.ID) })
}

// checkEmptySets refuses a restore if only a missing set knew whether it owns a shard.
func (m *Manifest) checkEmptySets(table *meta.Table) error {
	const advice = "restore a complete generation, and read newer messages with cmq backup messages --generation"
	if m.partial() && table.Sites().Linked() {
		return fmt.Errorf("a partial generation of a linked site cannot be restored: fail over, or %s %d", advice, m.Generation)
	}
	for _, r := range table.Relocations() {
		if slices.ContainsFunc(slices.Concat(r.From, r.To), func(s api.Shard) bool { return m.lacks(s.Set) }) {
			return fmt.Errorf("the unfinished %s of %s needs a missing replica set: %s %d", r.Verb(), r.Name, advice, m.Generation)
		}
	}
	return nil
}

// emptiedNames lists the queues and topics that have a shard on a missing set.
func (m *Manifest) emptiedNames(table *meta.Table) (names []string) {
	for _, unit := range table.Units() {
		if m.lacks(unit.Set) {
			names = append(names, cmp.Or(table.AccountName(unit.Owner), unit.Owner)+"/"+unit.Name)
		}
	}
	return slices.Compact(names)
}

// restartMissingShards creates the shards of a missing set, empty. Their last transfer numbers are unknown, so every other
// set forgets which of those it has accepted.
func (m *Manifest) restartMissingShards(data *engine.Machine, s *Set, table *meta.Table) {
	if !m.partial() {
		return
	}
	if m.lacks(s.ID) {
		data.Broker().BeginAt(table.SharedLevel())
	}
	restarts := map[api.ShardID]bool{}
	for _, unit := range table.Units() {
		if !m.lacks(unit.Set) {
			continue
		}
		ownership, members := emptyUnit(table, unit, s.Index*api.CountersPerEntry)
		relocated := ownership.Epoch > 1 || ownership.Sealed || ownership.HashRange.Count > 1
		if unit.Set == s.ID && relocated { // other units have no ownership record
			data.SetOwnership(ownership, members...)
		}
		for _, member := range members {
			restarts[member.ID] = true
			if unit.Set == s.ID {
				data.Broker().OpenLostShard(member)
			}
		}
	}
	data.Broker().ForgetArrivals(func(from api.ShardID) bool {
		ledger, set := from.Outbox()
		return restarts[from] || (ledger != 0 && m.lacks(set))
	})
}

// emptyUnit describes a placement unit as the metadata has it. Its counters leave out the first skipped numbers.
func emptyUnit(table *meta.Table, unit meta.Unit, skipped uint64) (o broker.Ownership, members []broker.Member) {
	q, _ := table.Layout(meta.Subject{Owner: unit.Owner, Name: unit.Name, Topic: unit.Topic}) // the table lists the unit
	shard, _ := q.FindShard(unit.Shard.Ordinal())
	o = broker.Ownership{Unit: shard.ID, Role: broker.Active, Epoch: shard.Epoch, Sealed: shard.Sealed && !shard.ID.IsSpare()}
	if active := q.ActiveShards(); !shard.Sealed {
		o.HashRange = api.HashRange{Index: uint8(slices.Index(active, shard)), Count: uint8(len(active))}
	}
	floor := max(q.Placement.CounterFloor, q.Attributes.SpareFloor) + skipped
	if !unit.Topic {
		return o, []broker.Member{{ID: shard.ID, OpenShard: *q.ShardSpec(), Floor: floor}}
	}
	for id, spec := range table.ShardsOfTopic(table.TopicByID(api.TopicID(q.ID))) {
		members = append(members, broker.Member{ID: id, OpenShard: *spec, Floor: floor})
	}
	return o, members
}
