package maintain

import (
	"time"

	"github.com/opencmq/cmq/internal/raft/disk"
	"github.com/opencmq/cmq/internal/raft/serve"
)

// A backup's pin stops all compaction, so it can be what fills the disk. The leader therefore releases the pin at the
// soft threshold, and frees the deleted data before it grants another. If the disk is still full then, the backlog has
// filled it, and a backup must be able to end before the operator purges it. So a pin that was granted on a full disk
// stays until the hard threshold.

const (
	// compactionsToFree is how many compactions free all deleted data, because the store keeps two snapshots.
	compactionsToFree = 2
	// maxBackupPause limits the wait for these compactions. A backup gives a set up after a minute without an answer.
	maxBackupPause = 30 * time.Second
)

// backupPause is the time after the release of a backup's pin, in which no backup gets a new one.
type backupPause struct {
	compactions int // that have yet to end
	until       time.Duration
}

func (p backupPause) lasts(now Now) bool { return p.compactions > 0 && now.Mono < p.until }

// keepsBackup reports whether a backup's pin outlasts the next snapshot.
func (m *Maintainer) keepsBackup(x *serve.Pin) bool {
	state := m.Loop.State()
	return state.Space == disk.SpaceOK || (state.Space == disk.SpaceSoft && x.OnFullDisk && state.Leading)
}

// backupStopsCompaction reports whether the next snapshot would keep the deleted data for a backup.
func (m *Maintainer) backupStopsCompaction() bool {
	for _, x := range m.Pins.Backups {
		if m.keepsBackup(x) {
			return true
		}
	}
	return false
}

// releaseBackups releases the pins for which the disk is too full, and reports whether there were any. The caller must
// request the snapshots that end the pause.
func (m *Maintainer) releaseBackups(now Now) (released bool) {
	for _, x := range m.Pins.Backups {
		if !m.keepsBackup(x) {
			m.Pins.Drop(x)
			released = true
		}
	}
	if released {
		m.backupPause = backupPause{compactionsToFree, now.Mono + maxBackupPause}
	}
	return released
}

// AdmitsBackup reports whether a backup may pin a snapshot now. A backup that restarts because of another set may still
// have its earlier pin here, and must not exchange it for one that stays.
func (m *Maintainer) AdmitsBackup(now Now) bool {
	if m.Loop.State().Space == disk.SpaceSoft && m.releaseBackups(now) {
		m.snapshotter.request(compactionsToFree)
	}
	return !m.backupPause.lasts(now)
}
