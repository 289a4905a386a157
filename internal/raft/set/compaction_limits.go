package set

// compactionLimits holds the conditions that limit how much space a compaction frees. A replica compacts only after a
// snapshot, and an idle replica stops taking snapshots. So it takes one more whenever these limits have eased.
// Otherwise a full set could refuse sends for ever after a purge, because only a send would end its idleness.
type compactionLimits struct {
	keepFrom uint64 // the first log index that must stay; 0 while a backup needs all deleted messages
	space    Space  // rewrites and the ballast need free space
}

func (r *Replica) compactionLimits() compactionLimits {
	if r.pins.HasBackup() && r.disks.local == SpaceOK { // with less space, the next snapshot releases the backup's pin
		return compactionLimits{space: SpaceOK}
	}
	return compactionLimits{keepFrom: r.keepFrom(), space: r.disks.local}
}

// eased reports whether an idle replica can now do more than its compaction under these limits did.
func (l compactionLimits) eased(r *Replica) bool {
	keptEntries := l.keepFrom <= r.applied
	return r.disks.local < l.space || keptEntries && r.compactionLimits().keepFrom > l.keepFrom
}
