package sim

import (
	"time"

	"github.com/opencmq/cmq/internal/raft/set"
)

// One full disk does not make a set refuse anything. So in the runs whose pushes fail early, the fault "fulldisk" often
// fills all disks of a site. failed.go checks that the failed messages outlast that.

// maybeFillSite may fill all disks of the fault's site, and reports whether it did.
func (f *fault) maybeFillSite() bool {
	if !givesUpEarly(f.w.cfg.Seed) || !f.rng.chance(60) {
		return false
	}
	room, d := f.rng.Int64N(128<<10), f.rng.between(500*time.Millisecond, 2*time.Second)
	f.logf("all nodes have %d bytes left for %v", room, d)
	f.w.stats.hit("all disks of a site filled")
	for _, n := range f.site.nodes {
		n.fillDisk(room)
		f.later(d, n.freeDisk)
	}
	return true
}

// SetSpace implements set.Machine.
func (m *machine) SetSpace(level set.Space) {
	m.noteFullSet()
	m.space = level
	m.noteFullSet()
	m.Machine.SetSpace(level)
}

// noteFullSet adds the present time to check.History.FullAt if this replica leads a set that refuses sends.
func (m *machine) noteFullSet() {
	if w := m.p.node.w; m.leads && m.space != set.SpaceOK {
		w.history.FullAt = append(w.history.FullAt, w.now)
		m.p.node.hitIfCrowded("sends refused")
	}
}

// Follow implements set.Machine.
func (m *machine) Follow() {
	m.noteFullSet()
	m.leads = false
	m.Machine.Follow()
}
