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
