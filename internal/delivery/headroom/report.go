package headroom

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// The reconciliation report leaves the same margin on the disks as a replay. It belongs to no account, so quotas do not
// limit it.

// reportSet returns the set of the report's ledger, or nil if this node does not know it yet.
func reportSet(table *meta.Table) *api.Set {
	ledger := table.QueueByID(api.ReportLedger)
	if ledger == nil || len(ledger.Shards) == 0 {
		return nil
	}
	return table.Set(ledger.Shards[0].Set)
}

// ReportHasRoom reports whether the ledger's disks are known to have room for more entries. A small transfer may use a
// part of the margin, like the end of a replay, so that a large report does not keep other queues without a mirror.
func (b *Budget) ReportHasRoom(small bool) bool {
	room, measured := b.roomForReport(b.cfg.Table(), small)
	return measured && room > 0
}

// ReportLacksRoom reports whether the ledger's disks are known to lack room for a large transfer.
func (b *Budget) ReportLacksRoom() bool {
	room, measured := b.roomForReport(b.cfg.Table(), false)
	return measured && room <= 0
}

// ReportWaitsFor reports whether the ledger's disks are known to lack room, and a set stores data on one of them.
func (b *Budget) ReportWaitsFor(id api.SetID) bool {
	table := b.cfg.Table()
	room, measured := b.roomForReport(table, false)
	if !measured || room > 0 || table.Set(id) == nil {
		return false
	}
	ledgerNodes := reportSet(table).Replicas
	return slices.ContainsFunc(table.Set(id).Replicas, func(node api.NodeID) bool {
		return slices.Contains(ledgerNodes, node)
	})
}

func (b *Budget) roomForReport(table *meta.Table, small bool) (bytes int64, measured bool) {
	set := reportSet(table)
	if set == nil {
		return 0, false
	}
	margin := b.cfg.SoftThreshold() / diskMarginShare
	if small {
		margin /= finalMarginShare
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.roomOnDisks(set, margin, sharesOf(table))
}

// ChargeReport charges the ledger's disks with entries that it has accepted.
func (b *Budget) ChargeReport(entries, bytes int) {
	set := reportSet(b.cfg.Table())
	if set == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.chargeDisks(set, entries, bytes)
}

// restoreShares divides the room of a restore. It runs on one node, but can need more space than it is charged.
const restoreShares = 2

// AdmitRestore implements reconcile.RestoreBudget. A restore may use a part of the margin, like the end of a replay,
// because a waiting report has taken all the room outside it. Disks that are not measured yet count as having room.
func (b *Budget) AdmitRestore(destinations []api.ShardID, bytes int) bool {
	table := b.cfg.Table()
	var sets []*api.Set
	for _, shard := range destinations {
		if set := setOfShard(table, shard); set != nil && !slices.Contains(sets, set) {
			sets = append(sets, set)
		}
	}
	margin := b.cfg.SoftThreshold() / diskMarginShare / finalMarginShare
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, set := range sets {
		if room, measured := b.roomOnDisks(set, margin, restoreShares); measured && room < int64(bytes) {
			return false
		}
	}
	for _, set := range sets {
		b.chargeDisks(set, 1, bytes)
	}
	return true
}

// setOfShard returns the set of a queue's or a topic's shard, or nil if this node does not know it.
func setOfShard(table *meta.Table, id api.ShardID) *api.Set {
	if queue := table.QueueByID(id.Queue()); queue != nil {
		for _, shard := range queue.Shards {
			if shard.ID == id {
				return table.Set(shard.Set)
			}
		}
	}
	if topic := table.TopicByID(api.TopicID(table.UnitOf(id).Shard.Queue())); topic != nil {
		return table.Set(topic.Set)
	}
	return nil
}
