package maintain

import "github.com/opencmq/cmq/internal/raft/disk"

// Needs lists what the files of a replica need.
type Needs struct {
	Messages         Completeness
	Erasure          Overdue
	Sort             SortStats
	BackupHoldsSpace bool // the local disk is full, and a backup keeps the deleted data on it
}

// Needs returns the present list. It does not access the disk.
func (m *Maintainer) Needs() Needs {
	return Needs{
		Messages: m.Completeness(), Erasure: m.eraser.overdue, Sort: m.sorter.stats,
		BackupHoldsSpace: m.Loop.State().Space != disk.SpaceOK && m.backupStopsCompaction(),
	}
}
