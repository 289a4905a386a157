package maintain

// Deleted messages leave the disk after one or two snapshots. At the usual interval between those, new messages
// could fill the disk before that, and sends would be refused although space can be freed. So a replica with deleted
// messages takes its snapshots on a nearly full disk as often as on a full one.

const (
	// nearlyFullRoom is more than sends write during two snapshots at the short interval.
	nearlyFullRoom = 2 << 30
	// roomPerFiles keeps a replica with few files at the usual interval, because it could free little. It exceeds 1
	// because several replicas share the disk.
	roomPerFiles = 4
)

// isNearlyFull reports whether the disk has little room, both in bytes and compared with this replica's files.
func (m *Maintainer) isNearlyFull() bool {
	if m.Room == nil {
		return false
	}
	room := m.Room()
	if room >= nearlyFullRoom {
		return false
	}
	log, archive := m.Store.Size()
	return room < roomPerFiles*uint64(log+archive)
}
