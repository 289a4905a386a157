package nodetest

import (
	"math/rand/v2"
	"path"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/base/vfs"
)

// AddJitter makes each packet to another machine, and each sync of a log, take a random time up to these limits. This
// is how a healthy machine behaves, so Heal does not end it.
func (m *Machine) AddJitter(packet, sync time.Duration) {
	m.host.AddJitter(packet)
	m.syncJitter.Add(int64(sync))
	m.resumeDisk()
	m.delaySyncs(m.Disk)
}

// SlowDisk adds up to d to each sync of a log. It replaces any other fault of the disk, and ends as HangDisk does.
func (m *Machine) SlowDisk(d time.Duration) (heal func()) {
	m.resumeDisk()
	m.syncJitter.Add(int64(d))
	m.delaySyncs(m.Disk)
	m.resumeDisk = record(func() { m.syncJitter.Add(-int64(d)) }, m)
	return m.resumeDisk
}

// delaySyncs replaces the disk's OnOp. HangDisk explains why only logs are delayed. An encrypted log is not
// delayed either, because it is synced under a mutex.
func (m *Machine) delaySyncs(disk *vfs.Disk) {
	if m.syncJitter.Load() == 0 {
		disk.OnOp(nil)
		return
	}
	disk.OnOp(func(op vfs.Op) error {
		if syncsLog(op) && !m.encrypts.Load() {
			<-time.After(time.Duration(rand.Int64N(m.syncJitter.Load() + 1)))
		}
		return nil
	})
}

// TimeSyncs lets each sync of a log take exactly d, so that virtual time counts the commits that wait for each other.
// It replaces any other fault of the disk, and ends as HangDisk does.
func (m *Machine) TimeSyncs(d time.Duration) (end func()) {
	m.resumeDisk()
	disk := m.Disk
	disk.OnOp(func(op vfs.Op) error {
		if syncsLog(op) {
			<-time.After(d)
		}
		return nil
	})
	m.resumeDisk = record(func() { m.delaySyncs(disk) }, m)
	return m.resumeDisk
}

// syncsLog includes the syncs of a new segment, which stays open under its temporary name.
func syncsLog(op vfs.Op) bool {
	return op.Kind == vfs.OpSync && path.Ext(strings.TrimSuffix(op.Name, vfs.TempSuffix)) == ".seg"
}
