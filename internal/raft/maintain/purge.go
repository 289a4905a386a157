package maintain

// PurgeLog removes the log written so far from the disk, except for data that the state still needs. It starts a new
// segment and takes snapshots until the earlier segments are gone. It is used when data must not remain on disk.
func (m *Maintainer) PurgeLog() {
	if !m.Loop.State().InRaft || m.Loop.State().Failed {
		return
	}
	log := m.Store.Log()
	upto := log.LastIndex()
	m.onDisk(log.Roll, func(Now) {
		m.scrub.retired = max(m.scrub.retired, upto)
		m.snapshotter.request(KeptSnapshots)
	})
}
