package maintain

import "github.com/opencmq/cmq/internal/raft/disk"

// compactionLimits holds the conditions that limit how much space a compaction frees. A replica compacts only after a
// snapshot, and without new entries it normally stops after two snapshots. It takes one more whenever these limits
// ease. Without that snapshot a purged set could stay full for ever, because refused sends add no entries.
type compactionLimits struct {
	keepFrom uint64     // the first log index that must stay; 0: everything stays, for a backup
	space    disk.Space // the local disk's level; rewriting files and restoring the ballast need free space
}

func (m *Maintainer) compactionLimits() compactionLimits {
	if m.backupStopsCompaction() {
		return compactionLimits{space: m.Loop.State().Space}
	}
	return compactionLimits{keepFrom: m.Loop.KeepFrom(), space: m.Loop.State().Space}
}

// eased reports whether the disk's level has improved since the compaction, or the compaction kept entries that can now
// go.
func (l compactionLimits) eased(m *Maintainer) bool {
	moreSpace := m.Loop.State().Space < l.space
	keptEntries := l.keepFrom <= m.Loop.State().Applied
	return moreSpace || (keptEntries && m.compactionLimits().keepFrom > l.keepFrom)
}
