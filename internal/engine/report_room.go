package engine

import (
	"cmp"

	"github.com/opencmq/cmq/internal/api"
)

// The reconciliation report must not make the new site refuse sends, so its ledger refuses entries that would use the
// margin of a replay. The old site keeps them, and tries again; see reconcile.Waitlist.
//
// Entries never expire, so the report could wait for space that only its own entries take. A ledger with few open
// entries therefore accepts a transfer after each settlement, and settling always lets the report continue.

// ReportBudget knows the disks that the reconciliation report uses; see package headroom. No method blocks.
type ReportBudget interface {
	ReportHasRoom(small bool) bool
	ChargeReport(entries, bytes int)
	// ReportWaitsFor reports whether the report lacks room on disks that the set uses too.
	ReportWaitsFor(api.SetID) bool
}

// reportIntake is what this leader has admitted to the ledger. The broker does not count a ledger's bytes.
type reportIntake struct {
	open  int64 // entries after the latest transfer; fewer mean that some have been settled
	bytes int   // of the transfers since the last settlement
}

// admitReportEntries decides whether a request for the ledger has room, and if so charges its entries to the budget.
func (m *Machine) admitReportEntries(req api.Request) (admitted bool) {
	entries, isTransfer := req.Call.(*api.Transfer)
	if !isTransfer || len(entries.Bodies) == 0 || m.cfg.ReportBudget == nil {
		return true
	}
	size := sizeOf(req)
	for _, source := range entries.Sources {
		size += len(source.Why)
	}
	open := m.b.Holding(req.Shard, m.now).Messages
	if open < m.reportIntake.open {
		m.reportIntake = reportIntake{}
	}
	needsRoom := m.reportIntake.bytes > fewBytes || !m.fewEntriesAreOpen(req.Shard)
	// Entries without bodies count as small, because a restore does not settle them.
	small := size <= fewBytes || deliveryOf(entries.Bodies).bytes == 0
	if needsRoom && !m.cfg.ReportBudget.ReportHasRoom(small) {
		return false
	}
	m.reportIntake.open = open + int64(len(entries.Bodies))
	m.reportIntake.bytes += size
	m.cfg.ReportBudget.ChargeReport(len(entries.Bodies), size)
	return true
}

func (m *Machine) fewEntriesAreOpen(ledger api.ShardID) bool {
	return m.b.Holding(ledger, m.now).Messages <= cmp.Or(m.cfg.FewReportEntries, fewMessages)
}
